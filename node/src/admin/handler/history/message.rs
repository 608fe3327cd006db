//! Converts records to gRPC messages, and positions to cookies.

use bindery_directory::history::{Cause, ChangeRecord, Difference, Mark, Position, RecordKind};
use bindery_proto::admin::{RecordedChange, RecordedValues};

/// Returns the CSN of the log entry. In the middle of a log entry, the record's number follows.
pub fn cookie(position: Position) -> String {
    let csn = position.mark.to_csn();
    if position == position.mark.end() { csn } else { format!("{csn}+{}", position.ordinal) }
}

pub fn parse_cookie(cookie: &str) -> Option<Position> {
    match cookie.split_once('+') {
        Some((csn, ordinal)) => Some(Position { mark: Mark::from_csn(csn)?, ordinal: ordinal.parse().ok()? }),
        None => Mark::from_csn(cookie).map(Mark::end),
    }
}

/// Estimates the memory that the message for `record` needs.
pub fn size(record: &ChangeRecord) -> usize {
    let values = record.differences.iter().flat_map(|own| own.removed.iter().chain(&own.added));
    size_of::<RecordedChange>()
        + record.dn.len()
        + record.old_dn.as_ref().map_or(0, String::len)
        + record.by.len()
        + record.proxy.len()
        + record.session.len()
        + record.differences.iter().map(|own| size_of::<RecordedValues>() + own.attribute.len()).sum::<usize>()
        + values.map(|value| size_of_val(value) + value.len()).sum::<usize>()
}

pub fn change(position: Position, record: ChangeRecord) -> RecordedChange {
    let kind = match record.kind() {
        RecordKind::Modify => "modify",
        RecordKind::Add => "add",
        RecordKind::Delete => "delete",
        RecordKind::Rename => "rename",
        RecordKind::BulkLoad => "bulk-load",
        RecordKind::Setting => "setting",
    };
    let cause = match record.cause() {
        Cause::Request => "request",
        Cause::Reference => "reference",
        Cause::Login => "login",
    };
    let values = |Difference { attribute, removed, added, secret, too_large, .. }| {
        let [removed, added] = [removed, added].map(|values| values.into_iter().map(Into::into).collect());
        RecordedValues { name: attribute, removed, added, secret, too_large }
    };
    RecordedChange {
        time_us: position.mark.time_us,
        index: position.mark.index,
        cookie: cookie(position),
        kind: kind.to_owned(),
        cause: cause.to_owned(),
        caused_by: (record.caused_by != 0).then_some(record.caused_by),
        by: record.by,
        proxy: record.proxy,
        session: record.session,
        client: record.client,
        node: record.node,
        dn: record.dn,
        old_dn: record.old_dn,
        uuid: String::from_utf8_lossy(&record.uuid).into_owned(),
        attributes: record.differences.into_iter().map(values).collect(),
    }
}
