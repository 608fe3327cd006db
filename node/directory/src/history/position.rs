//! Positions in the history, and the sync cookies that name them.

use crate::tree::stamp;
use bindery_model::syntax::generalized_time_us;

/// A log entry that has changed something. Its time distinguishes it from an entry with the same
/// index in another cluster, or in the log that a restore has discarded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    pub index: u64,
    /// Microseconds since 1970.
    pub time_us: u64,
}

/// The position of a record. The default lies before all records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub mark: Mark,
    /// Counts the records of one log entry.
    pub ordinal: u32,
}

/// The width of a numeric field in a CSN.
const FIELD_BITS: u32 = 24;
/// Makes a cookie sort after the `entryCSN` of every entry that its log entry has changed.
const AFTER_ENTRIES: u64 = 1 << (FIELD_BITS - 1);

impl Mark {
    /// Returns the position after all records of this log entry.
    pub fn end(self) -> Position {
        Position { mark: self, ordinal: u32::MAX }
    }

    /// Formats the mark as an OpenLDAP CSN, the only part of a cookie that slapd keeps.
    pub fn to_csn(self) -> String {
        let (low, high) = (self.index % (1 << FIELD_BITS), self.index >> FIELD_BITS | AFTER_ENTRIES);
        format!("{}#{low:06x}#000#{high:06x}", stamp::generalized_time_exact(self.time_us))
    }

    /// Returns whether this log entry has created `csn`. A load keeps the one of its file.
    pub(crate) fn has_stamped(self, csn: &[u8]) -> bool {
        self.to_csn().rsplit_once('#').is_some_and(|(start, _)| csn.starts_with(start.as_bytes()))
    }

    /// Parses the result of [`Mark::to_csn`].
    pub fn from_csn(csn: &str) -> Option<Mark> {
        let (time, rest) = csn.split_once('#')?;
        let (low, high) = rest.split_once("#000#")?;
        let field = |text| u64::from_str_radix(text, 16).ok().filter(|field| field >> FIELD_BITS == 0);
        let index = field(high)?.checked_sub(AFTER_ENTRIES)? << FIELD_BITS | field(low)?;
        Some(Mark { index, time_us: generalized_time_us(time.as_bytes()).ok()?.try_into().ok()? })
    }
}

impl Position {
    /// Returns an `entryCSN` that sorts after those of earlier records, and before the cookie.
    pub fn to_entry_csn(self) -> String {
        stamp::entry_csn(self.mark.time_us, self.mark.index, u64::from(self.ordinal).min(AFTER_ENTRIES - 1) as usize)
    }

    pub(super) fn key(self) -> Vec<u8> {
        [&self.mark.index.to_be_bytes()[..], &self.mark.time_us.to_be_bytes(), &self.ordinal.to_be_bytes()].concat()
    }

    pub(super) fn from_key(key: &[u8]) -> Option<Position> {
        let (index, rest) = key.split_first_chunk()?;
        let (time_us, ordinal) = rest.split_first_chunk()?;
        let mark = Mark { index: u64::from_be_bytes(*index), time_us: u64::from_be_bytes(*time_us) };
        Some(Position { mark, ordinal: u32::from_be_bytes(ordinal.try_into().ok()?) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_survives_as_a_csn_that_sorts_after_its_entries() {
        for index in [1, 0xff_ffff, 0x100_0000, 1 << 46] {
            let mark = Mark { index, time_us: 1_735_689_599_000_042 };
            assert_eq!(Mark::from_csn(&mark.to_csn()), Some(mark));
            let entry = stamp::entry_csn(mark.time_us, index, 999);
            assert!(entry < mark.to_csn());
            assert_eq!(Mark::from_csn(&entry), None);
            assert_eq!(Position { mark, ordinal: 999 }.to_entry_csn(), entry);
            assert!(mark.end().to_entry_csn() < mark.to_csn());
            assert!(mark.has_stamped(entry.as_bytes()) && !Mark { index: 2, ..mark }.has_stamped(entry.as_bytes()));
        }
    }
}
