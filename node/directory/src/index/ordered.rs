//! Reads an index in the order of its values.

use super::posting;
use super::record::{CHUNKS_END, Kind, ORDERED_MAX, RECORD_KEY_MAX, header_of, record_key};
use crate::error::DirectoryError;
use crate::tree::records::Published;
use bindery_store::TreeId;

/// Calls `visit` with each value and each of its ids, starting at the value `from`, until it
/// returns false. Values are cut to [`ORDERED_MAX`] bytes, beyond which they have no order.
pub(crate) fn each_posting(
    view: &Published,
    (tree, kind): (TreeId, Kind),
    from: Option<&[u8]>,
    backwards: bool,
    mut visit: impl FnMut(&[u8], u64) -> bool,
) -> Result<(), DirectoryError> {
    let from = from.map(|value| &value[..value.len().min(ORDERED_MAX)]);
    let (mut cursor, mut start) = (view.cursor(tree), record_key(kind, from.unwrap_or_default()));
    match from {
        _ if !backwards => {}
        Some(value) if value.len() < ORDERED_MAX => start.extend_from_slice(&CHUNKS_END),
        _ => start.resize(RECORD_KEY_MAX + 1, 0xff),
    }
    let mut valid = if backwards { cursor.seek_last_before(&start)? } else { cursor.seek(&start)? };
    // The lists with a backlog are read one by one, and replace their records.
    let changed = match backwards {
        true => view.backlog.of(tree).keys(&[kind as u8], |key| *key >= *start),
        false => view.backlog.of(tree).keys(&start, |key| key.first() != Some(&(kind as u8))),
    };
    let (mut left, mut value, mut goes_on) = (&changed[..], Vec::new(), true);
    while goes_on {
        let stored = valid.then(|| cursor.key()).filter(|key| key.first() == Some(&(kind as u8)));
        let is_due = |key: &&&[u8]| stored.is_none_or(|stored| (**key < stored) != backwards);
        if let Some(&key) = if backwards { left.last() } else { left.first() }.filter(is_due) {
            left = if backwards { &left[..left.len() - 1] } else { &left[1..] };
            unescape(key, &mut value);
            goes_on = posting::read(view, tree, key, 0)?.iter_from(0).all(|id| visit(&value, id));
            continue;
        }
        let Some(header) = stored.map(header_of) else { break };
        if changed.binary_search(&header).is_err() {
            unescape(header, &mut value);
            posting::visit_record(tree, cursor.key(), cursor.value(), |_, id| goes_on = goes_on && visit(&value, id))?;
        }
        valid = if backwards { cursor.prev()? } else { cursor.next()? };
    }
    Ok(())
}

/// Replaces the contents of `value` with the ordered part of the value in a header key.
fn unescape(header: &[u8], value: &mut Vec<u8>) {
    value.clear();
    // Each 00 is followed by an ff that is not part of the value.
    value.extend(header.windows(2).filter(|pair| pair[0] != 0).map(|pair| pair[1]).take(ORDERED_MAX));
}
