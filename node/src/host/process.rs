//! Reports the resource usage of this process.

use std::time::Duration;

use super::units::{KIB, MIB};

/// The kernel remembers the peak, so rare checks miss nothing.
const PEAK_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Warns whenever the resident size has exceeded `memory_bytes`, or the last reported peak, by
/// more than a tenth.
pub async fn report_overruns(memory_bytes: u64) {
    let mut accepted = memory_bytes;
    while let Some(peak) = std::fs::read_to_string("/proc/self/status").ok().and_then(|status| bytes(&status, "VmHWM:"))
    {
        if peak > accepted + accepted / 10 {
            tracing::warn!(
                "the node used {} MiB although memory is {} MiB; changes of many megabytes need a larger setting",
                peak / MIB,
                memory_bytes / MIB
            );
            accepted = peak;
        }
        tokio::time::sleep(PEAK_CHECK_INTERVAL).await;
    }
}

/// Returns the resident set size, or `None` if `/proc` does not report it.
pub fn resident_bytes() -> Option<u64> {
    bytes(&std::fs::read_to_string("/proc/self/status").ok()?, "VmRSS:")
}

fn bytes(status: &str, field: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    line.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(KIB)
}

/// Returns the number of open file descriptors, or `None` if `/proc` does not report it.
pub fn open_descriptors() -> Option<u64> {
    // Exclude the descriptor that `read_dir` itself opens.
    Some((std::fs::read_dir("/proc/self/fd").ok()?.count() as u64).saturating_sub(1))
}

/// Returns the CPU time that this process has used, in milliseconds.
pub fn cpu_ms() -> u64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    let millis = time.tv_sec.saturating_mul(1_000).saturating_add(time.tv_nsec / 1_000_000);
    u64::try_from(millis).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_memory_is_read_from_the_status() {
        assert_eq!(bytes("Name:\tbindery\nVmRSS:\t    2048 kB\n", "VmRSS:"), Some(2 << 20));
        assert_eq!(bytes("Name:\tbindery\n", "VmRSS:"), None);
    }
}
