//! Rations the memory that requests keep while they wait for their client: the updates of open
//! transactions, and the keys of sorted searches.

use std::collections::VecDeque;
use std::sync::Arc;

use bindery_directory::Sorter;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits;

/// A sorted search between two pages, with the number of its connection and its cookie.
type Parked = (u64, Vec<u8>, Box<Sorter>);

pub struct Held {
    free: Arc<Semaphore>,
    bytes_max: usize,
    /// Oldest first. They give way to all other needs, since a cookie alone can resume a search.
    parked: Mutex<VecDeque<Parked>>,
}

/// A growing part of the budget, which is returned when this is dropped.
pub struct Share {
    held: Arc<Held>,
    permit: Option<OwnedSemaphorePermit>,
}

impl Held {
    pub fn new(bytes: u64) -> Arc<Held> {
        let bytes_max = bytes.min(u32::MAX.into()) as usize;
        Arc::new(Held { free: Arc::new(Semaphore::new(bytes_max)), bytes_max, parked: Mutex::default() })
    }

    /// Returns an empty share.
    pub fn share(self: &Arc<Held>) -> Share {
        Share { held: self.clone(), permit: None }
    }

    pub fn park(&self, connection: u64, cookie: Vec<u8>, sorter: Box<Sorter>) {
        let mut parked = self.parked.lock();
        parked.retain(|(own, ..)| *own != connection);
        if parked.len() == limits::PARKED_SORTERS {
            parked.pop_front();
        }
        parked.push_back((connection, cookie, sorter));
    }

    pub fn unpark(&self, connection: u64, cookie: &[u8]) -> Option<Box<Sorter>> {
        let mut parked = self.parked.lock();
        let at = parked.iter().position(|(number, own, _)| *number == connection && own == cookie)?;
        parked.remove(at).map(|(.., sorter)| sorter)
    }
}

impl Share {
    /// Returns whether the share could grow by `bytes` on an idle node. A quarter of the budget is
    /// always left for others.
    pub fn fits(&self, bytes: usize) -> bool {
        self.permit.as_ref().map_or(0, OwnedSemaphorePermit::num_permits) + bytes <= self.held.bytes_max / 4 * 3
    }

    /// Takes `bytes` more, if they are free.
    pub fn grow(&mut self, bytes: usize) -> bool {
        while self.fits(bytes) {
            if let Ok(more) = self.held.free.clone().try_acquire_many_owned(bytes as u32) {
                match &mut self.permit {
                    Some(permit) => permit.merge(more),
                    None => self.permit = Some(more),
                }
                return true;
            }
            if self.held.parked.lock().pop_front().is_none() {
                break;
            }
        }
        false
    }

    /// Takes `bytes` more for a sorter. Unless it needs them, a third of the budget must stay
    /// free or parked, so that a few large sorts cannot make all others fail.
    pub fn grow_for_keys(&mut self, bytes: usize, is_needed: bool) -> bool {
        let Held { free, bytes_max, parked } = &*self.held;
        let parked_bytes: usize = parked.lock().iter().map(|(.., sorter)| sorter.reserved_bytes()).sum();
        (is_needed || free.available_permits() + parked_bytes >= bytes + bytes_max / 3) && self.grow(bytes)
    }
}

#[cfg(test)]
mod tests {
    use bindery_directory::SortKey;
    use bindery_model::schema::Schema;

    use super::*;

    #[test]
    fn a_share_leaves_room_and_displaces_parked_sorters() {
        let held = Held::new(100);
        let mut parked = held.share();
        assert!(parked.grow(70) && !parked.grow(10));
        let key = SortKey { attribute: b"cn".to_vec(), rule: None, reverse: false };
        let sorter = Sorter::new(&[key], &Schema::shipped(), Box::new(move |bytes, _| parked.grow(bytes))).unwrap();
        held.park(1, b"cookie".to_vec(), Box::new(sorter));
        assert!(held.unpark(2, b"cookie").is_none());

        let mut first = held.share();
        assert!(first.grow(60));
        assert!(held.unpark(1, b"cookie").is_none());
        assert!(!held.share().grow(41));
        drop(first);
        assert!(held.share().grow(41));
    }

    #[test]
    fn large_sorts_leave_room_for_others() {
        let held = Held::new(90);
        let mut shares = [held.share(), held.share(), held.share()];
        assert!(shares[0].grow_for_keys(40, false) && shares[1].grow_for_keys(20, false));
        assert!(!shares[1].grow_for_keys(1, false));
        assert!(shares[2].grow_for_keys(30, true));
    }
}
