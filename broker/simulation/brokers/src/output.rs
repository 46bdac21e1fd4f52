//! The output of a run: the logs of all hosts with the simulated time, and the verdict.

use crate::checks::warnings;
use crate::cluster::broker_on;
use crate::os;
use crate::plan::BrokerId;
use std::fmt::{self, Write as _};
use std::io::Write as _;
use std::sync::atomic::{AtomicI32, Ordering};
use tokio::sync::Notify;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

/// The last broker that has logged an event of its own work.
static ACTIVE_BROKER: AtomicI32 = AtomicI32::new(0);
static BROKER_ACTIVITY: Notify = Notify::const_new();

/// Waits until a broker logs an event, and returns that broker.
pub async fn next_active_broker() -> BrokerId {
    BROKER_ACTIVITY.notified().await;
    ACTIVE_BROKER.load(Ordering::Relaxed)
}

/// Prints all logs. A warning of a broker that is not expected fails the run, and so does a panic.
pub fn install() {
    let filter = Targets::new()
        .with_default(LevelFilter::INFO)
        .with_target("millrace", LevelFilter::DEBUG)
        .with_target("millrace_api", LevelFilter::INFO);
    tracing_subscriber::registry()
        .with(filter)
        .with(Printer)
        .init();

    // The panic may have happened inside the simulated kernel, so the hook must not ask it.
    std::panic::set_hook(Box::new(|panic| {
        let message = panic.to_string().replace('\n', " ");
        exit(&format!("FAILED: a thread {message}"), 1)
    }));
}

/// Prints the verdict as the last line, and ends the real process.
pub fn finish(result: Result<(), String>) -> ! {
    let seconds = os::now().as_secs_f64();
    let os::Fingerprint { switches, hash } = os::fingerprint();
    match result {
        Ok(()) => {
            let verdict =
                format!("passed after {seconds:.1} s, {switches} turns, hash {hash:016x}");
            exit(&verdict, 0)
        }
        Err(reason) => exit(&format!("FAILED at {seconds:.6} s: {reason}"), 1),
    }
}

fn exit(verdict: &str, code: i32) -> ! {
    print(verdict);
    std::process::exit(code)
}

/// Prints a line. Nothing here ends the turn, so no killed thread keeps the lock of the output.
pub fn print(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

struct Printer;

impl<S: Subscriber> Layer<S> for Printer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = EventText(String::new());
        event.record(&mut text);
        let text = text.0.trim_start();

        let level = *event.metadata().level();
        let seconds = os::now().as_secs_f64();
        let broker = broker_on(os::current_host());
        let source = broker.map_or("clients".to_owned(), |id| format!("broker {id}"));
        print(&format!("{seconds:>10.6} {source:<8} {level:<5} {text}"));

        let Some(broker) = broker else {
            return;
        };
        let is_expected = level > Level::WARN || warnings::is_expected(broker, text);
        check!(is_expected, "unexpected warning of {source}: {text}");

        // Connections open and close all the time during a fault.
        if level == Level::INFO && !event.metadata().target().starts_with("millrace_rpc") {
            ACTIVE_BROKER.store(broker, Ordering::Relaxed);
            BROKER_ACTIVITY.notify_waiters();
        }
    }
}

/// The message of an event, followed by its fields.
struct EventText(String);

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.0, " {value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}
