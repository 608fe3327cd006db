//! Parses and formats byte sizes.

pub const KIB: u64 = 1 << 10;
pub const MIB: u64 = 1 << 20;
pub const GIB: u64 = 1 << 30;
pub const TIB: u64 = 1 << 40;

/// Parses a size such as `134217728`, `64KiB`, `128 MiB` or `1GiB`. The short forms `128M` and
/// `1Gi` are binary too. Returns `None` for invalid text and on overflow.
pub fn parse_bytes(text: &str) -> Option<u64> {
    let text = text.trim();
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at(digits);
    let factor = match unit.trim_start().to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" | "ki" | "kib" => KIB,
        "m" | "mi" | "mib" => MIB,
        "g" | "gi" | "gib" => GIB,
        "t" | "ti" | "tib" => TIB,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(factor)
}

/// Formats a size in the largest unit that gives at least 1, such as `128 MiB` or `1.5 GiB`.
pub fn format_bytes(bytes: u64) -> String {
    let (factor, unit) = match bytes {
        TIB.. => (TIB, "TiB"),
        GIB.. => (GIB, "GiB"),
        MIB.. => (MIB, "MiB"),
        KIB.. => (KIB, "KiB"),
        _ => return format!("{bytes} B"),
    };
    if bytes.is_multiple_of(factor) {
        return format!("{} {unit}", bytes / factor);
    }
    // Integer arithmetic avoids floating-point rounding errors.
    let tenths = u128::from(bytes) * 10 / u128::from(factor);
    format!("{}.{} {unit}", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_sizes() {
        let table: &[(&str, Option<u64>)] = &[
            ("134217728", Some(128 * MIB)),
            ("128MiB", Some(128 * MIB)),
            (" 128 MiB ", Some(128 * MIB)),
            ("1g", Some(GIB)),
            ("512Mi", Some(512 * MIB)),
            ("64k", Some(64 * KIB)),
            ("2TiB", Some(2 * TIB)),
            ("128MB", None),
            ("MiB", None),
            ("-1", None),
            ("1.5GiB", None),
            ("", None),
            ("99999999999TiB", None),
        ];
        for (text, expected) in table {
            assert_eq!(parse_bytes(text), *expected, "{text:?}");
        }
    }

    #[test]
    fn formats_sizes() {
        for (bytes, text) in [(5, "5 B"), (128 * MIB, "128 MiB"), (GIB + GIB / 2, "1.5 GiB"), (1100, "1.0 KiB")] {
            assert_eq!(format_bytes(bytes), text);
        }
    }
}
