//! Divides the `memory` setting among the parts of the node.
//!
//! The setting covers the whole process. Each part enforces its own share, and the shares never
//! add up to more than the setting. The resident size may exceed the setting by 10 %, which must
//! cover the overhead of the allocator and the kernel.

use super::units::{KIB, MIB};

/// The smallest accepted `memory`.
pub const MEMORY_MIN_BYTES: u64 = 128 * MIB;

/// The pages of the executable and its libraries that a busy node has mapped.
const PROGRAM_BYTES: u64 = 22 * MIB;

/// The other needs of an empty node: the runtime, thread stacks, gRPC, the schema and the sled
/// database for metadata.
const RUNTIME_BYTES: u64 = 5 * MIB;

/// The overhead that does not depend on `memory`.
const FIXED_BYTES: u64 = PROGRAM_BYTES + RUNTIME_BYTES;

/// One argon2id computation at the default cost (m = 19 MiB), including its bookkeeping.
const PASSWORD_HASH_BYTES: u64 = 19 * MIB + 64 * KIB;

/// Each step of this size above the minimum allows one more concurrent password hash.
const PASSWORD_HASH_STEP_BYTES: u64 = 256 * MIB;

/// More concurrent hashes than this would only compete for the CPU.
const PASSWORD_HASH_SLOTS_MAX: u64 = 16;

/// Connections and commands gain nothing from more memory than this, so the arena gets the rest.
const CONNECTIONS_MAX_BYTES: u64 = 1024 * MIB;
const COMMANDS_MAX_BYTES: u64 = 256 * MIB;

/// The task and buffers of a connection that sends small requests, and what TLS adds to them.
const CONNECTION_BYTES: u64 = 10 * KIB;
const TLS_BYTES: u64 = 10 * KIB;

/// Connections borrow up to three fifths of the arena above this size. The smallest node has
/// nothing to lend them.
const ARENA_KEPT_BYTES: u64 = 64 * MIB;

/// Caps on the shares of the command budget. Larger shares would bring no benefit.
const LOG_TAIL_MAX_BYTES: u64 = 16 * MIB;
const INDEX_CHANGES_MAX_BYTES: u64 = 32 * MIB;
const INSTALL_ARENA_MAX_BYTES: u64 = 64 * MIB;

/// The cap on freed blocks that the heap keeps. It holds all copies of the largest recycled size.
const SPARE_HEAP_MAX_BYTES: u64 = 64 * MIB;

/// The ratio of the arena's size to that of its frame descriptors and page table.
const TABLES_DIVISOR: u64 = 32;

/// Returns the memory of one idle LDAP connection.
pub fn connection_bytes(tls: bool) -> u64 {
    CONNECTION_BYTES + if tls { TLS_BYTES } else { 0 }
}

/// The memory limit of each part of the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// Page frames of the store.
    pub arena_bytes: u64,
    /// The store's frame descriptors and page table, which grow with the arena.
    pub tables_bytes: u64,
    /// The number of passwords that may be hashed or verified concurrently.
    pub password_hash_slots: u64,
    /// The read and write buffers of all LDAP connections.
    pub connections_bytes: u64,
    /// Commands in flight: proposals, cached log entries, load blocks and the working memory of
    /// apply.
    pub commands_bytes: u64,
    /// The overhead that does not depend on `memory`.
    pub fixed_bytes: u64,
    /// Freed blocks that the heap keeps for reuse. They count towards the 10 % margin, which
    /// leaves no room for them on the smallest node.
    pub spare_heap_bytes: u64,
}

impl Budget {
    /// Divides `memory_bytes`, which must be at least [`MEMORY_MIN_BYTES`]. The arena gets almost
    /// half of the minimum, and a growing share of larger sizes.
    pub fn divide(memory_bytes: u64) -> Budget {
        assert!(memory_bytes >= MEMORY_MIN_BYTES, "checked with the configuration");
        let extra = memory_bytes - MEMORY_MIN_BYTES;
        let password_hash_slots = (1 + extra / PASSWORD_HASH_STEP_BYTES).min(PASSWORD_HASH_SLOTS_MAX);
        let connections_bytes = (6 * MIB + extra / 24).min(CONNECTIONS_MAX_BYTES);
        let commands_bytes = (12 * MIB + extra / 24).min(COMMANDS_MAX_BYTES);
        let taken = FIXED_BYTES + password_hash_slots * PASSWORD_HASH_BYTES + connections_bytes + commands_bytes;
        let store = memory_bytes.checked_sub(taken).expect("the parts grow slower than the whole");
        let arena_bytes = (store / (TABLES_DIVISOR + 1) * TABLES_DIVISOR) / MIB * MIB;
        let budget = Budget {
            arena_bytes,
            tables_bytes: arena_bytes / TABLES_DIVISOR,
            password_hash_slots,
            connections_bytes,
            commands_bytes,
            fixed_bytes: FIXED_BYTES,
            spare_heap_bytes: (extra / 24).min(SPARE_HEAP_MAX_BYTES),
        };
        assert!(budget.total_bytes() <= memory_bytes, "{budget:?} is more than {memory_bytes} bytes");
        budget
    }

    /// Returns how many idle LDAP connections fit into the budget. Large messages draw on the same
    /// memory, but the two rarely peak together. If they do, the excess counts towards the 10 %
    /// margin.
    pub fn connections_max(&self, tls: bool) -> usize {
        usize::try_from(self.connections_bytes / connection_bytes(tls)).unwrap_or(usize::MAX)
    }

    /// Returns how many further connections can borrow their memory from the page cache.
    pub fn lean_connections_max(&self, tls: bool) -> usize {
        let bytes = self.arena_bytes.saturating_sub(ARENA_KEPT_BYTES) / 5 * 3;
        usize::try_from(bytes / connection_bytes(tls)).unwrap_or(usize::MAX)
    }

    /// Returns the budget for large messages: that of connections and commands, minus the log
    /// cache.
    pub fn large_messages_bytes(&self) -> u64 {
        self.connections_bytes + self.commands_bytes - self.log_tail_bytes()
    }

    /// Returns the budget for responses that slow clients have not read yet.
    pub fn unsent_bytes(&self) -> u64 {
        self.connections_bytes / 2
    }

    /// Returns the budget for open transactions and the keys of sorted searches.
    pub fn held_bytes(&self) -> u64 {
        self.commands_bytes / 3
    }

    /// Returns how much one long search, or all costly password hashes, may borrow from the page
    /// cache.
    pub fn loan_bytes(&self) -> u64 {
        self.arena_bytes / 3 * 2
    }

    /// Returns how much large responses may borrow from the page cache while they wait to be read.
    pub fn parked_bytes(&self) -> u64 {
        self.arena_bytes / 3
    }

    /// Returns the budget for recent log entries that are cached for replication.
    pub fn log_tail_bytes(&self) -> u64 {
        (self.commands_bytes / 8).min(LOG_TAIL_MAX_BYTES)
    }

    /// Returns the budget for the index changes that apply buffers.
    pub fn index_changes_bytes(&self) -> u64 {
        (self.commands_bytes / 4).min(INDEX_CHANGES_MAX_BYTES)
    }

    /// Returns the budget for sorting DNs during a load into a non-empty directory.
    pub fn load_sort_bytes(&self) -> u64 {
        self.commands_bytes / 4
    }

    /// Returns the budget for sorting postings during an index build. It overlaps with
    /// [`Budget::install_arena_bytes`], because only the leader builds indexes, and a leader
    /// installs no snapshots.
    pub fn index_build_bytes(&self) -> u64 {
        self.commands_bytes / 4
    }

    /// Returns the arena size of the store that receives a snapshot. It comes out of the command
    /// budget, because no commands are applied during an install.
    pub fn install_arena_bytes(&self) -> u64 {
        (self.commands_bytes / 2).min(INSTALL_ARENA_MAX_BYTES)
    }

    /// Returns the sum of all parts, without the margin.
    pub fn total_bytes(&self) -> u64 {
        self.arena_bytes
            + self.tables_bytes
            + self.password_hash_slots * PASSWORD_HASH_BYTES
            + self.connections_bytes
            + self.commands_bytes
            + self.fixed_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::units::GIB;

    #[test]
    fn the_parts_never_exceed_the_whole() {
        for memory in [128 * MIB, 129 * MIB, 200 * MIB, 256 * MIB, 512 * MIB, GIB, 4 * GIB, 64 * GIB, 1024 * GIB] {
            let budget = Budget::divide(memory);
            assert!(budget.total_bytes() <= memory, "{memory}: {budget:?}");
            assert!(memory / 10 - budget.spare_heap_bytes >= MEMORY_MIN_BYTES / 10, "{memory}: {budget:?}");
            // Only rounding the arena down to whole MiB may leave memory unassigned.
            assert!(memory - budget.total_bytes() < 3 * MIB, "{memory}: {budget:?}");
        }
    }

    #[test]
    fn the_arena_share_starts_near_a_half_and_grows() {
        let share = |memory: u64| Budget::divide(memory).arena_bytes * 100 / memory;
        assert!(Budget::divide(128 * MIB).arena_bytes >= 62 * MIB, "{}", share(128 * MIB));
        let shares: Vec<u64> = [128, 256, 512, 1024, 4096, 16384].map(|mib| share(mib * MIB)).to_vec();
        assert!(shares.is_sorted(), "{shares:?}");
        assert!(share(512 * MIB) >= 71, "{shares:?}");
        assert!(share(16 * GIB) >= 88, "{shares:?}");
    }

    #[test]
    fn many_connections_fit_into_little_memory() {
        let budget = Budget::divide(128 * MIB);
        assert_eq!((budget.connections_max(false), budget.connections_max(true)), (614, 307));
        assert!(Budget::divide(2 * GIB).connections_max(true) > 4096);
    }

    #[test]
    fn more_memory_never_makes_a_part_smaller() {
        let mut before = Budget::divide(128 * MIB);
        for mib in 129..2048 {
            let budget = Budget::divide(mib * MIB);
            assert!(budget.password_hash_slots >= before.password_hash_slots);
            assert!(budget.connections_bytes >= before.connections_bytes);
            assert!(budget.commands_bytes >= before.commands_bytes);
            before = budget;
        }
    }
}
