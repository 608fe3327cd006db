//! The entry point, and the settings of the allocator and the C library.

use std::process::ExitCode;

/// Releases freed pages to the OS after 10 ms, and large blocks immediately. Most pages are reused
/// within a millisecond, so releasing all of them immediately would cost a bulk load 10% of its
/// CPU time. Trimming the threads' caches after every 64 KiB, the default, would cost a write 5%
/// of its instructions.
///
/// The heap's overhead must not grow with the machine. An arena releases pages only while its
/// threads allocate, so each costs about 1 MiB. Where the kernel uses huge pages unasked, even an
/// idle one takes 4 MiB. Two arenas suffice, because most allocations come from a thread's cache.
///
/// The options are set here because `cargo install` ignores `.cargo/config.toml`.
// SAFETY: jemalloc defines this symbol as weak so that programs can override it. It expects a
// `const char *`, and this is a thin pointer to a static, NUL-terminated string.
#[cfg(feature = "jemalloc")]
#[allow(unsafe_code)]
#[unsafe(export_name = "_rjem_malloc_conf")]
static ALLOCATOR_OPTIONS: &[u8; 109] =
    b"dirty_decay_ms:10,muzzy_decay_ms:0,oversize_threshold:524288,tcache_gc_incr_bytes:524288,narenas:2,thp:never\0";

/// Limits the lookup of host names to `/etc/hosts` and DNS, which are built into glibc. A static
/// program would load any other module of `nsswitch.conf` with a second C library, and systemd's
/// `myhostname` and `resolve` then crash it. `deploy/static` sets the target feature only for this
/// file, so the function cannot move into the library.
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
#[allow(unsafe_code)]
fn use_built_in_resolver() {
    use std::ffi::{c_char, c_int};
    // SAFETY: <nss.h> declares the function like this.
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }
    // SAFETY: Both strings are static and end with NUL, and no other thread exists yet. Miri
    // cannot call into C, so `tests/tests/containers.rs` runs this.
    unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
}

fn main() -> ExitCode {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    use_built_in_resolver();
    bindery::main()
}
