//! The window of a virtual list view (draft-ietf-ldapext-ldapv3-vlv-09).

use std::ops::RangeInclusive;

/// The part of a sorted result that a client wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListView {
    /// The numbers of entries before and after the target.
    pub before: u32,
    pub after: u32,
    pub target: ListTarget,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListTarget {
    /// The position `offset`, from 1, in a list that the client believes to have `count` entries.
    /// It gives 0 if it does not know.
    Offset { offset: u32, count: u32 },
    /// The first entry that does not sort before this value.
    Value(Vec<u8>),
}

/// Where the target was found.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ListPosition {
    /// Its position from 1, which is one past the end if all entries sort before the value.
    /// `None` if the offset is out of range.
    pub target: Option<u64>,
    /// The number of entries in the whole result.
    pub count: u64,
}

impl ListView {
    /// Finds the target among `entries`, of which `smaller` sort before its value.
    pub(super) fn position(&self, entries: u64, smaller: u64) -> ListPosition {
        let target = match self.target {
            _ if entries == 0 => Some(0),
            ListTarget::Value(_) => Some(smaller + 1),
            ListTarget::Offset { offset, count } if offset == count && offset != 1 => Some(entries),
            ListTarget::Offset { offset: 0, .. } => None,
            ListTarget::Offset { offset: 1, .. } => Some(1),
            ListTarget::Offset { offset, count: 0 } => Some(offset.into()).filter(|offset| *offset <= entries),
            ListTarget::Offset { offset, count } => {
                (offset < count).then(|| (entries.saturating_mul(offset.into()) / u64::from(count)).max(1))
            }
        };
        ListPosition { target, count: entries }
    }

    /// Returns the positions of the entries to send.
    pub(super) fn window(&self, position: ListPosition) -> Option<RangeInclusive<u64>> {
        let target = position.target?;
        Some(target.saturating_sub(self.before.into()).max(1)..=position.count.min(target + u64::from(self.after)))
    }
}
