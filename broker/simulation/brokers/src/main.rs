//! Runs three to five real brokers and their clients in one process, under faults. A seed chooses
//! the settings, the workload, the faults and the order of all events, so a failure can be
//! replayed.
//!
//! - [`os`] simulates threads, clocks and the network. [`volume`] and [`bucket`] store the data.
//! - [`plan`] derives a run's parameters from its seed, and [`run`] goes through its phases.
//! - [`cluster`] starts and stops the brokers, and [`faults`] breaks and heals them.
//! - [`workload`] has the clients, which record what they are told in the [`ledger`].
//! - [`checks`] has the general properties of safety and liveness. None knows a particular bug.
//! - [`runner`] runs each seed in a child process.
//!
//! `docs/design/simulation.md` explains the design, and what it cannot find.

/// Ends the run as a failure.
macro_rules! fail {
    ($($message:tt)*) => {
        $crate::output::finish(Err(format!($($message)*)))
    };
}

/// Ends the run as a failure unless the condition holds.
macro_rules! check {
    ($condition:expr, $($message:tt)*) => {
        if !$condition {
            fail!($($message)*);
        }
    };
}

mod bucket;
mod checks;
mod clients;
mod cluster;
mod faults;
mod ledger;
mod os;
mod output;
mod plan;
mod run;
mod runner;
mod volume;
mod workload;

use clap::Parser as _;
use std::process::ExitCode;

fn main() -> ExitCode {
    let options = runner::Options::parse();
    millrace_process::exit_code("millrace-simulate", runner::run(&options))
}
