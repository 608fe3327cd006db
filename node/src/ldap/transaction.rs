//! The updates that a connection has collected for a transaction (RFC 5805).
//!
//! Nothing is locked or replicated before the end, so an open transaction delays nobody.

use std::time::Instant;

use bindery_directory::command::{Add, COMMAND_BYTES_MAX, Command, ENTRIES_MAX, Operation};
use bindery_directory::{Identity, Vacated};
use bindery_model::dn::Dn;
use bindery_model::schema::Schema;
use prost::Message;

use super::held::Share;
use super::respond::Answer;
use crate::limits;

/// A decoded command takes about twice its encoded size, and this much more.
const UPDATE_BYTES: usize = 1 << 10;

pub struct Transaction {
    pub identifier: Vec<u8>,
    began: Instant,
    /// After a failure, the transaction can only be refused.
    state: Result<Updates, Failure>,
}

pub struct Updates {
    /// With their message ids.
    pub commands: Vec<(i32, Command)>,
    /// The other identities that the client has acted as, each with its first message id.
    pub proxied: Vec<(i32, Identity)>,
    bytes: usize,
    share: Share,
}

/// A refusal, and the message id of the update that has caused it.
pub type Failure = (Option<i32>, Answer);

/// The origin of an entry, as the earlier updates have left it.
pub enum Earlier {
    /// It had this DN before the transaction, if it exists at all.
    Stored(String),
    Added(Add),
}

impl Transaction {
    pub fn new(identifier: Vec<u8>, share: Share) -> Transaction {
        Transaction {
            identifier,
            began: Instant::now(),
            state: Ok(Updates { commands: Vec::new(), proxied: Vec::new(), bytes: 0, share }),
        }
    }

    /// Returns whether the transaction holds memory.
    pub fn is_open(&self) -> bool {
        self.state.is_ok()
    }

    /// Gives the transaction up if it is too old.
    pub fn expire(&mut self) {
        if self.began.elapsed() > limits::TRANSACTION_AGE {
            let minutes = limits::TRANSACTION_AGE.as_secs() / 60;
            self.fail(None, &Answer::admin_limit(format!("a transaction must end within {minutes} minutes")));
        }
    }

    /// Makes the commit fail. A client that overlooks a refused update must not commit the others.
    pub fn fail(&mut self, message_id: Option<i32>, answer: &Answer) {
        if self.is_open() {
            self.state = Err((message_id, answer.clone()));
        }
    }

    pub fn push(&mut self, message_id: i32, command: Command, acts_as: Option<Identity>) -> Result<(), Answer> {
        let Ok(Updates { commands, proxied, bytes, share }) = &mut self.state else {
            return Err(Answer::unwilling("the transaction has failed: end it"));
        };
        *bytes += command.encoded_len();
        let acts_as = acts_as.filter(|new| proxied.iter().all(|(_, known)| known != new));
        let memory =
            2 * command.encoded_len() + UPDATE_BYTES + acts_as.as_ref().and_then(Identity::dn).map_or(0, str::len);
        if commands.len() == ENTRIES_MAX || *bytes > COMMAND_BYTES_MAX {
            let mib = COMMAND_BYTES_MAX >> 20;
            return Err(Answer::admin_limit(format!(
                "a transaction has at most {ENTRIES_MAX} updates and {mib} MiB: split it up"
            )));
        }
        if !share.fits(memory) {
            return Err(Answer::admin_limit(
                "the transaction is too large for this node: split it up, or raise its \"memory\"",
            ));
        }
        if !share.grow(memory) {
            return Err(Answer::busy("other transactions have taken the memory; try again"));
        }
        commands.push((message_id, command));
        proxied.extend(acts_as.map(|other| (message_id, other)));
        Ok(())
    }

    /// The memory stays reserved until the result is dropped.
    pub fn end(self) -> Result<Updates, Failure> {
        self.state
    }

    /// Returns the name that the updates so far have renamed or deleted last.
    pub fn vacated(&self) -> Option<Vacated> {
        self.state.as_ref().ok()?.commands.iter().rev().find_map(|(_, command)| Vacated::by(command))
    }

    /// Follows the entry `dn` back through the updates so far.
    pub fn earlier(&self, dn: &str, schema: &Schema) -> Earlier {
        let Ok(mut name) = Dn::parse(dn) else { return Earlier::Stored(dn.to_owned()) };
        let norm = |dn: &Dn| dn.normalize(schema).ok();
        for (_, command) in self.state.iter().flat_map(|updates| &updates.commands).rev() {
            match &command.operation {
                Some(Operation::Add(add)) if Dn::parse(&add.dn).is_ok_and(|own| norm(&own) == norm(&name)) => {
                    return Earlier::Added(add.clone());
                }
                Some(Operation::ModifyDn(rename)) => {
                    let before = || {
                        let (old, new) = (Dn::parse(&rename.dn).ok()?, rename.new_dn()?);
                        let below =
                            norm(&name)?.is_under(&norm(&new)?).then(|| name.rdns().len() - new.rdns().len())?;
                        Dn::new([&name.rdns()[..below], old.rdns()].concat()).ok()
                    };
                    name = before().unwrap_or(name);
                }
                _ => {}
            }
        }
        Earlier::Stored(name.to_string())
    }
}
