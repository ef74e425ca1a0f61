//! Command lines (kubeadm `ArgumentsToCommand`).

use crate::crd::Arg;
use crate::versions::ArgumentOrder;

/// The default arguments of a component.
pub(super) type BaseArgs = Vec<(&'static str, String)>;

/// Go's `strconv.ParseBool`, which flags use.
pub fn parse_go_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}

/// Renders the default and the user's arguments as `--name=value`. A user's argument replaces every default of its name.
pub(super) fn command_args<'a>(
    order: ArgumentOrder,
    mut base: BaseArgs,
    overrides: impl Iterator<Item = &'a Arg> + Clone,
) -> Vec<String> {
    base.sort();
    base.retain(|(name, _)| !overrides.clone().any(|arg| arg.name == *name));
    let base = base.iter().map(|(name, value)| (*name, value.as_str()));
    let overrides = overrides.map(|arg| (arg.name.as_str(), arg.value.as_str()));
    let mut args: Vec<(&str, &str)> = base.chain(overrides).collect();
    if order == ArgumentOrder::Sorted {
        args.sort_unstable();
    }
    // `format!` would reallocate each text several times, and the allocator wipes whatever it frees.
    let flag = |(name, value): (&str, &str)| ["--", name, "=", value].concat();
    args.into_iter().map(flag).collect()
}

/// The value of the last argument with this name, which is the one that takes effect.
pub(super) fn last_value<'a>(args: &'a [Arg], name: &str) -> Option<&'a str> {
    args.iter()
        .rev()
        .find(|arg| arg.name == name)
        .map(|arg| arg.value.as_str())
}

/// The value that a kubelet gets for one in `KUBELET_KUBEADM_ARGS`: systemd splits that variable at white space, and removes
/// quotes and backslashes (systemd.service(5), "Command lines"). `None`: the value would end early and set another flag, or
/// swallow the next one.
pub(crate) fn kubelet_value(written: &str) -> Option<String> {
    let (mut value, mut quote) = (String::new(), None);
    let mut characters = written.chars();
    while let Some(character) = characters.next() {
        match (character, quote) {
            ('\\', _) => value.push(characters.next()?),
            ('"' | '\'', None) => quote = Some(character),
            (_, Some(open)) if character == open => quote = None,
            (_, None) if character.is_whitespace() => return None,
            _ => value.push(character),
        }
    }
    quote.is_none().then_some(value)
}
