//! Reads an index in the order of its values.

use super::posting;
use super::record::{CHUNKS_END, Kind, ORDERED_MAX, RECORD_KEY_MAX, record_key};
use crate::error::DirectoryError;
use bindery_store::{TreeId, View};

/// Calls `visit` with each value and each of its ids, starting at the value `from`, until it
/// returns false. Values are cut to [`ORDERED_MAX`] bytes, beyond which they have no order.
pub(crate) fn each_posting(
    view: &View,
    (tree, kind): (TreeId, Kind),
    from: Option<&[u8]>,
    backwards: bool,
    mut visit: impl FnMut(&[u8], u64) -> bool,
) -> Result<(), DirectoryError> {
    let from = from.map(|value| &value[..value.len().min(ORDERED_MAX)]);
    let (mut cursor, mut start) = (view.cursor(tree), record_key(kind, from.unwrap_or_default()));
    let mut valid = match from {
        _ if !backwards => cursor.seek(&start)?,
        Some(value) if value.len() < ORDERED_MAX => cursor.seek_last_before(&[&start[..], &CHUNKS_END].concat())?,
        _ => {
            start.resize(RECORD_KEY_MAX + 1, 0xff);
            cursor.seek_last_before(&start)?
        }
    };
    let (mut value, mut goes_on) = (Vec::new(), true);
    while valid && goes_on && cursor.key().first() == Some(&(kind as u8)) {
        value.clear();
        posting::visit_record(tree, cursor.key(), cursor.value(), |header, id| {
            if value.is_empty() {
                // Each 00 is followed by an ff that is not part of the value.
                let unescaped = header.windows(2).filter(|pair| pair[0] != 0).map(|pair| pair[1]);
                value.extend(unescaped.take(ORDERED_MAX));
            }
            goes_on = goes_on && visit(&value, id);
        })?;
        valid = if backwards { cursor.prev()? } else { cursor.next()? };
    }
    Ok(())
}
