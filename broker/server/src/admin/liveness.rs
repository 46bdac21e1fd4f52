//! Decides the result of `/healthz`: whether a thread that the broker depends on is stuck.

use millrace_common::liveness::StepTimer;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The client runtime is checked this many times per timeout.
const CHECKS_PER_TIMEOUT: u32 = 10;

pub(super) struct Liveness {
    timers: Vec<StepTimer>,
    /// `millrace.liveness.timeout.ms`
    timeout: Duration,
}

impl Liveness {
    /// Watches the raft workers with these timers, and the current runtime until `stop` is
    /// canceled.
    pub fn watch(
        mut timers: Vec<StepTimer>,
        timeout: Duration,
        stop: CancellationToken,
    ) -> Liveness {
        let runtime = StepTimer::new("clients");
        timers.push(runtime.clone());
        tokio::spawn(stop.run_until_cancelled_owned(async move {
            loop {
                let _step = runtime.start();
                tokio::time::sleep(timeout / CHECKS_PER_TIMEOUT).await;
            }
        }));
        Liveness { timers, timeout }
    }

    /// Describes the first stuck thread, if there is one.
    pub fn check(&self) -> Result<(), String> {
        for timer in &self.timers {
            let thread = timer.thread();
            let elapsed = timer.elapsed();
            if elapsed >= self.timeout {
                let ms = elapsed.as_millis();
                return Err(format!(
                    "thread '{thread}' has made no progress for {ms} ms"
                ));
            }
        }
        Ok(())
    }
}
