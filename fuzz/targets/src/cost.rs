//! Fails an input that takes too much CPU time or memory for its size.
//!
//! Both are read from Linux's `/proc` for the whole process, so they include the threads of a
//! broker or a gateway, and the allocations of C libraries. Unlike elapsed time, CPU time hardly
//! depends on the machine's load. The allowance suits the instrumented and mostly unoptimized build
//! of `fuzz/Cargo.toml`, which is many times slower than a release.

use millrace_server::admin::process::cpu_seconds;
use std::time::Duration;

const BASE_CPU_TIME: Duration = Duration::from_secs(2);
const CPU_TIME_PER_BYTE: Duration = Duration::from_micros(250);

/// Twice the size to which the broker lets a record batch decompress.
const BASE_MEMORY_BYTES: u64 = 128 << 20;
const MEMORY_BYTES_PER_BYTE: u64 = 1024;

/// The resources that this process has used since it started.
#[derive(Clone, Copy, Default)]
struct Usage {
    cpu_time: Duration,
    resident_bytes: u64,
    peak_resident_bytes: u64,
}

impl Usage {
    fn read() -> Option<Usage> {
        let status = std::fs::read_to_string("/proc/self/status").ok()?;
        let bytes = |name: &str| {
            let (_, rest) = status.split_once(name)?;
            Some(rest.split_whitespace().next()?.parse::<u64>().ok()? << 10)
        };
        Some(Usage {
            cpu_time: Duration::from_secs_f64(cpu_seconds()?),
            resident_bytes: bytes("VmRSS:")?,
            peak_resident_bytes: bytes("VmHWM:")?,
        })
    }
}

/// Runs a target on one input, and panics if that exceeds the input's allowance.
pub fn run_metered(run: fn(&[u8]) -> bool, input: &[u8]) {
    let usage = || Usage::read().expect("/proc reports the usage of this process");
    let before = usage();
    run(input);
    if let Some(excess) = excess(input.len() as u32, before, usage()) {
        panic!("an input of {} bytes took {excess}", input.len());
    }
}

fn excess(input_bytes: u32, before: Usage, after: Usage) -> Option<String> {
    let time = after.cpu_time.saturating_sub(before.cpu_time);
    let max_time = BASE_CPU_TIME + CPU_TIME_PER_BYTE * input_bytes;
    if time > max_time {
        return Some(format!("{time:?} of CPU time; the limit is {max_time:?}"));
    }
    // An unchanged peak belongs to an earlier input, which was within its own allowance.
    let is_new_peak = after.peak_resident_bytes > before.peak_resident_bytes;
    let bytes = after
        .peak_resident_bytes
        .saturating_sub(before.resident_bytes);
    let max_bytes = BASE_MEMORY_BYTES + MEMORY_BYTES_PER_BYTE * u64::from(input_bytes);
    (is_new_peak && bytes > max_bytes)
        .then(|| format!("{bytes} bytes of memory; the limit is {max_bytes}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowance_grows_with_the_input() {
        let start = Usage::default();
        let slow = Usage {
            cpu_time: BASE_CPU_TIME + CPU_TIME_PER_BYTE * 100,
            ..start
        };
        let large = Usage {
            peak_resident_bytes: BASE_MEMORY_BYTES + MEMORY_BYTES_PER_BYTE * 100,
            ..start
        };
        for end in [slow, large] {
            assert!(excess(99, start, end).is_some());
            assert_eq!(excess(100, start, end), None);
            assert_eq!(excess(0, end, end), None);
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    #[should_panic(expected = "an input of 1 bytes took")]
    fn memory_counts_even_if_it_is_freed_again() {
        let allocate =
            |_: &[u8]| std::hint::black_box(vec![1_u8; 2 * BASE_MEMORY_BYTES as usize]).is_empty();
        run_metered(allocate, b"x");
    }
}
