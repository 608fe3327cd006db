//! Searches that follow changes: content synchronisation and persistent search.
//!
//! A follower holds little more than its position in the history, so a slow client queues nothing.
//! The refresh runs on one version, and its cookie names that version.

use std::time::{Duration, Instant};

use bindery_directory::history::{Mark, Position};
use bindery_directory::{Deref, Identity, Newcomers, OpError, ReadView, Scope, SearchItem, SearchOutcome, Update};
use bindery_wire::control::Control;
use bindery_wire::control::persistent_search::PersistentSearch;
use bindery_wire::control::sync::{EntryState, SyncDone, SyncInfo, SyncState};
use bindery_wire::oid::control;
use bindery_wire::tag::ResponseTag;

use super::notify::{self, Cookie};
use super::parents_first::ParentsFirst;
use super::proxied;
use super::query::{Query, Slice, Sliced, write_item};
use super::replica_csn::CsnRange;
use crate::ldap::connection::Connection;
use crate::ldap::controls::Follow;
use crate::ldap::lane;
use crate::ldap::respond::{self, Answer};
use crate::limits;

enum Protocol {
    Sync { cookie: Cookie, persists: bool },
    Persistent(PersistentSearch),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Finds out whether the history explains everything since the cookie. Nothing is sent yet,
    /// because a client cannot switch from the delete phase to the present phase.
    Probe(Mark),
    /// Sends the changes since the cookie: the delete phase.
    Replay,
    /// Sends every entry: the initial content, or the present phase.
    Content,
    Persist,
}

/// The reason why a pass over the history has stopped.
enum Halt {
    CaughtUp,
    Paused,
    Large(u64),
    NeedsRefresh,
    SizeLimit,
}

pub struct Follower {
    query: Query,
    protocol: Protocol,
    stage: Stage,
    /// The version of the refresh. An idle follower must not keep one.
    view: Option<ReadView>,
    /// Set if the client already has entries, which a present phase may rename.
    order: Option<ParentsFirst>,
    position: Position,
    newcomers: Newcomers,
    /// The last log entry that the replay has read to its end.
    replayed: Option<Mark>,
    /// The updates that the probe has found in the log entry at `position`.
    probed: u64,
    /// The log index up to which the client has everything.
    pub caught_up: u64,
    /// It has caught up, and had nothing to send. A persistent search never pauses, because it
    /// would miss an entry that matches only briefly.
    pub may_pause: bool,
    /// Its last slice has left changes unread, so the next one needs a turn.
    lags: bool,
    cookie_sent: Instant,
    /// The identity of a search with proxied authorization.
    acts_as: Option<Identity>,
    /// When the client was last found to have the right to that.
    authorized: Instant,
}

impl Follower {
    pub fn start(
        connection: &Connection,
        mut query: Query,
        view: ReadView,
        follow: &Follow,
    ) -> Result<Box<Follower>, Answer> {
        let history = view.history().ok_or_else(Answer::refresh_required)?;
        if query.base.is_empty() && query.scope == Scope::Base {
            return Err(Answer::unwilling("the root DSE cannot be followed"));
        }
        // A replay reads no base, but must fail where the search would.
        view.require_searchable(&query.base, &connection.identity)?;
        // Aliases and referral objects are followed as the entries that they are.
        (query.aliases, query.manage_dsa_it) = (Deref::default(), true);
        let (protocol, stage) = match follow {
            Follow::Persistent(wanted) => {
                (Protocol::Persistent(*wanted), if wanted.changes_only { Stage::Replay } else { Stage::Content })
            }
            Follow::Sync { cookie, persists } => {
                query.for_replica = true;
                let cookie = Cookie::parse(cookie);
                let stage = match cookie.mark {
                    Some(mark) if view.history_continues(mark)? => Stage::Probe(mark),
                    Some(mark) => {
                        let peer = connection.link.peer.map(tracing::field::display);
                        tracing::info!(
                            peer,
                            index = mark.index,
                            "the history does not reach a sync cookie; sending all entries"
                        );
                        Stage::Content
                    }
                    None => Stage::Content,
                };
                (Protocol::Sync { cookie, persists: *persists }, stage)
            }
        };
        let position = if let Stage::Probe(mark) = stage { mark } else { history.head }.end();
        let has_entries = matches!(follow, Follow::Sync { cookie, .. } if !cookie.is_empty());
        let order = has_entries.then(|| ParentsFirst::new(&view, &query.request(&[]), &connection.identity));
        let view = Some(view);
        Ok(Box::new(Follower {
            query,
            protocol,
            stage,
            view,
            order,
            position,
            newcomers: Newcomers::default(),
            replayed: None,
            probed: 0,
            caught_up: 0,
            may_pause: false,
            lags: false,
            cookie_sent: Instant::now(),
            acts_as: connection.is_proxy().then(|| connection.identity.clone()),
            authorized: Instant::now(),
        }))
    }

    /// Returns its position, if it has more changes to read.
    pub fn lagging_at(&self) -> Option<Position> {
        self.lags.then_some(self.position)
    }

    /// Ends the search with an error.
    pub fn fail(&self, connection: &mut Connection, answer: &Answer) {
        respond::result(&mut connection.output, self.query.message_id, ResponseTag::SearchDone, answer);
        if self.stage != Stage::Persist {
            self.query.account(connection, answer);
        }
    }

    /// Assumes the identity of the search, if the client still may. A permission can be a whole
    /// search, so it is not checked for every change.
    fn assume_identity(&mut self, connection: &mut Connection) -> Result<(), Answer> {
        let Some(other) = &self.acts_as else { return Ok(()) };
        connection.act_as_itself();
        // The identity that a SASL login has chosen is the connection's own.
        if *other != connection.identity && self.authorized.elapsed() >= limits::FOLLOW_TICK {
            proxied::require_right(connection, &connection.latest(), other)?;
            self.authorized = Instant::now();
        }
        connection.act_as(other.clone());
        Ok(())
    }

    fn step(&mut self, connection: &mut Connection) -> Result<Slice, Answer> {
        let (began, view) = (Instant::now(), self.view.clone().unwrap_or_else(|| connection.latest()));
        connection.require_active_now()?;
        let history = view.history().ok_or_else(Answer::refresh_required)?;
        match self.stage {
            Stage::Persist if self.position < history.floor => return Err(Answer::refresh_required()),
            Stage::Persist => {}
            _ if self.view.is_none() => return Err(Answer::unavailable("the refresh stalled; start it again")),
            _ if self.query.is_late(began) => return Err(Answer::time_limit()),
            _ => {}
        }
        let output_before = connection.output.len();
        let halt = match self.stage {
            Stage::Content => self.send_content(connection, &view, began)?,
            _ => self.pass(connection, &view, began)?,
        };
        self.may_pause = matches!((&halt, &self.protocol), (Halt::CaughtUp, Protocol::Sync { .. }))
            && connection.output.len() == output_before;
        self.lags = matches!(halt, Halt::Paused);
        match (halt, self.stage) {
            (Halt::SizeLimit, _) => {
                // The next attempt must get further, even if no update has carried a cookie.
                self.replayed.into_iter().for_each(|mark| self.send_cookie(connection, mark));
                return Err(Answer::size_limit());
            }
            (Halt::Large(bytes), _) => return Ok(Slice::large(bytes)),
            (Halt::NeedsRefresh, Stage::Persist) => return Err(Answer::refresh_required()),
            (Halt::NeedsRefresh, _) => (self.stage, self.position) = (Stage::Content, history.head.end()),
            // The connection's other requests get their turn.
            (Halt::Paused, Stage::Persist) => return Ok(Slice::Waiting),
            (Halt::Paused, _) => {}
            (Halt::CaughtUp, Stage::Probe(mark)) => (self.stage, self.position) = (Stage::Replay, mark.end()),
            (Halt::CaughtUp, Stage::Persist) => {
                self.caught_up = view.applied_index();
                if self.cookie_sent.elapsed() >= limits::FOLLOW_TICK {
                    // A cookie that stays behind would expire.
                    self.send_cookie(connection, history.head);
                }
                return Ok(Slice::Waiting);
            }
            (Halt::CaughtUp, _) => return Ok(self.end_refresh(connection, history.head)),
        }
        Ok(Slice::More)
    }

    fn send_content(&mut self, connection: &mut Connection, view: &ReadView, began: Instant) -> Result<Halt, Answer> {
        let (message_id, mut failure) = (self.query.message_id, None);
        // A client with any cookie may hold copies as new as this version. slapd sends only its id
        // after a transfer that has broken off.
        let after = self.order.is_some().then_some(self.position.mark);
        let csns = self.query.for_replica.then(|| CsnRange::new(after, self.position));
        let mut write = |output: &mut Vec<u8>, item: &SearchItem<'_>| match (item, &csns) {
            (SearchItem::Entry { id, dn, attributes, .. }, Some(csns)) => match view.uuid_of(*id) {
                Ok(entry_uuid) => notify::sync_entry(
                    output,
                    message_id,
                    (dn, attributes),
                    csns,
                    &SyncState { state: EntryState::Add, entry_uuid, cookie: None },
                ),
                Err(error) => failure = Some(error),
            },
            _ => write_item(output, message_id, item),
        };
        let outcome = self.query.run(connection, view, began, None, |output, request, item| match &mut self.order {
            Some(order) => order.send(view, request, item, |item| write(output, item)),
            None => write(output, item),
        })?;
        failure.map_or(Ok(()), Err)?;
        match outcome {
            SearchOutcome::Done => Ok(Halt::CaughtUp),
            SearchOutcome::Paused { .. } | SearchOutcome::Page { .. } => Ok(Halt::Paused),
            SearchOutcome::Large { bytes, .. } => Ok(Halt::Large(bytes)),
            SearchOutcome::SizeLimit => Ok(Halt::SizeLimit),
            SearchOutcome::TimeLimit => Err(Answer::time_limit()),
            SearchOutcome::Referral { uris } => Err(Answer::referral(uris)),
        }
    }

    /// Reads the history for one slice, and sends the updates unless it only probes.
    fn pass(&mut self, connection: &mut Connection, view: &ReadView, began: Instant) -> Result<Halt, OpError> {
        let Follower { query, protocol, stage, position, newcomers, replayed, probed, .. } = self;
        let (full, output, id) = (connection.server.unsent.share(), &mut connection.output, query.message_id);
        let (selection, mut sent, mut read) = (query.selection(), 0, 0);
        let mut has_turn = || connection.server.lane.hold_turn(&mut connection.turn, lane::FOLLOWERS);
        let halt = view.with_feed(&query.request(&selection), &connection.identity, |feed| {
            while let Some(change) = view.next_parsed_change(*position)? {
                let (at, record) = (change.at, &change.record);
                if query.for_replica && *stage != Stage::Replay && feed.needs_refresh(&change)? {
                    return Ok(Halt::NeedsRefresh);
                }
                let update = if let Stage::Probe(_) = stage {
                    // No cookie lies within a log entry, so a replay would never get past one that
                    // exceeds the size limit.
                    if let Some(limit) = query.size_left {
                        *probed += u64::from(!matches!(feed.update(&change)?, Update::None | Update::Postponed));
                        if *probed > limit {
                            return Ok(Halt::NeedsRefresh);
                        }
                    }
                    Update::None
                } else if query.for_replica {
                    newcomers.settle(record.entry_id, feed.update(&change)?)
                } else if matches!(protocol, Protocol::Persistent(wanted) if !notify::may_report(record, wanted)) {
                    Update::None
                } else {
                    feed.update(&change)?
                };
                match (&update, &mut *protocol) {
                    (Update::None, _) => {}
                    (Update::Large(bytes), _) => return Ok(Halt::Large(*bytes)),
                    _ if *stage == Stage::Replay && query.size_left == Some(sent) => return Ok(Halt::SizeLimit),
                    (_, Protocol::Persistent(wanted)) => {
                        notify::entry_change(view, output, id, (record, at.mark), &update, wanted)
                    }
                    (_, Protocol::Sync { cookie, .. }) => {
                        let csns = CsnRange::new(cookie.mark, at);
                        // A cookie covers a whole log entry, so it comes with the last change.
                        // A set of UUIDs repeats the last one, or go-ldap cannot decode it.
                        let repeated = cookie.mark.filter(|_| matches!(update, Update::Left { dn: "" }));
                        let mark = if at == at.mark.end() { Some(at.mark) } else { repeated };
                        let cookie = mark.map(|mark| cookie.advance(mark));
                        let subject = (record, view.binary_uuid(&record.uuid));
                        notify::sync_update(
                            view,
                            output,
                            id,
                            subject,
                            &update,
                            *stage == Stage::Replay,
                            (cookie.as_deref(), &csns),
                        );
                        sent += 1;
                    }
                }
                *position = at;
                if at == at.mark.end() {
                    (*replayed, *probed) = ((*stage == Stage::Replay).then_some(at.mark), 0);
                }
                read += 1;
                if output.len() >= full
                    || began.elapsed() >= limits::SEARCH_SLICE
                    || read == limits::FOLLOW_CHANGES_FREE && !has_turn()
                {
                    return Ok(Halt::Paused);
                }
            }
            *newcomers = Newcomers::default();
            Ok(Halt::CaughtUp)
        });
        drop(selection);
        query.count(sent);
        halt
    }

    /// Moves the cookie past changes that the client was not told about.
    fn send_cookie(&mut self, connection: &mut Connection, head: Mark) {
        if let Protocol::Sync { cookie, .. } = &mut self.protocol
            && cookie.mark != Some(head)
        {
            notify::sync_info(
                &mut connection.output,
                self.query.message_id,
                &SyncInfo::NewCookie(&cookie.advance(head)),
            );
            self.cookie_sent = Instant::now();
        }
    }

    fn end_refresh(&mut self, connection: &mut Connection, head: Mark) -> Slice {
        let (id, refresh_deletes) = (self.query.message_id, self.stage == Stage::Replay);
        (self.stage, self.view) = (Stage::Persist, None);
        // The persist stage has no end, so the access log and the metrics count the search now.
        self.query.account(connection, &Answer::success());
        let Protocol::Sync { cookie, persists } = &mut self.protocol else { return Slice::Waiting };
        let text = cookie.advance(head);
        let cookie = Some(&text[..]);
        if *persists {
            let info = match refresh_deletes {
                true => SyncInfo::RefreshDelete { cookie, refresh_done: true },
                false => SyncInfo::RefreshPresent { cookie, refresh_done: true },
            };
            notify::sync_info(&mut connection.output, id, &info);
            return Slice::Waiting;
        }
        let mut value = Vec::new();
        SyncDone { cookie, refresh_deletes }.write(&mut value);
        let done = Control::new(control::SYNC_DONE).with_value(&value);
        respond::result_with(&mut connection.output, id, ResponseTag::SearchDone, &Answer::success(), &[done]);
        Slice::Done
    }
}

impl Sliced for Follower {
    const WAIT_WITH_VIEW: Duration = limits::REFRESH_STALL;

    fn release_view(&mut self) {
        self.view = None;
    }

    fn query(&mut self) -> &mut Query {
        &mut self.query
    }

    fn slice(&mut self, connection: &mut Connection) -> Slice {
        let slice = self.assume_identity(connection).and_then(|()| self.step(connection)).unwrap_or_else(|answer| {
            self.fail(connection, &answer);
            Slice::Done
        });
        connection.act_as_itself();
        slice
    }
}
