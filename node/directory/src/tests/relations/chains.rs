//! Tests that a command which follows another takes effect only after it.

use super::*;
use crate::change::op::session_open;
use crate::command::{self, CHAINS_LEVEL, Once};
use OpErrorKind::{Deferred, NoSuchObject};

struct Sender {
    node: Node,
    session: u64,
}

impl Sender {
    fn at_level(level: u32, mut node: Node) -> Sender {
        node.raise_to(level);
        Sender { session: node.run(session_open::prepare("node1", [1; 16])).unwrap().session, node }
    }

    /// Chains begin at multiples of ten.
    fn delete(&mut self, sequence: u64, dn: &str) -> Result<Done, OpErrorKind> {
        let once = Once { session: self.session, sequence, answered: 0, follows: !sequence.is_multiple_of(10) };
        let delete = Operation::Delete(command::Delete { dn: dn.into(), subtree: false });
        self.node.run(Command { once: Some(once), ..Command::new(&ADMIN, delete) }).map_err(|error| error.kind)
    }
}

#[test]
fn a_chain_continues_after_a_success_or_a_refusal() {
    let mut sender = Sender::at_level(CHAINS_LEVEL, two_people());
    sender.delete(10, ANN).unwrap();
    assert_eq!(sender.delete(11, ANN), Err(NoSuchObject));
    sender.delete(12, BOB).unwrap();
}

#[test]
fn a_command_that_overtakes_its_predecessor_ends_the_chain_for_good() {
    let mut sender = Sender::at_level(CHAINS_LEVEL, two_people());
    assert_eq!(sender.delete(11, BOB), Err(Deferred));
    sender.delete(10, ANN).unwrap();
    assert_eq!([sender.delete(11, BOB), sender.delete(12, BOB)], [Err(Deferred), Err(Deferred)]);
    sender.delete(20, BOB).unwrap();
}

#[test]
fn a_chain_ends_at_an_unfinished_update_of_references() {
    // The indexes for references have not been built yet.
    let mut node = Node::new();
    node.add_person(ANN).unwrap();
    node.add_person(BOB).unwrap();
    let mut sender = Sender::at_level(CHAINS_LEVEL, node);
    assert_ne!(sender.delete(10, ANN).unwrap().repair, 0);
    assert_eq!(sender.delete(11, BOB), Err(Deferred));
    sender.delete(20, BOB).unwrap();
}

#[test]
fn lower_levels_ignore_the_flag_as_older_releases_do() {
    assert!(Sender::at_level(CHAINS_LEVEL - 1, two_people()).delete(11, BOB).is_ok());
}
