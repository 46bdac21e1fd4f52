//! Runs the checks that pytest selects. clients/check_program.py describes the protocol.

use std::fmt::Debug;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The result of a check or of one of its steps. The error is the reason for the failure.
pub type CheckResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

pub fn check(description: &str, body: impl FnOnce() -> CheckResult) {
    println!("check {description}");
    if !matches!(std::io::stdin().lines().next(), Some(Ok(command)) if command == "run") {
        return;
    }
    match body() {
        Ok(()) => println!("ok"),
        Err(cause) => println!("FAIL {}", cause.to_string().replace('\n', " ")),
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
