//! A multi-call binary that implements Kafka's command-line tools, with the same options and
//! machine-readable output.
//!
//! The tool is selected by the program name (`kafka-topics`, `kafka-topics.sh`) or else by the
//! first argument. [`TOOLS`] maps each name to its module. The tools talk to brokers only through
//! the Kafka protocol.

mod acls;
mod api_versions;
mod args;
mod balancer;
mod client_metrics;
mod cluster_tool;
mod configs;
mod connect;
mod console;
mod consumer_groups;
mod delegation_tokens;
mod delete_records;
mod failure;
mod features;
mod get_offsets;
mod group_tables;
mod groups;
mod json_file;
mod leader_election;
mod log;
mod log_dirs;
mod metadata_quorum;
mod pattern;
mod perf;
mod principals;
mod reassign;
mod server;
mod share_groups;
mod storage;
mod streams_groups;
mod streams_reset;
mod table;
mod topics;
mod transactions;
mod verifiable;
mod zookeeper;

use failure::Failure;
use millrace_process::PanicPolicy;
use std::future::Future;
use std::io::{self, BufWriter, Stdout, Write};
use std::path::Path;
use std::pin::Pin;
use std::process::ExitCode;
use tokio::runtime::Builder;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Where a tool writes its results: standard output, or a buffer in tests.
pub type Output = dyn Write + Send;

type ToolFuture<'a> = Pin<Box<dyn Future<Output = Result<(), Failure>> + 'a>>;

struct Tool {
    name: &'static str,
    run: for<'a> fn(&'a [String], &'a mut Output) -> ToolFuture<'a>,
}

macro_rules! tools {
    ($($name:literal => $run:path,)*) => {
        &[$(Tool { name: $name, run: |args, out| Box::pin($run(args, out)) },)*]
    };
}

const TOOLS: &[Tool] = tools! {
    "kafka-acls" => acls::run,
    "kafka-broker-api-versions" => api_versions::run,
    "kafka-client-metrics" => client_metrics::run,
    "kafka-cluster" => cluster_tool::run,
    "kafka-configs" => configs::run,
    "kafka-console-consumer" => console::consumer::run,
    "kafka-console-producer" => console::producer::run,
    "kafka-console-share-consumer" => console::share_consumer::run,
    "kafka-consumer-groups" => consumer_groups::run,
    "kafka-consumer-perf-test" => perf::consumer::run,
    "kafka-delegation-tokens" => delegation_tokens::run,
    "kafka-delete-records" => delete_records::run,
    "kafka-dump-log" => server::dump_log,
    "kafka-e2e-latency" => perf::end_to_end::run,
    "kafka-features" => features::run,
    "kafka-get-offsets" => get_offsets::run,
    "kafka-groups" => groups::run,
    "kafka-leader-election" => leader_election::run,
    "kafka-log-dirs" => log_dirs::run,
    "kafka-metadata-quorum" => metadata_quorum::run,
    "kafka-producer-perf-test" => perf::producer::run,
    "kafka-reassign-partitions" => reassign::run,
    "kafka-server-start" => server::start,
    "kafka-server-stop" => server::stop,
    "kafka-share-consumer-perf-test" => perf::share_consumer::run,
    "kafka-share-groups" => share_groups::run,
    "kafka-storage" => storage::run,
    "kafka-streams-application-reset" => streams_reset::run,
    "kafka-streams-groups" => streams_groups::run,
    "kafka-topics" => topics::run,
    "kafka-transactions" => transactions::run,
    "kafka-verifiable-consumer" => verifiable::consumer::run,
    "kafka-verifiable-producer" => verifiable::producer::run,
    "kafka-verifiable-share-consumer" => verifiable::share_consumer::run,
    "millrace-balancer" => balancer::run,
    "millrace-principals" => principals::run,
    "zookeeper-server-start" => zookeeper::start,
    "zookeeper-server-stop" => zookeeper::stop,
};

fn find_tool(name: &str) -> Option<&'static Tool> {
    let name = tool_name(name);
    TOOLS.iter().find(|tool| tool.name == name)
}

/// Strips the directory and the `.sh` suffix from a program name.
fn tool_name(name: &str) -> &str {
    let file = Path::new(name)
        .file_name()
        .and_then(|file| file.to_str())
        .unwrap_or_default();
    file.trim_suffix(".sh")
}

fn main() -> ExitCode {
    if let Err(error) = log::init() {
        return millrace_process::exit_code("millrace-tools", Err(error));
    }
    PanicPolicy::Unwind.install();
    millrace_gssapi::install();

    // The program's name selects the tool, or else the first argument does.
    let args: Vec<String> = std::env::args_os()
        .map(|arg| arg.to_string_lossy().into_owned())
        .collect();
    let by_program_name = args
        .first()
        .and_then(|name| find_tool(name))
        .map(|tool| (tool, 1));
    let by_first_arg = args
        .get(1)
        .and_then(|name| find_tool(name))
        .map(|tool| (tool, 2));
    let Some((tool, args_start)) = by_program_name.or(by_first_arg) else {
        return print_tool_list(args.get(1).map(String::as_str));
    };

    let mut out: BufWriter<Stdout> = BufWriter::with_capacity(64 << 10, io::stdout());
    let running = (tool.run)(&args[args_start..], &mut out);
    let result = millrace_process::block_on(&mut runtime(tool), running)
        .unwrap_or_else(|error| Err(error.into()));

    // Output that cannot be written, for example to a full disk, is also a failure.
    let failure = match result.and_then(|()| Ok(out.flush()?)) {
        Ok(()) => Failure::silent(failure::final_exit_code()),
        Err(failure) => failure,
    };
    if !failure.stdout.is_empty() {
        let _ = writeln!(out, "{}", failure.stdout);
    }
    let _ = out.flush();
    if !failure.stderr.is_empty() {
        eprintln!("{}", failure.stderr);
    }
    ExitCode::from(failure.exit_code)
}

/// Chooses the runtime for a tool. The performance tests run on a single thread, because handing a
/// record to another thread costs more than processing it. The other tools get worker threads, so
/// that heartbeats continue while output is blocked.
fn runtime(tool: &Tool) -> Builder {
    if tool.name.ends_with("-perf-test") {
        return Builder::new_current_thread();
    }
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(2);
    builder
}

fn print_tool_list(name: Option<&str>) -> ExitCode {
    if let Some(name) = name.filter(|name| !matches!(*name, "--help" | "-h" | "help")) {
        eprintln!("unknown tool \"{name}\". Available tools:");
    } else {
        eprintln!("usage: millrace-tools <tool> [options]\nAvailable tools:");
    }
    for tool in TOOLS {
        eprintln!("  {}", tool.name);
    }
    ExitCode::FAILURE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tool_is_found_by_symlink_name() {
        for name in [
            "kafka-topics",
            "kafka-topics.sh",
            "/opt/bin/kafka-topics.sh",
        ] {
            assert_eq!(
                find_tool(name).map(|tool| tool.name),
                Some("kafka-topics"),
                "{name}"
            );
        }
        assert!(find_tool("millrace-tools").is_none());
        assert!(find_tool("").is_none());
    }
}
