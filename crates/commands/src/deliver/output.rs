//! Reads the lines `@NAME VALUE` that a script prints into a struct. A machine may print anything, so that never fails.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use seedbed_core::domain::{ClusterId, KubeVersion};

#[cfg(test)]
pub(crate) mod tests;

/// Declares the struct for a script's output, and a test that both have the same names. The type of a field says how its lines
/// are read: see [`Field`]. A field without a name is left to the caller.
macro_rules! script_output {
    ($(#[$doc:meta])* $vis:vis struct $output:ident from $script:ident {
        $($(#[$field_doc:meta])* $field:ident: $type:ty $(= $name:literal)?,)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default)]
        $vis struct $output {
            $($(#[$field_doc])* pub(crate) $field: $type,)*
        }

        impl $output {
            /// Ignores other lines, such as the greeting of a login shell.
            $vis fn parse(lines: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
                use $crate::deliver::output::{Field, by_name};
                let (values, mut output) = (by_name(lines), Self::default());
                $($(output.$field = Field::read(values.get($name).map_or(&[], Vec::as_slice));)?)*
                output
            }
        }

        #[test]
        fn the_script_prints_the_names_that_its_struct_reads() {
            $crate::deliver::output::tests::assert_prints($script, &[$($($name,)?)*]);
        }
    };
}
pub(crate) use script_output;

pub(crate) fn by_name(
    lines: impl IntoIterator<Item = impl AsRef<str>>,
) -> BTreeMap<String, Vec<String>> {
    let mut values = BTreeMap::<_, Vec<_>>::new();
    for line in lines {
        let named = line.as_ref().strip_prefix('@');
        if let Some((name, value)) = named.and_then(|line| line.split_once(' ')) {
            values.entry(name.into()).or_default().push(value.into());
        }
    }
    values
}

/// What the values of one name become. `bool`: whether there is one. `Option` and `String`: the first. Others: all that parse.
pub(crate) trait Field {
    fn read(values: &[String]) -> Self;
}

impl Field for bool {
    fn read(values: &[String]) -> Self {
        !values.is_empty()
    }
}

impl Field for String {
    fn read(values: &[String]) -> Self {
        values.first().cloned().unwrap_or_default()
    }
}

impl<T: Value> Field for Option<T> {
    fn read(values: &[String]) -> Self {
        T::parse(values.first()?)
    }
}

impl<T: Value> Field for Vec<T> {
    fn read(values: &[String]) -> Self {
        values.iter().filter_map(|text| T::parse(text)).collect()
    }
}

impl<T: Value + Ord> Field for BTreeSet<T> {
    fn read(values: &[String]) -> Self {
        Vec::read(values).into_iter().collect()
    }
}

/// What follows the name in one line.
pub(crate) trait Value: Sized {
    fn parse(text: &str) -> Option<Self>;
}

macro_rules! from_str {
    ($($type:ty),*) => {$(
        impl Value for $type {
            fn parse(text: &str) -> Option<Self> {
                text.parse().ok()
            }
        }
    )*};
}
from_str!(String, u16, u64, usize, i64, IpAddr, IpNet, ClusterId);

impl Value for KubeVersion {
    fn parse(text: &str) -> Option<Self> {
        Self::reported(text)
    }
}

/// The first word, and the rest.
impl<A: Value, B: Value> Value for (A, B) {
    fn parse(text: &str) -> Option<Self> {
        let (word, rest) = text.split_once(' ')?;
        A::parse(word).zip(B::parse(rest))
    }
}
