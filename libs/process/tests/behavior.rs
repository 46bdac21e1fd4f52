//! Tests the behavior in `docs/reference/processes.md`. Loggers, hooks and signal handlers are
//! global, so each test runs its program in a child process.

#![allow(clippy::unwrap_used)]

use millrace_process::{LogFormat, Logging, PanicPolicy, Shutdown, block_on};
use rustix::process::{Signal, getpid, kill_process};
use serde_json::Value;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus, Output, exit};
use std::time::Duration;
use tokio::runtime::Builder;

const CHILD_VARIABLE: &str = "PROCESS_TEST_CHILD";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Like [`run_in_child`], and returns the child's status and standard error.
fn run(log_variable: &str, program: impl AsyncFnOnce()) -> (ExitStatus, String) {
    let output = run_in_child(log_variable, program);
    (output.status, String::from_utf8(output.stderr).unwrap())
}

/// Runs the current test again in a child process, in which this call runs `program` and exits.
fn run_in_child(log_variable: &str, program: impl AsyncFnOnce()) -> Output {
    if std::env::var_os(CHILD_VARIABLE).is_some() {
        let main = async { tokio::time::timeout(TIMEOUT, program()).await };
        let finished = block_on(&mut Builder::new_current_thread(), main).unwrap();
        finished.expect("the program finishes in time");
        exit(0);
    }
    Command::new("sh")
        .args(["-c", r#"ulimit -c 0; exec "$0" "$1" --exact --nocapture"#])
        .arg(std::env::current_exe().unwrap())
        .arg(std::thread::current().name().unwrap())
        .env(CHILD_VARIABLE, "1")
        .env("MILLRACE_LOG", log_variable)
        .output()
        .unwrap()
}

fn raise(signal: Signal) {
    kill_process(getpid(), signal).unwrap();
}

#[test]
fn log_is_flat_json_without_a_terminal() {
    let (_, log) = run("", async || {
        Logging::new("info").install().unwrap();
        let _span = tracing::info_span!("directory", path = "/data").entered();
        tracing::info!(port = 9092, "listening");
    });
    let line: Value = serde_json::from_str(&log).unwrap();
    assert_eq!(line["level"], "INFO");
    assert_eq!(line["message"], "listening");
    assert_eq!(line["port"], 9092);
    assert_eq!(line["span"]["path"], "/data");
}

#[test]
fn text_has_no_colors_without_a_terminal() {
    let (_, log) = run("", async || {
        let mut logging = Logging::new("info");
        logging.format = Some(LogFormat::Text);
        logging.install().unwrap();
        tracing::info!("listening");
    });
    assert!(log.ends_with(" INFO behavior: listening\n"), "{log:?}");
}

#[test]
fn variable_replaces_the_default_filter_and_only_the_library_levels_that_it_names() {
    for (variable, lines) in [("", 0), ("debug", 1), ("debug,library=info", 2)] {
        let (status, log) = run(variable, async || {
            let mut logging = Logging::new("info");
            logging.library_levels = "library=error";
            logging.install().unwrap();
            tracing::debug!("from the program");
            tracing::info!(target: "library", "from the library");
        });
        assert!(status.success(), "{log}");
        assert_eq!(log.lines().count(), lines, "{variable}: {log}");
    }
}

#[test]
fn misspelled_log_level_is_an_error() {
    let (_, log) = run("inof", async || {
        let installed = Logging::new("info").install().map(drop);
        let code = millrace_process::exit_code("program", installed);
        assert_eq!(code, std::process::ExitCode::FAILURE);
    });
    let expected = "program: MILLRACE_LOG: \"inof\" is not a log level";
    assert!(log.starts_with(expected), "{log}");
}

async fn panic_in_a_task(policy: PanicPolicy) {
    Logging::new("info").install().unwrap();
    policy.install();
    let task = tokio::spawn(async { panic!("the injected reason") });
    assert!(task.await.is_err());
}

#[test]
fn abort_policy_reports_the_panic_even_if_logging_is_off() {
    let (status, log) = run("off", async || panic_in_a_task(PanicPolicy::Abort).await);
    assert_eq!(status.signal(), Some(Signal::ABORT.as_raw()));
    assert!(log.contains("the injected reason"), "{log}");
}

#[test]
fn abort_policy_spares_only_contained_panics() {
    let (status, log) = run("", async || {
        PanicPolicy::Abort.install();
        let contained = millrace_process::contain_panic(async { panic!("the first reason") });
        assert_eq!(contained.await, None::<()>);
        panic!("the second reason");
    });
    assert_eq!(status.signal(), Some(Signal::ABORT.as_raw()));
    assert!(log.contains("the first reason"), "{log}");
    assert!(log.contains("the second reason"), "{log}");
}

#[test]
fn unwind_policy_logs_the_panic_and_continues() {
    let (status, log) = run("", async || panic_in_a_task(PanicPolicy::Unwind).await);
    assert!(status.success(), "{log}");
    let line: Value = serde_json::from_str(&log).unwrap();
    assert_eq!(line["level"], "ERROR");
    assert_eq!(line["reason"], "the injected reason");
}

async fn stop_on(signal: Signal) {
    let shutdown = Shutdown::listen().unwrap();
    raise(signal);
    shutdown.token().cancelled().await;
    exit(shutdown.requested().await.exit_code().into());
}

#[test]
fn sigterm_requests_a_shutdown() {
    let (status, log) = run("", async || stop_on(Signal::TERM).await);
    assert_eq!(status.code(), Some(143), "{log}");
}

#[test]
fn sigint_requests_a_shutdown() {
    let (status, log) = run("", async || stop_on(Signal::INT).await);
    assert_eq!(status.code(), Some(130), "{log}");
}

#[test]
fn later_signal_ends_a_blocked_process_but_an_immediate_duplicate_does_not() {
    let (status, log) = run("", async || {
        Logging::new("info").install().unwrap();
        let shutdown = Shutdown::listen().unwrap();
        raise(Signal::TERM);
        raise(Signal::INT);
        shutdown.requested().await;
        std::thread::sleep(Duration::from_millis(500));
        tracing::info!("still stopping");
        raise(Signal::INT);
        std::thread::sleep(TIMEOUT);
    });
    assert_eq!(status.code(), Some(1), "{log}");
    for text in ["still stopping", "shutdown aborted by a second signal"] {
        assert!(log.contains(text), "{log}");
    }
}

#[test]
fn second_signal_runs_no_exit_handlers() {
    let output = run_in_child("", async || {
        let shutdown = Shutdown::listen().unwrap();
        raise(Signal::TERM);
        shutdown.requested().await;
        // A normal exit flushes this unfinished line, just before it runs the static destructors.
        print!("buffered text");
        loop {
            raise(Signal::TERM);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    assert_eq!(output.status.code(), Some(1));
    assert!(!String::from_utf8_lossy(&output.stdout).contains("buffered text"));
}
