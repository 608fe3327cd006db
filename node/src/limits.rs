//! Size limits and timeouts, each with its reason. The timeouts of writes are in `replica::write`.

use std::time::Duration;

/// The largest message on an anonymous connection. Anyone who can connect can send this much.
pub const MESSAGE_BYTES_ANONYMOUS: usize = 256 << 10;
/// The largest message after a bind. It allows for a photograph or a certificate list in one
/// value.
pub const MESSAGE_BYTES_BOUND: usize = 16 << 20;

/// The largest search that needs no reservation. The request stays in memory until the client has
/// read all results, which may take a long time. A filter with 5,000 names fits.
pub const SEARCH_BYTES: usize = 256 << 10;
/// The largest search of a bound client, as in slapd, and the terms that this holds if they have
/// ten bytes each. See `ldap::long_search`.
pub const LONG_SEARCH_BYTES: usize = 4 << 20;
pub const LONG_SEARCH_TERMS: usize = LONG_SEARCH_BYTES / 10;
/// A long search waits this long for the one before it.
pub const LONG_SEARCH_WAIT: Duration = Duration::from_secs(30);
/// The nesting of an assertion. A write carries it as text, which every release must read alike.
pub const ASSERTION_DEPTH: usize = bindery_model::filter::MAX_DEPTH - 1;
/// The stack of a thread that serves clients. Filters of the greatest depth need about 500 KiB,
/// and several times that without optimisation. Untouched pages take no memory.
pub const STACK_BYTES: usize = 8 << 20;
/// The threads of a runtime for blocking work: apply, checkpoints, log reads, LDIF parsing and
/// password hashing (which has its own limit). Few of these run at once, and each thread costs a
/// stack and allocator caches.
pub const BLOCKING_THREADS: usize = 32;
/// The sorted searches that keep their keys between two pages. Others scan again for each page.
pub const PARKED_SORTERS: usize = 64;
/// A transaction is given up after this long, because other clients may need its memory.
pub const TRANSACTION_AGE: Duration = Duration::from_secs(5 * 60);
/// The text of the session tracking controls of a request, which the history records.
pub const SESSION_BYTES: usize = 512;
/// The longest message of a SASL client. It holds two names and a password.
pub const SASL_BYTES: usize = 4 << 10;
/// The concurrent binds to other servers, each of which takes a file descriptor.
pub const PASS_THROUGH_BINDS: usize = 32;
/// The time for one such bind. Clients often give up after ten seconds, so two servers get a try.
pub const PASS_THROUGH_TIMEOUT: Duration = Duration::from_secs(4);
/// How often a login goes back to a server that has failed. That may delay it by the timeout.
pub const PASS_THROUGH_RETRY: Duration = Duration::from_mins(5);
/// How long such a failure is reported. It spans several retries, so a lasting one has no gaps.
pub const PASS_THROUGH_FAULT_TTL: Duration = Duration::from_mins(15);
/// The maximum number of values in one add or modify. Each value has an overhead of about 30
/// bytes, in every copy and on every node, and one message could hold eight million empty values.
pub const VALUES_PER_REQUEST: usize = 400_000;

/// The writes of one connection that are proposed at once. More would hardly lower their share of
/// a sync, and other clients' writes wait behind them. See `ldap::chain`.
pub const CHAIN_WRITES: usize = 32;
/// The writes that all chains of a node hold after their first ones, and the largest such request.
/// No memory budget covers them, so both are small. A person without a photo fits.
pub const CHAINED_WRITES: usize = 4 * CHAIN_WRITES;
pub const CHAINED_BYTES: usize = READ_BUFFER_BYTES;

/// The maximum number of LDAP connections. Each costs a task, a socket and its buffers
/// ([`SHORT_BUFFER_BYTES`] when idle).
pub const CONNECTIONS: usize = 65_536;
/// At most this many connections may hold large buffers. The others are lean: see `ldap::slots`.
pub const CONNECTIONS_BUDGETED: usize = 4096;
/// New connections that the kernel holds for the node, unless `net.core.somaxconn` is lower. All
/// clients of a failed node come at once, and one that finds no room retries a second later.
pub const LISTEN_BACKLOG: i32 = 65_535;
/// The read buffer of a connection until a read fills it, and again after a pause. Most requests
/// fit, and the buffers of many connections share a page of memory.
pub const SHORT_BUFFER_BYTES: usize = 256;
/// A thread keeps this much of its last search, and an active connection of its last bind, so that
/// the next ones need not allocate. It is enough for a base, an equality filter and twenty
/// attributes.
pub const REUSED_BYTES: usize = 1 << 10;
/// The read buffer for longer input. It grows to fit a message and shrinks afterwards.
pub const READ_BUFFER_BYTES: usize = 4 << 10;
/// The largest message that is received without reserving memory first. The threshold for
/// responses is [`SEARCH_SLICE_BYTES`]. See `ldap::large`.
pub const MESSAGE_BYTES_FREE: usize = 16 << 10;
/// A client that pauses for this long during a large message is disconnected, because other
/// clients may be waiting for the memory.
pub const LARGE_MESSAGE_STALL: Duration = Duration::from_secs(10);
/// A large response that takes this long to send leaves its share of the pool to others. Most have
/// left by then, and parking one evicts pages from the cache.
pub const PARK_AFTER: Duration = Duration::from_millis(250);
/// The minimum transfer rate of a large message. A slower client is disconnected too.
pub const LARGE_MESSAGE_BYTES_PER_SECOND: usize = 64 << 10;
/// Responses are buffered up to this size, at which the system call is cheap compared with filling
/// the buffer.
pub const WRITE_BUFFER_BYTES: usize = 64 << 10;
/// After this long, buffered responses no longer wait for those of requests that came with them.
/// It is far below any client's timeout, and far above the cost of a system call.
pub const RESPONSE_HOLD: Duration = Duration::from_millis(50);
/// A client that does not read its buffered responses within this time is disconnected.
pub const WRITE_STALL: Duration = Duration::from_secs(120);
/// The timeout for sending the TLS `close_notify` alert.
pub const TLS_CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for a TLS handshake, which takes a few round trips, and for a PROXY header.
pub const HANDSHAKE: Duration = Duration::from_secs(10);
/// The idle timeout of an anonymous connection.
pub const IDLE_ANONYMOUS: Duration = Duration::from_secs(15 * 60);
/// A connection counts as idle after one or two of these intervals without input.
pub const ACTIVITY_TICK: Duration = Duration::from_millis(250);
/// The same on a reactor. Among thousands of busy connections, each sends only a few requests per
/// second, and shorter ticks would wake it nearly as often as those.
pub const REACTOR_ACTIVITY_TICK: Duration = Duration::from_secs(1);
/// An anonymous connection that has been idle for this long may be evicted to admit another.
pub const EVICTABLE_AFTER: Duration = Duration::from_secs(1);
/// Like [`EVICTABLE_AFTER`], for a bound connection. Its client is expected to reconnect.
pub const EVICTABLE_AFTER_BOUND: Duration = Duration::from_secs(10);
/// An anonymous connection that has been idle for this long is evicted as soon as its slot is
/// needed. Even a slow client binds sooner.
pub const DORMANT_AFTER: Duration = Duration::from_secs(5);
/// How long a new client waits at the connection limit before it evicts any other connection. A
/// flood thus displaces only a few, until its own connections become evictable.
pub const EVICTION_INTERVAL: Duration = Duration::from_millis(20);
/// How long each probe of a client that may have left waits for a reset. It covers a round trip
/// across an ocean.
pub const RESET_WAIT: Duration = Duration::from_millis(150);
/// The idle timeout of a bound connection. Pooled connections can be idle for hours.
pub const IDLE_BOUND: Duration = Duration::from_secs(4 * 3600);

/// A search yields its thread after running for this long.
pub const SEARCH_SLICE: Duration = Duration::from_millis(4);
/// On a reactor, other connections wait for the slice. The search then continues in the pool.
pub const SEARCH_SLICE_ON_REACTOR: Duration = Duration::from_micros(250);
/// A search of up to this many slices (about 20 ms) is not throttled, because a user may be
/// waiting for it.
pub const SHORT_SEARCH_SLICES: u32 = 5;
/// While other requests arrive, long searches pause for this many slices after each slice.
/// Together they then use at most a quarter of one thread, and take four times as long.
pub const LONG_SEARCH_PAUSES: u32 = 3;
/// The most output that one slice of a search buffers. It is large because each slice plans the
/// search again. While clients read slowly, `ldap::unsent` lowers it, down to
/// [`MESSAGE_BYTES_FREE`].
pub const SEARCH_SLICE_BYTES: usize = 256 << 10;
/// The refresh of a sync search needs one version from start to end. It fails if it waits for this
/// long, because that version prevents the reuse of disk blocks.
pub const REFRESH_STALL: Duration = Duration::from_secs(30);
/// A search gives up a view that is older than this, also while it waits for a slow client, so
/// that it does not prevent the reuse of disk blocks.
pub const VIEW_AGE_MAX: Duration = Duration::from_secs(5);

/// The timeout of the read barrier for a `strict` read.
pub const STRICT_BARRIER: Duration = Duration::from_secs(5);
/// The timeout of the read barrier for a `prefer` read. After one timeout, such reads use the
/// local state without waiting until the quorum is back.
pub const PREFER_BARRIER: Duration = Duration::from_millis(200);
/// Tree deletes whose rights are checked at once. Each reads its whole subtree on a blocking
/// thread, and password hashes need the others.
pub const SUBTREE_CHECKS: usize = 1;
/// A node that confirms no read for this long logs it, and is not ready for writes. An election
/// is over sooner.
pub const CUT_OFF_AFTER: Duration = Duration::from_secs(3);
/// The delay between attempts at a read barrier in the background while there is no quorum.
pub const BARRIER_RETRY: Duration = Duration::from_millis(50);

/// For this long after startup, a read waits for the node to catch up instead of being refused.
pub const CATCH_UP_WAIT: Duration = Duration::from_secs(4);
/// How often a node checks whether it has been behind the others for [`CATCH_UP_WAIT`].
pub const BEHIND_POLL: Duration = Duration::from_secs(1);
/// For this long after startup, a `prefer` read on a lagging node waits up to [`CATCH_UP_WAIT`]
/// more. A node that lags for longer has a slow link, and must not delay every login.
pub const SETTLING: Duration = Duration::from_secs(60);

/// The maximum read rate of the scrub, which verifies all pages in the background. It is a light
/// load for any disk, and covers a million user entries in two minutes.
pub const SCRUB_BYTES_PER_SECOND: usize = 8 << 20;
/// Waking up costs more than verifying a page, and interrupts a request. So the scrub reads about
/// 256 KiB between its pauses.
pub const SCRUB_PAUSE_MIN: Duration = Duration::from_millis(30);
/// The delay before the first scrub, which lets clients reconnect first.
pub const SCRUB_AFTER_START: Duration = Duration::from_secs(20);
/// The interval between scrubs. It is short enough to repair a node long before a second one is
/// likely to become corrupt.
pub const SCRUB_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// During shutdown, the node waits at most this long for each task.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The largest gRPC reply: the status of a large cluster, or a chunk of a dump or snapshot.
pub const GRPC_REPLY_BYTES: usize = 8 << 20;

/// The longest cleartext password that is hashed. A longer one could never match.
pub const PASSWORD_BYTES: usize = bindery_model::password::MAX_CLEAR_BYTES;

const _: () = assert!(MESSAGE_BYTES_ANONYMOUS <= MESSAGE_BYTES_BOUND);
const _: () = assert!(PREFER_BARRIER.as_millis() < STRICT_BARRIER.as_millis());

/// Open sync and persistent searches on one connection. Each reads every change.
pub const FOLLOWERS_PER_CONNECTION: usize = 32;
/// The changes that a follower reads at once without a turn on `ldap::lane`.
pub const FOLLOW_CHANGES_FREE: u32 = 64;
/// How often an idle follower checks for a quorum and renews its cookie.
pub const FOLLOW_TICK: Duration = Duration::from_secs(1);
/// The pause that lets a busy node serve a watch, or an unconcerned sync search, in batches.
/// Waking one costs more than testing many changes for it.
pub const FOLLOW_PAUSE: Duration = Duration::from_millis(20);
/// A node without a quorum ends its followers after this, so that they move to another node. An
/// election takes much less.
pub const FOLLOW_WITHOUT_QUORUM: Duration = Duration::from_secs(10);
/// Silence after which TCP probes a client. Nothing else notices a follower that has vanished.
pub const KEEPALIVE_IDLE: Duration = Duration::from_secs(120);
/// A rename or deletion is answered when its references are updated, but after this at the latest.
pub const REPAIR_WAIT: Duration = Duration::from_secs(10);
