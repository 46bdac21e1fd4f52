//! A minimal test harness. Each check prints one line, which run.sh parses:
//! `ok <description>` or `FAIL <description>: <reason>`.

use std::cell::Cell;
use std::fmt::Debug;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The result of a check or of one of its steps. The error is the reason for the failure.
pub type CheckResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

#[derive(Default)]
pub struct Harness {
    passed: Cell<usize>,
    failed: Cell<usize>,
}

impl Harness {
    pub fn check(&self, description: &str, body: impl FnOnce() -> CheckResult) {
        match body() {
            Ok(()) => {
                self.passed.set(self.passed.get() + 1);
                println!("ok {description}");
            }
            Err(cause) => {
                self.failed.set(self.failed.get() + 1);
                println!(
                    "FAIL {description}: {}",
                    cause.to_string().replace('\n', " ")
                );
            }
        }
    }

    pub fn end(&self) -> ! {
        println!(
            "{} checks passed, {} failed",
            self.passed.get(),
            self.failed.get()
        );
        std::process::exit(i32::from(self.failed.get() > 0))
    }
}

pub fn expect<T: PartialEq + Debug>(what: &str, expected: T, actual: T) -> CheckResult {
    if expected == actual {
        return Ok(());
    }
    let format_value = |value: &T| format!("{value:?}").chars().take(200).collect::<String>();
    Err(format!(
        "{what}: expected {}, got {}",
        format_value(&expected),
        format_value(&actual)
    )
    .into())
}

pub fn eventually(what: &str, mut condition: impl FnMut() -> CheckResult<bool>) -> CheckResult {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while !condition()? {
        if Instant::now() > deadline {
            return Err(format!(
                "timed out after {} s waiting until: {what}",
                WAIT_TIMEOUT.as_secs()
            )
            .into());
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Returns the milliseconds since the Unix epoch.
pub fn now() -> i64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("the clock is after 1970");
    i64::try_from(since.as_millis()).expect("the current time in milliseconds fits in an i64")
}

/// Returns a topic or group name that is unique across runs.
pub fn unique_name(hint: &str) -> String {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("the clock is after 1970");
    format!("rdkafka-{:x}-{hint}", since.as_nanos())
}

/// Returns incompressible pseudorandom bytes that are the same in every run.
pub fn random_bytes(length: usize) -> Vec<u8> {
    let mut state = 0x9e37_79b9_u32;
    let step = |_| {
        state ^= state << 13;
        state ^= state >> 17;
        state ^= state << 5;
        state.to_le_bytes()[0]
    };
    (0..length).map(step).collect()
}
