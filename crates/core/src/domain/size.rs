//! Sizes in bytes.

/// A size for people.
pub fn size_in_words(bytes: u64) -> String {
    let (shift, unit) = match bytes {
        ..0x10_0000 => (10, "KiB"),
        0x10_0000..0x4000_0000 => (20, "MiB"),
        _ => (30, "GiB"),
    };
    let tenths = bytes.saturating_mul(10) >> shift;
    format!("{}.{} {unit}", tenths / 10, tenths % 10)
}
