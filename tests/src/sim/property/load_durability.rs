//! A node that has confirmed its store of a bulk load can install it, unless it loses its disk.
//!
//! The loaded entries are in no log, so these stores are their only copies until the commit.

use std::collections::BTreeSet;

use super::{Event, Past, Property};

/// The pairs of a node and a load that it has confirmed.
#[derive(Default)]
pub struct LoadDurability(BTreeSet<(usize, u64)>);

impl Property for LoadDurability {
    fn name(&self) -> &'static str {
        "load durability"
    }

    fn see(&mut self, event: &Event<'_>, _: &Past) -> Result<(), String> {
        match *event {
            Event::Staged { node, load } => _ = self.0.insert((node, load)),
            Event::Wiped { node } => self.0.retain(|(holder, _)| *holder != node),
            Event::LacksLoad { node, load } if self.0.contains(&(node, load)) => {
                return Err(format!("node {node} has lost its store of load {load}"));
            }
            _ => {}
        }
        Ok(())
    }
}
