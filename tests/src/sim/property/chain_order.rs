//! A write in a chain is judged only after the one before it.

use super::{Event, Past, Property};

pub struct ChainOrder;

impl Property for ChainOrder {
    fn name(&self) -> &'static str {
        "chain order"
    }

    fn see(&mut self, event: &Event<'_>, past: &Past) -> Result<(), String> {
        if let Event::Applied { first: true, operation: Some(operation), .. } = event
            && let Some(before) = operation.follows.map(|id| past.operation(id))
            && before.committed.is_none()
        {
            return Err(format!("{operation:?} has overtaken {before:?}"));
        }
        Ok(())
    }
}
