//! The messages of content synchronisation (RFC 4533) and of persistent search
//! (draft-ietf-ldapext-psearch).

use bindery_directory::history::{Cause, ChangeRecord, Mark, RecordKind};
use bindery_directory::{ReadView, Update};
use bindery_wire::control::Control;
use bindery_wire::control::persistent_search::{ChangeType, EntryChange, PersistentSearch};
use bindery_wire::control::sync::{EntryState, SyncInfo, SyncState};
use bindery_wire::response::{self, IntermediateResponse};
use bindery_wire::{entry, oid};

use super::replica_csn::CsnRange;

/// A cookie in OpenLDAP's form, `rid=001,csn=...`, which slapd takes apart and rebuilds.
#[derive(Debug, PartialEq, Eq)]
pub struct Cookie {
    /// The consumer's replica id, which is sent back.
    rid: u16,
    /// `None` if the client has no cookie, or one from another server.
    pub mark: Option<Mark>,
}

impl Cookie {
    pub fn parse(cookie: &[u8]) -> Cookie {
        let text = String::from_utf8_lossy(cookie);
        let field = |name| text.split(',').find_map(|field| field.strip_prefix(name)).unwrap_or_default();
        Cookie { rid: field("rid=").parse().unwrap_or(0), mark: field("csn=").split(';').find_map(Mark::from_csn) }
    }

    /// Moves the cookie to `mark` and returns its text.
    pub fn advance(&mut self, mark: Mark) -> Vec<u8> {
        self.mark = Some(mark);
        format!("rid={:03},csn={}", self.rid, mark.to_csn()).into_bytes()
    }
}

pub fn sync_entry(
    output: &mut Vec<u8>,
    id: i32,
    (dn, attributes): (&str, &[u8]),
    csns: &CsnRange,
    state: &SyncState<'_>,
) {
    let mut value = Vec::new();
    state.write(&mut value);
    let control = Control::new(oid::control::SYNC_STATE).with_value(&value);
    csns.fit(attributes, |pieces| entry::write_search_entry(output, id, dn.as_bytes(), pieces, &[control]));
}

pub fn sync_info(output: &mut Vec<u8>, id: i32, info: &SyncInfo<'_>) {
    let mut value = Vec::new();
    info.write(&mut value);
    let message = IntermediateResponse { name: Some(oid::extended::SYNC_INFO.as_bytes()), value: Some(&value) };
    response::write_intermediate_response(output, id, &message, &[]);
}

/// Tells a sync client about a change. The refresh stage knows no state "modify" (RFC 4533, 3.3).
pub fn sync_update(
    view: &ReadView,
    output: &mut Vec<u8>,
    id: i32,
    (record, entry_uuid): (&ChangeRecord, [u8; 16]),
    update: &Update<'_>,
    is_refresh: bool,
    (cookie, csns): (Option<&[u8]>, &CsnRange),
) {
    let (state, dn, attributes) = match *update {
        Update::None | Update::Postponed | Update::Large(_) => return,
        Update::Present { attributes, is_new } if is_new || is_refresh => (EntryState::Add, &*record.dn, attributes),
        Update::Present { attributes, .. } => (EntryState::Modify, &*record.dn, attributes),
        Update::Deleted { .. } => (EntryState::Delete, &*record.dn, &[][..]),
        Update::Left { dn: "" } => {
            let uuids = [&entry_uuid[..]];
            return sync_info(
                output,
                id,
                &SyncInfo::SyncIdSet { cookie, refresh_deletes: true, uuids: (&uuids).into() },
            );
        }
        Update::Left { dn } => (EntryState::Delete, dn, &[][..]),
    };
    sync_entry(output, id, (&view.spelled(dn), attributes), csns, &SyncState { state, entry_uuid, cookie });
}

/// Returns false if a persistent search ignores `record` whatever its entry, which can be huge.
pub fn may_report(record: &ChangeRecord, wanted: &PersistentSearch) -> bool {
    let types = match record.kind() {
        RecordKind::Add => ChangeType::Add as u8,
        RecordKind::Delete => ChangeType::Delete as u8,
        RecordKind::Rename => ChangeType::Add as u8 | ChangeType::ModifyDn as u8,
        _ => ChangeType::Modify as u8,
    };
    wanted.change_types & types != 0 && record.cause() != Cause::Login
}

/// Tells a persistent search about a change that [`may_report`] has passed, if it has asked for
/// that kind.
pub fn entry_change(
    view: &ReadView,
    output: &mut Vec<u8>,
    id: i32,
    (record, mark): (&ChangeRecord, Mark),
    update: &Update<'_>,
    wanted: &PersistentSearch,
) {
    let (Update::Present { attributes, .. } | Update::Deleted { attributes }) = update else { return };
    // The client may have had no right to see the entry under its former name.
    let was_in_result = matches!(update, Update::Present { is_new: false, .. });
    let change_type = match record.kind() {
        RecordKind::Add => ChangeType::Add,
        RecordKind::Delete => ChangeType::Delete,
        // JNDI stops listening after a rename without the former name.
        RecordKind::Rename if !was_in_result && wanted.change_types & ChangeType::Add as u8 != 0 => ChangeType::Add,
        RecordKind::Rename => ChangeType::ModifyDn,
        _ => ChangeType::Modify,
    };
    if wanted.change_types & change_type as u8 == 0 {
        return;
    }
    let previous = record.old_dn.as_ref().filter(|_| was_in_result).map(|dn| view.spelled(dn));
    let previous_dn = previous.as_deref().map(str::as_bytes);
    let mut value = Vec::new();
    EntryChange { change_type, previous_dn, change_number: mark.index.try_into().ok() }.write(&mut value);
    let control = wanted.return_entry_changes.then(|| Control::new(oid::control::ENTRY_CHANGE).with_value(&value));
    entry::write_search_entry(output, id, view.spelled(&record.dn).as_bytes(), &[attributes], control.as_slice());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cookie_survives_slapd_and_a_foreign_one_names_no_position() {
        let mark = Mark { index: 77, time_us: 1_735_689_599_000_042 };
        let foreign = "20240101000000.000000Z#000000#001#000000";
        let mut cookie = Cookie::parse(format!("rid=007,sid=002,csn={foreign};{}", mark.to_csn()).as_bytes());
        assert_eq!(cookie, Cookie { rid: 7, mark: Some(mark) });
        assert_eq!(Cookie::parse(&cookie.advance(mark)), cookie);
        for text in [&b""[..], b"\xff\0", b"csn=", format!("csn={foreign}").as_bytes()] {
            assert_eq!(Cookie::parse(text).mark, None);
        }
    }
}
