//! Budgets file descriptors. A node that runs out of them cannot write its log, so clients must
//! never take them all.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::limits;

/// Descriptors reserved for the log, the store, peers and administrators.
const RESERVE: u64 = 256;
/// The reserve is enough for this many reactors of `client_threads`.
const REACTORS_IN_RESERVE: usize = 8;
/// A reactor's runtime has four descriptors, and needs another to take over a socket.
const PER_REACTOR: u64 = 5;
/// The node accepts this many clients however low the limit is.
const CONNECTIONS_MIN: u64 = 16;

/// Raises the soft limit to the hard one, and makes the kernel allocate its table, at 8 bytes per
/// descriptor. Call it before the first thread starts. Later, each doubling of the table would
/// stall accepts for a while.
pub fn raise() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // After a failure, the old limit holds, or the table grows on demand.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let _ = rustix::io::fcntl_dupfd_cloexec(std::io::stderr(), limit().min(limits::CONNECTIONS as u64) as i32 - 1);
}

/// Returns how many descriptors the process may open.
pub fn limit() -> u64 {
    // `None` means unlimited.
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Returns how many LDAP connections the node can accept without using its reserve. Warns if
/// that is far fewer than `memory_allows`.
pub fn connections(descriptors: u64, reactors: usize, memory_allows: usize) -> usize {
    let reserve = RESERVE + PER_REACTOR * reactors.saturating_sub(REACTORS_IN_RESERVE) as u64;
    let wanted = limits::CONNECTIONS_BUDGETED.min(memory_allows) as u64;
    let possible = descriptors.saturating_sub(reserve).max(CONNECTIONS_MIN);
    if possible < wanted {
        tracing::warn!(
            descriptors,
            connections = possible,
            "the limit on open files restricts the number of LDAP connections: raise it (ulimit -n) to {}",
            wanted + reserve
        );
    }
    possible.min(limits::CONNECTIONS as u64) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_never_take_the_descriptors_of_the_log() {
        assert_eq!(connections(1024, 2, usize::MAX), 768);
        assert_eq!(connections(1024, 64, usize::MAX), 488);
        assert_eq!(connections(100, 2, usize::MAX), 16);
        assert_eq!(connections(u64::MAX, 2, usize::MAX), limits::CONNECTIONS);
    }
}
