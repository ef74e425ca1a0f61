//! Quantities in the form in which the API writes them (apimachinery `api/resource`). In another form, the same amount
//! would differ from the stored one at every reconcile.

/// Suffixes of powers of 1000, from nano on.
const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
/// Suffixes of powers of 1024, from Ki on.
const BINARY: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// Maximum number of digits; more would overflow with the largest suffix.
const MAX_DIGITS: usize = 18;

/// Writes a quantity without a fraction, with the largest suffix that allows this. `None` if the text is not a quantity
/// that a pod may request.
pub fn canonical(text: &str) -> Option<String> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, suffix) = text.split_at(end.unwrap_or(text.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = format!("{whole}{fraction}");
    if digits.len() > MAX_DIGITS {
        return None;
    }
    let value: i128 = digits.parse().ok()?;
    let exponent = -i32::try_from(fraction.len()).ok()?;
    match BINARY.iter().position(|known| *known == suffix) {
        Some(step) => binary(value << (10 * (step + 1)), exponent),
        None => match suffix.strip_prefix(['e', 'E']) {
            Some(power) if !power.is_empty() => {
                let power: i8 = power.parse().ok()?;
                decimal(value, exponent + i32::from(power), true)
            }
            _ => {
                let step = DECIMAL.iter().position(|known| *known == suffix)?;
                decimal(value, exponent + power_of_ten(step)?, false)
            }
        },
    }
}

/// The amount of a [`canonical`] quantity in thousandths, to which the API rounds resources up.
pub(super) fn thousandths(text: &str) -> Option<f64> {
    let end = text.find(|c: char| !c.is_ascii_digit());
    let (digits, suffix) = text.split_at(end.unwrap_or(text.len()));
    let step = |suffixes: &[&str]| suffixes.iter().position(|known| *known == suffix);
    let factor = match (step(&BINARY), step(&DECIMAL)) {
        (Some(step), _) => 1000.0 * 1024_f64.powi(i32::try_from(step).ok()? + 1),
        (_, Some(step)) => 10_f64.powi(power_of_ten(step)? + 3),
        _ => 10_f64.powi(suffix.strip_prefix('e')?.parse::<i32>().ok()? + 3),
    };
    Some((digits.parse::<f64>().ok()? * factor).ceil())
}

/// The exponent of the suffix at this index of [`DECIMAL`].
fn power_of_ten(step: usize) -> Option<i32> {
    Some(3 * i32::try_from(step).ok()? - 9)
}

/// Writes `value` times ten to the power of `exponent`, which is not positive. The suffix is binary if the result is a
/// whole number from 1024 on.
fn binary(mut value: i128, mut exponent: i32) -> Option<String> {
    while exponent < 0 && value % 10 == 0 {
        (value, exponent) = (value / 10, exponent + 1);
    }
    if exponent < 0 || value < 1024 {
        return decimal(value, exponent, false);
    }
    let mut suffix = "";
    for larger in BINARY {
        if value % 1024 != 0 {
            break;
        }
        (value, suffix) = (value / 1024, larger);
    }
    Some(format!("{value}{suffix}"))
}

/// Writes `value` times ten to the power of `exponent` with a decimal suffix, or as `1e3` if `scientific`.
fn decimal(mut value: i128, mut exponent: i32, scientific: bool) -> Option<String> {
    if value == 0 {
        return Some("0".to_owned());
    }
    while value % 10 == 0 {
        (value, exponent) = (value / 10, exponent + 1);
    }
    while exponent % 3 != 0 {
        (value, exponent) = (value * 10, exponent - 1);
    }
    let step = usize::try_from(exponent / 3 + 3).ok()?;
    let suffix = DECIMAL.get(step)?;
    Some(match exponent {
        0 => value.to_string(),
        _ if scientific => format!("{value}e{exponent}"),
        _ => format!("{value}{suffix}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What `resource.MustParse(text).String()` gives.
    #[test]
    fn the_form_is_that_of_apimachinery() {
        for (text, expected) in [
            ("0", "0"),
            ("0.0Gi", "0"),
            ("250m", "250m"),
            ("0.5", "500m"),
            ("1.5", "1500m"),
            ("3000m", "3"),
            ("1000", "1k"),
            ("1500", "1500"),
            ("1e3", "1e3"),
            ("10e-4", "1e-3"),
            ("1E", "1E"),
            ("1024Mi", "1Gi"),
            ("1.5Gi", "1536Mi"),
            ("0.5Ki", "512"),
            ("0.3Gi", "322122547200m"),
            ("100Mi", "100Mi"),
        ] {
            assert_eq!(canonical(text).as_deref(), Some(expected), "{text}");
        }
        for text in [
            "", "-1", ".", "1.2.3", "1 Gi", "1gi", "1Kii", "1e", "1e999", "0.1n", "1000E", "Gi",
        ] {
            assert_eq!(canonical(text), None, "{text}");
        }
        assert_eq!(canonical(&"9".repeat(MAX_DIGITS + 1)), None);
        for suffix in DECIMAL.iter().chain(&BINARY) {
            canonical(&format!("{}{suffix}", "9".repeat(MAX_DIGITS)));
        }
    }
}
