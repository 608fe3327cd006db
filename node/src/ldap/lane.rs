//! Throttles long searches in favour of short requests.
//!
//! A search with more than a few dozen candidates needs a [`Turn`] for each slice. There is one
//! turn per core, so the other threads stay free for short requests. Each client has only as many
//! places in the queue for turns, so its thousand searches delay others no more than a few do.
//!
//! A login rarely depends on a long search. While other requests arrive, a long search therefore
//! pauses after each slice for a multiple of the slice's duration. The pauses are serialised, so
//! more searches do not get more CPU time. On an otherwise idle node, they run without pausing,
//! also if each connection sends one long search after another.

use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits;

/// Clients are hashed into this many groups. Few run costly searches at once, so they rarely meet.
const CLIENT_GROUPS: usize = 1024;

/// All followers that lag count as this one client, because one large change wakes them all.
pub(super) const FOLLOWERS: &str = "followers";

/// The right to run one slice.
pub(super) struct Turn {
    _place: OwnedSemaphorePermit,
    _core: OwnedSemaphorePermit,
}

/// The queue in which all long searches take turns.
pub(super) struct Lane {
    /// A slice makes this odd, and the next request makes it even again. Other requests only read
    /// it, so the cores do not contend for it.
    mark: AtomicU64,
    /// Held while one long search pauses.
    pausing: Semaphore,
    cores: Arc<Semaphore>,
    /// The places of each group of clients in the queues for `cores` and `pausing`.
    places: Vec<Arc<Semaphore>>,
    hasher: RandomState,
}

impl Lane {
    pub(super) fn new(cores: usize) -> Lane {
        let permits = || Arc::new(Semaphore::new(cores));
        let places = std::iter::repeat_with(permits).take(CLIENT_GROUPS).collect();
        Lane {
            mark: AtomicU64::new(0),
            pausing: Semaphore::new(1),
            cores: permits(),
            places,
            hasher: RandomState::new(),
        }
    }

    fn places(&self, client: impl Hash) -> Arc<Semaphore> {
        self.places[self.hasher.hash_one(client) as usize % CLIENT_GROUPS].clone()
    }

    /// Takes a turn if nobody has to wait for it.
    fn try_turn(&self, client: impl Hash) -> Option<Turn> {
        let _place = self.places(client).try_acquire_owned().ok()?;
        Some(Turn { _place, _core: self.cores.clone().try_acquire_owned().ok()? })
    }

    /// Returns whether `held` has a turn. Takes one for it if nobody has to wait.
    pub(super) fn hold_turn(&self, held: &mut Option<Turn>, client: impl Hash) -> bool {
        *held = held.take().or_else(|| self.try_turn(client));
        held.is_some()
    }

    /// Tells the running slices that a request has started.
    pub(super) fn note_request(&self) {
        let _ = self.mark.try_update(Ordering::Relaxed, Ordering::Relaxed, |mark| (mark % 2 == 1).then(|| mark + 1));
    }

    /// Begins to watch for requests, and returns the mark for [`Lane::pause`].
    pub(super) fn watch(&self) -> u64 {
        self.mark.fetch_or(1, Ordering::Relaxed) | 1
    }

    /// Returns how long a long search must pause. `ran` is the duration of its last slice, and
    /// `mark` is from before that slice.
    pub(super) fn pause(&self, ran: Duration, mark: u64) -> Duration {
        let was_alone = self.mark.load(Ordering::Relaxed) == mark;
        if was_alone { Duration::ZERO } else { ran.min(limits::SEARCH_SLICE) * limits::LONG_SEARCH_PAUSES }
    }

    /// Pauses, and then waits for a turn.
    pub(super) async fn turn(&self, client: impl Hash, pause: Duration) -> Turn {
        const OPEN: &str = "the semaphores are never closed";
        let _place = self.places(client).acquire_owned().await.expect(OPEN);
        if !pause.is_zero() {
            let _pausing = self.pausing.acquire().await.expect(OPEN);
            tokio::time::sleep(pause).await;
        }
        Turn { _place, _core: self.cores.clone().acquire_owned().await.expect(OPEN) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Instant;

    const SLICES: u32 = 10;

    /// Times concurrent searches of ten slices each, with or without other requests in between.
    async fn elapsed(searches: u32, others: bool) -> Duration {
        let lane = Lane::new(2);
        let started = Instant::now();
        let one = || async {
            for _ in 0..SLICES {
                let mark = lane.watch();
                if others {
                    lane.note_request();
                }
                lane.turn("client", lane.pause(limits::SEARCH_SLICE, mark)).await;
            }
        };
        futures_util::future::join_all((0..searches).map(|_| one())).await;
        started.elapsed()
    }

    #[test]
    fn a_crowd_of_one_client_does_not_hold_up_another() {
        use futures_util::FutureExt;
        let lane = Lane::new(1);
        let other = (1..).find(|other| !Arc::ptr_eq(&lane.places(other), &lane.places(0))).unwrap();
        let running = lane.try_turn(0).unwrap();
        let mut waiting = [0, 0, 0, other].map(|client| Box::pin(lane.turn(client, Duration::ZERO)));
        assert!(waiting.iter_mut().all(|turn| turn.now_or_never().is_none()));
        drop(running);
        let turns = waiting.each_mut().map(|turn| turn.now_or_never());
        assert_eq!(turns.map(|turn| turn.is_some()), [false, false, false, true]);
    }

    #[test]
    fn overlapping_slices_pause_for_the_requests_of_their_own_time() {
        let lane = Lane::new(2);
        let pauses = |mark| !lane.pause(limits::SEARCH_SLICE, mark).is_zero();
        lane.note_request();
        let (first, second) = (lane.watch(), lane.watch());
        assert_eq!([first, second].map(pauses), [false, false]);
        lane.note_request();
        lane.note_request();
        let third = lane.watch();
        assert_eq!([first, second, third].map(pauses), [true, true, false]);
        lane.note_request();
        assert!(pauses(third));
    }

    #[tokio::test]
    async fn long_searches_pause_for_others_and_share_their_turns() {
        let pause = limits::SEARCH_SLICE * limits::LONG_SEARCH_PAUSES;
        assert!(elapsed(1, false).await < SLICES * pause);
        assert!(elapsed(1, true).await >= SLICES * pause);
        assert!(elapsed(4, true).await >= 4 * SLICES * pause);
    }
}
