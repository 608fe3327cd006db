//! A client for content synchronisation and persistent search.

use std::assert_matches;
use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use bindery_tests::client::{Client, Entry, Search};
use bindery_tests::support::patience;
use bindery_wire::client::{Response, ResponseMessage};
use bindery_wire::control::Control;
use bindery_wire::control::persistent_search::{ChangeType, EntryChange, PersistentSearch};
use bindery_wire::control::sync::{EntryState, SyncDone, SyncInfo, SyncMode, SyncRequest, SyncState};
use bindery_wire::{Limits, oid::control};

#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    /// An entry without a control.
    Plain(String),
    Sync(EntryState, String),
    /// The type of a change, the DN and the previous DN.
    Changed(ChangeType, String, Option<String>),
    /// Deletions by UUID alone.
    Gone(usize),
    /// The refresh has sent only changes.
    DeletePhaseDone,
    /// The refresh has sent all entries.
    PresentPhaseDone,
    Done(u32),
}

pub struct Follower {
    pub client: Client,
    /// The last cookie received.
    pub cookie: Option<Vec<u8>>,
    /// All entries received.
    pub entries: Vec<Entry>,
    unread: BTreeMap<i32, VecDeque<Event>>,
}

impl Follower {
    pub fn new(client: Client) -> Follower {
        Follower { client, cookie: None, entries: Vec::new(), unread: BTreeMap::new() }
    }

    /// Starts a search from the last cookie, and returns its message id.
    pub fn sync(&mut self, search: &Search, mode: SyncMode) -> i32 {
        let mut value = Vec::new();
        SyncRequest { mode, cookie: self.cookie.as_deref(), reload_hint: false }.write(&mut value);
        self.client
            .send_search_with(search, &[Control::new(control::SYNC_REQUEST).with_value(&value).critical()])
            .unwrap()
    }

    pub fn persistent(&mut self, search: &Search, wanted: PersistentSearch) -> i32 {
        let mut value = Vec::new();
        wanted.write(&mut value);
        let control = Control::new(control::PERSISTENT_SEARCH).with_value(&value).critical();
        self.client.send_search_with(search, &[control]).unwrap()
    }

    /// Starts refreshAndPersist and skips the refresh.
    pub fn follow(&mut self, search: &Search) -> i32 {
        let id = self.sync(search, SyncMode::RefreshAndPersist);
        let (_, end) = self.refresh(id);
        assert_matches!(end, Event::DeletePhaseDone | Event::PresentPhaseDone);
        id
    }

    /// Returns the number of entries in a refresh, and the event that ends it.
    pub fn refresh(&mut self, id: i32) -> (usize, Event) {
        std::iter::repeat_with(|| self.next(id))
            .enumerate()
            .find(|(_, event)| !matches!(event, Event::Sync(..)))
            .unwrap()
    }

    /// Returns whether an event for request `id` has arrived and is unread.
    pub fn has_news(&self, id: i32) -> bool {
        self.unread.get(&id).is_some_and(|events| !events.is_empty())
    }

    pub fn next(&mut self, id: i32) -> Event {
        let began = Instant::now();
        while !self.has_news(id) {
            assert!(began.elapsed() < patience(), "request {id} gets no answer");
            let bytes = self.client.receive().unwrap();
            let message = ResponseMessage::decode(&bytes, &Limits::DEFAULT).unwrap();
            let event = self.interpret(&message);
            self.unread.entry(message.id).or_default().extend(event);
        }
        self.unread.get_mut(&id).unwrap().pop_front().unwrap()
    }

    #[track_caller]
    pub fn expect<const N: usize>(&mut self, id: i32, events: [Event; N]) {
        for event in events {
            assert_eq!(self.next(id), event);
        }
    }

    fn interpret(&mut self, message: &ResponseMessage<'_>) -> Option<Event> {
        let value = |oid: &str| message.controls.iter().find(|own| own.oid == oid.as_bytes()).and_then(|own| own.value);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let (event, cookie) = match &message.response {
            Response::SearchEntry(entry) => {
                self.entries.push(entry.into());
                if let Some(value) = value(control::SYNC_STATE) {
                    let state = SyncState::decode(value).unwrap();
                    (Some(Event::Sync(state.state, text(entry.dn))), state.cookie)
                } else if let Some(value) = value(control::ENTRY_CHANGE) {
                    let change = EntryChange::decode(value).unwrap();
                    assert!(change.change_number > Some(0));
                    (Some(Event::Changed(change.change_type, text(entry.dn), change.previous_dn.map(text))), None)
                } else {
                    (Some(Event::Plain(text(entry.dn))), None)
                }
            }
            Response::Intermediate(info) => match SyncInfo::decode(info.value.unwrap()).unwrap() {
                SyncInfo::NewCookie(cookie) => (None, Some(cookie)),
                SyncInfo::RefreshDelete { cookie, refresh_done: true } => (Some(Event::DeletePhaseDone), cookie),
                SyncInfo::RefreshPresent { cookie, refresh_done: true } => (Some(Event::PresentPhaseDone), cookie),
                SyncInfo::SyncIdSet { cookie: cookie @ Some(_), refresh_deletes: true, uuids } => {
                    (Some(Event::Gone(uuids.iter().count())), cookie)
                }
                other => panic!("unexpected {other:?}"),
            },
            other => match (other.result().unwrap().code.0, value(control::SYNC_DONE)) {
                (0, Some(value)) => {
                    let done = SyncDone::decode(value).unwrap();
                    (
                        Some(if done.refresh_deletes { Event::DeletePhaseDone } else { Event::PresentPhaseDone }),
                        done.cookie,
                    )
                }
                (code, _) => (Some(Event::Done(code)), None),
            },
        };
        self.cookie = cookie.map(<[u8]>::to_vec).or(self.cookie.take());
        event
    }
}
