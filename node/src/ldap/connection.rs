//! The state of one LDAP connection: its identity, its view of the directory and its pending
//! output.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bindery_directory::{BindBuffers, Identity, LOCKS_LEVEL, Mechanism, Peer, PlanMemo, ReadLevel, ReadView, Vacated};
use bindery_model::schema::Schema;

use super::controls::RequestControls;
use super::lane::Turn;
use super::link::Link;
use super::long_search::LongSearch;
use super::respond::Answer;
use super::scram::Exchange;
use super::server::Server;
use super::transaction::Transaction;
use crate::host::repeats::Repeats;
use crate::limits;
use crate::observe::activity::operations::Operation;
use crate::observe::activity::{self, OpenConnection, SearchCost};
use crate::password::{LastLogin, Passwords};
use crate::replica::read::Read;
use crate::replica::write::WriteError;

/// The state of a connection, apart from its socket and input buffer.
pub struct Connection {
    pub(super) server: Arc<Server>,
    /// How the client is connected.
    pub(super) link: Link,
    /// The identity whose rights apply. It is the one that the client has bound as, except during
    /// a request with proxied authorization.
    pub(super) identity: Identity,
    /// During such a request, the identity that the client has bound as.
    proxy: Option<Box<Identity>>,
    /// The identity that has authenticated, if its SASL bind has asked for another one.
    login: Option<Box<Identity>>,
    /// The mechanism of the last bind, which is part of the names that `authz.regexp` maps.
    pub(super) mechanism: Option<Mechanism>,
    pub(super) scram: Option<Box<ScramLogin>>,
    pub(super) transaction: Option<Box<Transaction>>,
    /// The name that the client has renamed or deleted last.
    pub(super) vacated: Option<Box<Vacated>>,
    /// The message ids of the searches that a Cancel has ended, until that is answered too.
    pub(super) canceled: Vec<i32>,
    /// The end user's session, if the current request describes one.
    pub(super) session: String,
    /// Held during a search with a very long filter.
    pub(super) long_search: Option<Box<LongSearch>>,
    /// The client must change its password before it may do anything else.
    pub(super) must_change: bool,
    pub(super) last_login: LastLogin,
    /// What the next bind can reuse, while the connection is active.
    pub(super) last_bind: BindBuffers,
    /// The account and the log index at which its access was last found to have no end.
    unrestricted: Option<(u64, u64)>,
    /// Encoded responses that have not been sent yet.
    pub(super) output: Vec<u8>,
    /// The cookie of the last page sent, and what the next page can reuse.
    pub(super) paged_memo: Option<(Vec<u8>, PlanMemo)>,
    /// Held only while a slice of a search runs.
    pub(super) turn: Option<Turn>,
    /// The log index of this connection's last acknowledged write. Later reads must include it.
    own_write: u64,
    barrier: Option<Barrier>,
    /// When the current request was received, or the previous one was answered.
    pub(super) began: Instant,
    open: OpenConnection,
}

/// A read barrier that has been passed. It serves all requests that arrived before it began.
struct Barrier {
    level: ReadLevel,
    confirmed: bool,
    /// Once this is released, any later version will do.
    view: Option<ReadView>,
}

/// A SCRAM login that waits for the client's proof.
pub(super) struct ScramLogin {
    pub(super) exchange: Exchange,
    pub(super) dn: String,
    pub(super) authz_id: String,
    /// The stored password that the exchange verifies. `None` if the login can only fail.
    pub(super) stored: Option<Vec<u8>>,
}

impl Connection {
    /// Creates an anonymous connection.
    pub fn new(server: Arc<Server>, link: Link) -> Connection {
        Connection {
            identity: Identity::Anonymous,
            proxy: None,
            login: None,
            mechanism: None,
            scram: None,
            transaction: None,
            vacated: None,
            canceled: Vec::new(),
            session: String::new(),
            long_search: None,
            must_change: false,
            last_login: LastLogin::Never,
            last_bind: BindBuffers::default(),
            unrestricted: None,
            output: Vec::new(),
            paged_memo: None,
            turn: None,
            own_write: 0,
            barrier: None,
            began: Instant::now(),
            open: server.activity.connected(),
            link,
            server,
        }
    }

    /// Starts timing the next request.
    pub fn begin(&mut self) {
        self.began = Instant::now();
    }

    /// Drops what held only for the current request.
    pub fn end_request(&mut self) {
        self.act_as_itself();
        self.session.clear();
        self.long_search = None;
        self.expire_transaction();
    }

    /// Releases the memory of a transaction that is too old.
    pub(super) fn expire_transaction(&mut self) {
        if let Some(transaction) = &mut self.transaction {
            transaction.expire();
        }
    }

    /// Discards the client's identity, as every bind does even if it fails (RFC 4513 4).
    pub(super) fn forget_identity(&mut self) {
        if let Identity::User { dn, .. } = std::mem::replace(&mut self.identity, Identity::Anonymous) {
            self.last_bind.dn = dn;
        }
        (self.must_change, self.transaction, self.login) = (false, None, None);
    }

    /// Gives the client that has just authenticated the rights of `other` until its next bind.
    pub(super) fn bind_as(&mut self, other: Identity) {
        self.login = Some(Box::new(std::mem::replace(&mut self.identity, other)));
    }

    /// Gives the client the rights of `other` until the request ends.
    pub(super) fn act_as(&mut self, other: Identity) {
        self.act_as_itself();
        self.proxy = Some(Box::new(std::mem::replace(&mut self.identity, other)));
    }

    pub(super) fn act_as_itself(&mut self) {
        if let Some(own) = self.proxy.take() {
            self.identity = *own;
        }
    }

    pub(super) fn is_proxy(&self) -> bool {
        self.authenticated().is_some()
    }

    /// Returns the identity that has authenticated, if the client acts as another one.
    fn authenticated(&self) -> Option<&Identity> {
        self.login.as_deref().or(self.proxy.as_deref())
    }

    /// Returns the identity that the client has bound as, whoever it acts as.
    pub(super) fn bound_as(&self) -> &Identity {
        self.proxy.as_deref().unwrap_or(&self.identity)
    }

    /// Returns the number that tells this connection from all others of the node.
    pub(super) fn number(&self) -> u64 {
        self.open.number
    }

    /// Describes the connection if the access rules of `view` or the history need to know it.
    pub(super) fn peer(&self, view: &ReadView) -> Option<Peer> {
        (self.is_proxy() || view.rules_need_peer())
            .then(|| self.link.describe(self.authenticated().map(|own| view.dn_of_identity(own))))
    }

    /// Returns `view` as this client sees it. Every view that checks rights must come from here.
    pub(super) fn own_view(&self, view: ReadView) -> ReadView {
        match self.peer(&view) {
            Some(peer) => view.for_peer(peer),
            None => view,
        }
    }

    /// Returns the node's latest view, without a barrier.
    pub(super) fn latest(&self) -> ReadView {
        self.own_view(self.server.reads.latest())
    }

    /// Records an answered request and returns its duration. Calls `what` to describe the request
    /// only if the access log needs it.
    pub(super) fn answered(
        &mut self,
        operation: Operation,
        answer: &Answer,
        cost: Option<SearchCost>,
        what: impl FnOnce(&Schema) -> String,
    ) -> Duration {
        let now = Instant::now();
        let took = now - self.began;
        self.began = now;
        let activity = &self.server.activity;
        activity.operations.answered(operation, answer.code(), took);
        if activity.logs(operation) {
            let view = self.server.reads.latest();
            let is_external = operation == Operation::Bind && self.mechanism == Some(Mechanism::External);
            let line = activity::Line {
                connection: self.open.number,
                peer: self.link.peer,
                who: &self.identity,
                proxy: self.authenticated(),
                external: is_external.then(|| self.link.external_name()).flatten().map(|name| view.normal_name(&name)),
                session: &self.session,
                operation,
                what: what(view.schema()),
                result: answer.code(),
                took,
                cost,
            };
            line.write();
        }
        took
    }

    /// Returns the password pool, set to queue under this client's address.
    pub(super) fn passwords(&self) -> Passwords {
        self.server.passwords.of(self.link.peer.map(|peer| peer.ip()))
    }

    /// Returns what the connections of one client have in common: the address and the account.
    pub(super) fn client(&self) -> (Option<std::net::IpAddr>, Option<u64>) {
        let account = match *self.bound_as() {
            Identity::Anonymous | Identity::External { .. } => None,
            Identity::Admin => Some(0),
            Identity::User { id, .. } => Some(id),
        };
        (self.link.peer.map(|peer| peer.ip()), account)
    }

    /// Logs why the node closes this connection.
    pub(super) fn log_closing(&self, why: impl std::fmt::Display) {
        static CLOSED: Repeats = Repeats::none();
        if let Some(times) = CLOSED.due() {
            let peer = self.link.peer.map(tracing::field::display);
            tracing::info!(connection = self.open.number, peer, times, "closing an LDAP connection: {why}");
        }
    }

    pub fn is_anonymous(&self) -> bool {
        // Any local user can bind as a process, and must not get a larger share that way.
        matches!(self.bound_as(), Identity::Anonymous | Identity::External { is_user: false, .. })
    }

    /// Returns the message size limit for the current identity.
    pub fn message_bytes_max(&self) -> usize {
        if *self.bound_as() == Identity::Anonymous {
            limits::MESSAGE_BYTES_ANONYMOUS
        } else {
            limits::MESSAGE_BYTES_BOUND
        }
    }

    /// Returns the idle timeout for the current identity.
    pub fn idle_limit(&self) -> Duration {
        match &self.transaction {
            Some(transaction) if transaction.is_open() => limits::TRANSACTION_AGE,
            _ if self.is_anonymous() => limits::IDLE_ANONYMOUS,
            _ => limits::IDLE_BOUND,
        }
    }

    /// Drops the cached view. Requests that arrive later need a read barrier of their own.
    pub fn forget_view(&mut self) {
        self.barrier = None;
    }

    /// Drops the cached view, but keeps its barrier. Call this before a long wait: while a view
    /// lives, the store cannot reuse the pages that later writes replace.
    pub(super) fn release_view(&mut self) {
        if let Some(barrier) = &mut self.barrier {
            barrier.view = None;
        }
    }

    /// Awaits I/O with the client. Returns `None` on timeout or eviction. A bound connection can
    /// be evicted only if it `is_idle`, that is, waiting for input. An anonymous one can be
    /// evicted during any wait.
    pub(super) async fn wait_for_client<T>(
        &self,
        is_idle: bool,
        timeout: Duration,
        client: impl Future<Output = T>,
    ) -> Option<T> {
        match is_idle || self.is_anonymous() {
            true => self.server.idle.wait(!self.is_anonymous(), timeout, client).await,
            false => tokio::time::timeout(timeout, client).await.ok(),
        }
    }

    /// Returns a view that is recent enough for the current request.
    pub(super) async fn view(&mut self, controls: &RequestControls) -> Result<ReadView, Answer> {
        let level = if controls.dont_use_copy { ReadLevel::Strict } else { self.server.reads.level() };
        if let Some(barrier) = &self.barrier
            && (barrier.level == level || barrier.level == ReadLevel::Strict)
        {
            return match &barrier.view {
                Some(view) => Ok(self.own_view(view.clone())),
                None => {
                    self.adopt(barrier.level, Read { view: self.server.reads.latest(), confirmed: barrier.confirmed })
                }
            };
        }
        let read = self.server.reads.read(level, self.own_write).await?;
        self.adopt(level, read)
    }

    /// Returns a view with every acknowledged write, so that the current write may be refused on
    /// it. Later calls of [`Connection::view`] for this request return it too.
    pub(super) async fn catch_up(&mut self) -> Result<ReadView, Answer> {
        let read = self.server.reads.before_write().await.map_err(WriteError::from)?;
        self.adopt(ReadLevel::Strict, read)
    }

    fn adopt(&mut self, level: ReadLevel, read: Read) -> Result<ReadView, Answer> {
        if !read.view.settings().is_bootstrapped() {
            return Err(Answer::unavailable(
                "this node does not hold the directory yet; \"bindery status\" says what it waits for",
            ));
        }
        let view = read.view.clone();
        self.require_active(&view)?;
        self.barrier = Some(Barrier { level, confirmed: read.confirmed, view: Some(read.view) });
        Ok(self.own_view(view))
    }

    /// Fails if the client's account has been deleted or deliberately locked since the bind. It
    /// normally reads the account only once per version.
    pub(super) fn require_active(&mut self, view: &ReadView) -> Result<(), Answer> {
        for identity in self.login.as_deref().into_iter().chain(self.proxy.as_deref()).chain([&self.identity]) {
            let Identity::User { id, .. } = *identity else { continue };
            let version = Some((id, view.applied_index()));
            if self.unrestricted != version && !view.require_active(identity, || self.server.accounts.now_us())? {
                self.unrestricted = version;
            }
        }
        Ok(())
    }

    /// Returns whether the client's rights may depend on an account that can be locked.
    fn has_account(&self) -> bool {
        self.is_proxy() || matches!(self.identity, Identity::User { .. })
    }

    /// Returns whether the client has an account that must not gain from this node's lag. With
    /// local reads, even a login may miss a lock.
    pub(super) fn has_confirmed_account(&self) -> bool {
        self.has_account() && self.server.reads.level() != ReadLevel::Local
    }

    /// Returns whether a write must wait for the barrier to learn the state of the account.
    pub(super) fn must_confirm_account(&mut self) -> bool {
        if !self.has_confirmed_account() {
            return false;
        }
        // Apply knows only the account that a proxy acts as. And a lock may have been lifted.
        let view = self.server.reads.latest();
        view.feature_level() < LOCKS_LEVEL || self.is_proxy() || self.require_active(&view).is_err()
    }

    /// Works like [`Self::require_active`] on the latest version of this node.
    pub(super) fn require_active_now(&mut self) -> Result<(), Answer> {
        if !self.has_account() {
            return Ok(());
        }
        self.require_active(&self.server.reads.latest())
    }

    /// Records an acknowledged write, so that later requests on this connection see it.
    pub(super) fn wrote(&mut self, index: u64) {
        self.own_write = self.own_write.max(index);
        self.barrier = None;
    }

    /// Returns whether the client still has to change its password. Assumes so if the account
    /// cannot be read.
    pub(super) fn password_is_reset(&self) -> bool {
        let Identity::User { id, .. } = &self.identity else { return false };
        let view = self.server.reads.latest();
        // Deleting the password clears the reset too, but chooses no new one.
        view.stored_values(*id, "userPassword").map_or(true, |values| values.is_empty())
            || view.account(*id).map_or(true, |account| account.is_some_and(|own| own.policy.must_change(&own.state)))
    }

    /// Returns whether the last view may be stale and the client has asked to be told.
    pub(super) fn copy_used(&self, controls: &RequestControls) -> bool {
        controls.copy_used && self.barrier.as_ref().is_some_and(|barrier| !barrier.confirmed)
    }
}
