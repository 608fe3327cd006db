//! Derives timestamps, change sequence numbers and UUIDs from a command's stamp and log position.

/// The end of the year 9999. `GeneralizedTime` has four digits for the year (RFC 4517 3.3.13).
pub const TIME_MAX_US: u64 = 253_402_300_799_999_999;

struct Civil {
    year: u64,
    month: u64,
    day: u64,
    hour: u64,
    minute: u64,
    second: u64,
    micros: u64,
}

/// Converts a time to the proleptic Gregorian calendar, clamping it to [`TIME_MAX_US`].
fn civil(time_us: u64) -> Civil {
    let time_us = time_us.min(TIME_MAX_US);
    let seconds = time_us / 1_000_000;
    // Count days from 0000-03-01, so that a leap day is the last day of its year and all 400-year
    // eras are alike.
    let days = seconds / 86_400 + 719_468;
    let era = days / 146_097;
    let day_of_era = days % 146_097;
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted_month = (5 * day_of_year + 2) / 153;
    let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
    Civil {
        year: era * 400 + year_of_era + u64::from(month <= 2),
        month,
        day: day_of_year - (153 * shifted_month + 2) / 5 + 1,
        hour: seconds / 3_600 % 24,
        minute: seconds / 60 % 60,
        second: seconds % 60,
        micros: time_us % 1_000_000,
    }
}

/// Appends the last `DIGITS` digits of `number`. A bulk load writes about a hundred digits per
/// entry, which would take a microsecond with `format!`.
fn push_digits<const DIGITS: usize, const RADIX: u64>(mut number: u64, out: &mut Vec<u8>) {
    let mut digits = [b'0'; DIGITS];
    for digit in digits.iter_mut().rev() {
        *digit = b"0123456789abcdef"[(number % RADIX) as usize];
        number /= RADIX;
    }
    out.extend_from_slice(&digits);
}

fn text(digits: Vec<u8>) -> String {
    String::from_utf8(digits).expect("digits and what stands between them are ASCII")
}

/// Appends `YYYYMMDDHHMMSS`.
fn push_seconds(Civil { year, month, day, hour, minute, second, .. }: &Civil, out: &mut Vec<u8>) {
    push_digits::<4, 10>(*year, out);
    for part in [month, day, hour, minute, second] {
        push_digits::<2, 10>(*part, out);
    }
}

/// Formats a time as `YYYYMMDDHHMMSSZ` (RFC 4517 3.3.13).
pub fn generalized_time(time_us: u64) -> String {
    let mut out = Vec::with_capacity(15);
    push_seconds(&civil(time_us), &mut out);
    out.push(b'Z');
    text(out)
}

/// Formats a time as `YYYYMMDDHHMMSS.ffffffZ`, for attributes that hold several distinct times.
pub(crate) fn generalized_time_exact(time_us: u64) -> String {
    let civil = civil(time_us);
    let mut out = Vec::with_capacity(22);
    push_seconds(&civil, &mut out);
    out.push(b'.');
    push_digits::<6, 10>(civil.micros, &mut out);
    out.push(b'Z');
    text(out)
}

/// Formats a change sequence number as OpenLDAP does: `time#count#server#ordinal`.
///
/// The count orders changes within one microsecond, and consists of the low bits of the log index.
/// The server id is always 0, because there is a single writer. `ordinal` is the position of the
/// entry within its command.
pub fn entry_csn(time_us: u64, index: u64, ordinal: usize) -> String {
    let civil = civil(time_us);
    let mut out = Vec::with_capacity(40);
    push_seconds(&civil, &mut out);
    out.push(b'.');
    push_digits::<6, 10>(civil.micros, &mut out);
    out.extend_from_slice(b"Z#");
    push_digits::<6, 16>(index, &mut out);
    out.extend_from_slice(b"#000#");
    push_digits::<6, 16>(ordinal as u64, &mut out);
    text(out)
}

/// Returns whether the count in a CSN starts again after this log index.
pub(crate) fn ends_csn_count(index: u64) -> bool {
    index & 0xff_ffff == 0xff_ffff
}

/// Derives the version 4 UUID (RFC 9562 5.4) of the entry at position `ordinal` in a command.
pub fn entry_uuid(random: &[u8; 16], ordinal: usize) -> String {
    let mut seed = [0; 24];
    seed[..16].copy_from_slice(random);
    seed[16..].copy_from_slice(&(ordinal as u64).to_be_bytes());
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&blake3::hash(&seed).as_bytes()[..16]);
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let mut out = Vec::with_capacity(36);
    for (at, byte) in bytes.iter().enumerate() {
        if matches!(at, 4 | 6 | 8 | 10) {
            out.push(b'-');
        }
        push_digits::<2, 16>(u64::from(*byte), &mut out);
    }
    text(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn rfc4517_3_3_13_generalized_time() {
        assert_eq!(generalized_time(0), "19700101000000Z");
        assert_eq!(generalized_time(951_782_400_000_000), "20000229000000Z");
        assert_eq!(generalized_time(1_735_689_599_999_999), "20241231235959Z");
        assert_eq!(generalized_time(4_107_542_400_000_000), "21000301000000Z");
        assert_eq!(generalized_time(TIME_MAX_US), "99991231235959Z");
        assert_eq!(generalized_time(u64::MAX), "99991231235959Z");
        assert_eq!(generalized_time_exact(1_735_689_599_000_042), "20241231235959.000042Z");
    }

    #[test]
    fn csn_and_uuid_are_well_formed() {
        assert_eq!(entry_csn(1_735_689_599_000_042, 0x1_0000_00ff, 3), "20241231235959.000042Z#0000ff#000#000003");
        let uuid = entry_uuid(&[7; 16], 0);
        assert_eq!(uuid.len(), 36);
        assert_eq!(uuid.as_bytes()[14], b'4');
        assert_matches!(uuid.as_bytes()[19], b'8' | b'9' | b'a' | b'b');
        assert_ne!(uuid, entry_uuid(&[7; 16], 1));
    }
}
