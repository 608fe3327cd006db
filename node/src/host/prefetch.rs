//! Asks the processor to load memory ahead of its use.

const CACHE_LINE_BYTES: usize = 64;
/// The library's number for the cache that is closest to the core.
const FIRST_LEVEL: i32 = 0;

/// Starts to bring `value` into the processor's cache. Unlike a read, this does not wait for it.
pub fn prefetch<T: ?Sized>(value: &T) {
    let start = std::ptr::from_ref(value).cast::<u8>();
    for offset in (0..size_of_val(value)).step_by(CACHE_LINE_BYTES) {
        branches::prefetch_read_data::<u8, FIRST_LEVEL>(start.wrapping_add(offset));
    }
}
