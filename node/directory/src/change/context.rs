//! The requester, position, time and random bytes of the command being applied.

use crate::access::Identity;
use crate::error::OpError;
use crate::history::Mark;
use crate::settings::Settings;
use crate::tree::position::LogPosition;
use bindery_model::modify::Leniency;

/// How far a command's time may be ahead of the previous command's. The leader keeps an idle
/// cluster within half of this, so a longer jump means an outage or a clock that is or was wrong.
pub const CLOCK_JUMP_MAX_US: u64 = 3600 * 1_000_000;

/// The parts of a command that are common to all operations.
pub(crate) struct Context {
    pub(crate) identity: Identity,
    pub(crate) position: LogPosition,
    /// Never earlier than the time of a previous command.
    pub(crate) time_us: u64,
    pub(crate) random: [u8; 16],
    /// The client's address and the node that it asked, where known.
    pub(crate) client: String,
    pub(crate) node: String,
    /// See [`crate::command::Command::session`].
    pub(crate) session: String,
    /// The position of the update in its transaction. It keeps UUIDs and CSNs distinct.
    pub(crate) ordinal: usize,
    pub(crate) leniency: Leniency,
}

impl Context {
    /// Creates the context of a command without a client.
    pub(crate) fn new(identity: Identity, position: LogPosition, time_us: u64, random: [u8; 16]) -> Context {
        let (client, node, session, leniency) = Default::default();
        Context { identity, position, time_us, random, client, node, session, ordinal: 0, leniency }
    }

    pub(crate) fn mark(&self) -> Mark {
        Mark { index: self.position.index, time_us: self.time_us }
    }

    /// Returns the DN for `creatorsName` and `modifiersName`.
    pub(crate) fn requester_dn(&self, settings: &Settings) -> String {
        match &self.identity {
            Identity::Anonymous => String::new(),
            Identity::Admin => settings.admin_text().to_owned(),
            Identity::User { dn, .. } | Identity::External { dn, .. } => dn.clone(),
        }
    }

    /// Refuses every requester but the administrator. `what` names the action in the refusal.
    pub(crate) fn require_admin(&self, what: &str) -> Result<(), OpError> {
        self.identity.require_admin(what)
    }
}
