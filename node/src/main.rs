//! The entry point and the allocator settings.

use std::process::ExitCode;

/// Releases freed pages to the OS after 10 ms, and large blocks immediately. Most pages are reused
/// within a millisecond, so releasing all of them immediately would cost a bulk load 10% of its
/// CPU time. Trimming the threads' caches after every 64 KiB, the default, would cost a write 5%
/// of its instructions. An arena releases pages only while its threads allocate, and apply moves
/// between threads. One arena per core instead of four thus lowers the peak by about 7 MiB. The
/// options are set here because `cargo install` ignores `.cargo/config.toml`.
// SAFETY: jemalloc defines this symbol as weak so that programs can override it. It expects a
// `const char *`, and this is a thin pointer to a static, NUL-terminated string.
#[cfg(feature = "jemalloc")]
#[allow(unsafe_code)]
#[unsafe(export_name = "_rjem_malloc_conf")]
static ALLOCATOR_OPTIONS: &[u8; 105] =
    b"dirty_decay_ms:10,muzzy_decay_ms:0,oversize_threshold:524288,tcache_gc_incr_bytes:524288,narenas_ratio:1\0";

fn main() -> ExitCode {
    bindery::main()
}
