//! Every node applies every log entry once and in order. All nodes produce the same reply, and it
//! agrees with the model.

use super::{Event, Past, Property};
use crate::sim::history::Action;

pub struct StateMachineSafety {
    /// The last index that each node has applied since it started.
    applied: Vec<Option<u64>>,
}

impl StateMachineSafety {
    pub fn new(nodes: usize) -> Self {
        StateMachineSafety { applied: vec![None; nodes] }
    }
}

impl Property for StateMachineSafety {
    fn name(&self) -> &'static str {
        "state machine safety"
    }

    fn see(&mut self, event: &Event<'_>, past: &Past) -> Result<(), String> {
        match event {
            Event::Boot { node } => self.applied[*node] = None,
            Event::Installed { node, index } => self.applied[*node] = Some(*index),
            Event::Applied { node, entry, first, operation } => {
                let index = entry.position.index;
                let before = self.applied[*node].replace(index);
                if before.is_some_and(|before| before + 1 != index) {
                    return Err(format!("node {node} applied {index} after {before:?}"));
                }
                let known = &past.log[&index];
                if known.reply != entry.reply {
                    return Err(format!("node {node} answered {entry:?}, elsewhere {known:?}"));
                }
                if *first
                    && let Some(operation) = operation
                    && let Some((at, done)) = operation.committed
                    && at == index
                    // The model knows nothing of leases, so it cannot predict a refused commit.
                    && (done || operation.action != Action::Load)
                {
                    let state = past.state(&operation.dn, index - 1);
                    if Past::effect(operation, state).is_some() != done {
                        return Err(format!("{operation:?} on {state:?}"));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}
