//! Remembers how the servers of `[ldap.pass_through]` have answered. Logins ask those last that
//! have failed, and `bindery healthcheck` reports them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

use crate::config::pass_through::RemoteServer;
use crate::host::repeats::Repeats;
use crate::limits::{PASS_THROUGH_FAULT_TTL, PASS_THROUGH_RETRY};

#[derive(Default)]
pub struct PassThroughServers {
    answered: AtomicU64,
    unanswered: AtomicU64,
    /// The servers whose last answer was unusable, by address.
    faults: Mutex<BTreeMap<String, Fault>>,
}

struct Fault {
    why: String,
    /// The first and the latest failure in a row.
    since: Instant,
    seen: Instant,
    /// From then on, one login asks the server in its configured place.
    retry_at: Instant,
    logged: Option<Instant>,
}

impl PassThroughServers {
    /// Returns the order in which a login should ask `servers`. Each retry may cost it a timeout,
    /// so it gets at most one.
    pub fn order<'a>(&self, servers: &'a [RemoteServer], now: Instant) -> Vec<&'a RemoteServer> {
        let (mut faults, mut may_retry) = (self.faults.lock(), true);
        let (first, mut last): (Vec<_>, Vec<_>) = servers.iter().partition(|server| {
            let Some(fault) = faults.get_mut(&server.to_string()) else {
                // The login will probably not get past this server.
                may_retry = false;
                return true;
            };
            let is_retried = fault.retry_at <= now && std::mem::take(&mut may_retry);
            if is_retried {
                fault.retry_at = now + PASS_THROUGH_RETRY;
            }
            is_retried
        });
        // The server that has worked most recently is the likeliest to work again.
        last.sort_by_cached_key(|server| Reverse(faults[&server.to_string()].since));
        [first, last].concat()
    }

    /// Records that `server` has accepted or refused a password.
    pub fn has_answered(&self, server: &RemoteServer) {
        if self.faults.lock().remove(&server.to_string()).is_some_and(|fault| fault.logged.is_some()) {
            tracing::info!(%server, "ldap.pass_through: a server answers again");
        }
    }

    /// Records that `server` gave no usable answer. Logs a new cause at once, and a lasting one
    /// rarely.
    pub fn has_failed(&self, server: &RemoteServer, why: String, now: Instant) {
        // This limits the lines about a server that keeps changing between states.
        static FAILURES: Repeats = Repeats::none();
        let (mut faults, address) = (self.faults.lock(), server.to_string());
        let mut logged = faults.get(&address).filter(|old| old.why == why).and_then(|old| old.logged);
        if logged.is_none_or(|at| now - at >= PASS_THROUGH_RETRY) && FAILURES.due().is_some() {
            tracing::warn!(%server, "ldap.pass_through: a server cannot verify passwords: {why}");
            logged = Some(now);
        }
        let since = faults.get(&address).map_or(now, |old| old.since);
        faults.insert(address, Fault { why, since, seen: now, retry_at: now + PASS_THROUGH_RETRY, logged });
    }

    /// Returns the address and the cause of each recent failure.
    pub fn faults(&self, now: Instant) -> Vec<String> {
        let faults = self.faults.lock();
        let recent = faults.iter().filter(|(_, fault)| now - fault.seen < PASS_THROUGH_FAULT_TTL);
        recent.map(|(address, fault)| format!("{address}: {}", fault.why)).collect()
    }

    /// Counts a password that another server was to verify.
    pub fn count(&self, is_answered: bool) {
        let count = if is_answered { &self.answered } else { &self.unanswered };
        count.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how many such passwords got a usable answer, and how many did not.
    pub fn totals(&self) -> (u64, u64) {
        (self.answered.load(Ordering::Relaxed), self.unanswered.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::pass_through::Protection;

    fn servers() -> [RemoteServer; 3] {
        [1, 2, 3].map(|port| RemoteServer { host: "::1".to_owned(), port, protection: Protection::Loopback })
    }

    #[test]
    fn failed_servers_come_last_until_one_login_retries_one_of_them() {
        let (known, servers, start) = (PassThroughServers::default(), servers(), Instant::now());
        let order = |now| known.order(&servers, now).iter().map(|server| server.port).collect::<Vec<_>>();
        assert_eq!(order(start), [1, 2, 3]);
        servers[..2].iter().for_each(|server| known.has_failed(server, "no answer".to_owned(), start));
        assert_eq!(order(start + PASS_THROUGH_RETRY / 2), [3, 1, 2]);
        let later = start + PASS_THROUGH_RETRY;
        assert_eq!([(); 3].map(|()| order(later)), [[1, 3, 2], [2, 3, 1], [3, 1, 2]]);
        // One error of the last good server must not put it behind those that have long been down.
        known.has_failed(&servers[2], "busy".to_owned(), later);
        known.has_failed(&servers[0], "no answer".to_owned(), later + PASS_THROUGH_RETRY / 4);
        assert_eq!(order(later + PASS_THROUGH_RETRY / 2), [3, 1, 2]);
        known.has_answered(&servers[0]);
        assert_eq!(order(later + 2 * PASS_THROUGH_RETRY), [1, 3, 2]);
    }

    #[test]
    fn a_fault_is_reported_until_its_server_answers_or_nobody_has_asked_for_long() {
        let (known, servers, start) = (PassThroughServers::default(), servers(), Instant::now());
        for (server, why) in [(0, "busy"), (1, "no answer"), (0, "refused")] {
            known.has_failed(&servers[server], why.to_owned(), start);
        }
        assert_eq!(known.faults(start), ["[::1]:1: refused", "[::1]:2: no answer"]);
        known.has_answered(&servers[0]);
        assert_eq!(known.faults(start + PASS_THROUGH_FAULT_TTL / 2), ["[::1]:2: no answer"]);
        assert!(known.faults(start + PASS_THROUGH_FAULT_TTL).is_empty());
    }
}
