//! Faults that must stop the process or a log directory at once, and one that must not stop probes.

use crate::full_disk::{append, config, options, wait_until_ready};
use crate::support::ports::free_port;
use crate::support::wait::wait_until;
use millrace_common::ports::RaftGroupId;
use millrace_replica::Engine;
use millrace_rocksdb::RocksColumnFamilies;
use millrace_storage::column_families::ColumnFamilies as _;
use millrace_storage::keys::{RunId, RunNumber};
use millrace_wire::messages::{FindCoordinatorResponse, StrBytes};
use millrace_wire::{ApiKey, encode_response};
use rustix::process::Signal;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::channel;
use std::time::Duration;

/// Tells the child process where to panic.
const PANIC_ENV: &str = "MILLRACE_TEST_PANIC_IN";

#[test]
fn panic_in_a_thread_or_task_is_logged_and_ends_the_process() {
    if let Ok(place) = std::env::var(PANIC_ENV) {
        tracing_subscriber::fmt()
            .with_writer(std::io::stderr)
            .init();
        millrace_process::PanicPolicy::Abort.install();
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let fail = || panic!("the injected reason");
        let _: bool = match place.as_str() {
            "thread" => std::thread::spawn(fail).join().is_err(),
            _ => runtime
                .block_on(runtime.spawn(async move { fail() }))
                .is_err(),
        };
        return;
    }
    let test = "fail_fast::panic_in_a_thread_or_task_is_logged_and_ends_the_process";
    for place in ["thread", "task"] {
        let output = Command::new("sh")
            .args(["-c", r#"ulimit -c 0; exec "$0" "$1" --exact --nocapture"#])
            .arg(std::env::current_exe().expect("the path of the test binary"))
            .arg(test)
            .env(PANIC_ENV, place)
            .output()
            .expect("the child starts");
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            output.status.signal(),
            Some(Signal::ABORT.as_raw()),
            "{log}"
        );
        for text in ["ERROR", "the injected reason", "fail_fast.rs"] {
            assert!(log.contains(text), "{place}: {log}");
        }
    }
}

#[test]
fn error_message_that_quotes_the_longest_string_does_not_panic() {
    let mut response = FindCoordinatorResponse::default();
    response.error_message = Some(StrBytes::from_string("x".repeat(40_000)));
    assert!(encode_response(ApiKey::FindCoordinator, 3, 1, &response).is_ok());
}

#[test]
fn failed_write_of_a_run_takes_only_its_directory_offline() {
    let root = tempfile::tempdir().expect("a directory");
    let mut options = options(&root.path().join("a"));
    options.directories.push(root.path().join("b"));
    let engine = Engine::open(&options, &|_| config()).expect("the engine opens");
    let handles = engine
        .create(&[1, 2].map(|id| (RaftGroupId(id), config())))
        .expect("each directory gets one partition");
    for handle in &handles {
        wait_until_ready(handle, 0);
        append(handle, 0).expect("the directory is online");
    }
    // Without its directory, no run's file can be written.
    std::fs::remove_dir(root.path().join("a/families/runs")).expect("remove the directory");
    engine.seal_all();
    let failed = engine.directories().into_iter().map(|dir| dir.has_failed);
    assert_eq!(Vec::from_iter(failed), [true, false]);
    wait_until("the idle leader to step down", || {
        !handles[0].positions().is_serving_leader()
    });
    assert!(append(&handles[0], 1).is_err());
    append(&handles[1], 1).expect("the other directory is online");
}

#[test]
fn failed_background_compaction_is_reported_but_a_missing_run_is_not() {
    let dir = tempfile::tempdir().expect("a directory");
    let families = RocksColumnFamilies::open(dir.path()).expect("open");
    let (sender, failures) = channel();
    families.on_failure(Box::new(move |error| drop(sender.send(error.to_string()))));
    let missing = RunId {
        group: RaftGroupId(1),
        number: RunNumber(1),
    };
    assert!(families.append_to_run(missing, 100, 100).is_err());
    let flush_rows = || {
        let rows = Vec::from_iter((0..100).map(|key| (vec![key], Some(vec![0; 1000]))));
        families.put(&rows).and_then(|()| families.flush())
    };
    flush_rows().expect("the first file is written");
    let mut tables = std::fs::read_dir(dir.path())
        .expect("list")
        .flatten()
        .filter(|file| file.path().extension().is_some_and(|e| e == "sst"));
    let table = tables.next().expect("one SST file").path();
    let table = std::fs::File::options()
        .write(true)
        .open(table)
        .expect("open");
    table.write_all_at(b"corrupt", 50_000).expect("write");
    // The fourth file starts a compaction, which reads the corrupt block.
    (0..2).for_each(|_| flush_rows().expect("another file is written"));
    families.check_background_errors();
    assert!(failures.try_recv().is_err(), "nothing has failed yet");
    let _ = flush_rows();
    wait_until("the failure to be reported", || {
        families.check_background_errors();
        failures
            .try_recv()
            .is_ok_and(|error| error.contains("corrupt"))
    });
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn probe(port: u16, path: &str) -> std::io::Result<bool> {
    let mut socket = TcpStream::connect(("127.0.0.1", port))?;
    socket.set_read_timeout(Some(Duration::from_secs(10)))?;
    socket.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    socket.read_to_string(&mut response)?;
    Ok(response.contains(" 200 OK"))
}

#[test]
fn client_connections_leave_file_descriptors_for_probes() {
    let dir = tempfile::tempdir().expect("a directory");
    let clients = free_port();
    let metrics = free_port();
    let text = format!(
        "node.id=1\nlisteners=PLAINTEXT://127.0.0.1:{clients}\nlog.dirs={}\n\
         millrace.metrics.listener=127.0.0.1:{metrics}\nmillrace.control.listener=\n\
         millrace.min.free.bytes=0\nsocket.listen.backlog.size=1024\n",
        dir.path().join("data").display()
    );
    let settings = dir.path().join("server.properties");
    std::fs::write(&settings, text).expect("write the settings");
    let broker = Command::new("sh")
        .args(["-c", r#"ulimit -n 400; exec "$0" server "$1""#])
        .arg(env!("CARGO_BIN_EXE_millrace"))
        .arg(settings)
        .stderr(Stdio::null())
        .spawn();
    let _broker = KillOnDrop(broker.expect("the broker starts"));
    wait_until("the broker to serve", || {
        probe(metrics, "/readyz").unwrap_or(false)
    });
    let connect = |_| TcpStream::connect(("127.0.0.1", clients)).expect("connect");
    let mut flood = Vec::from_iter((0..450).map(connect));
    let last = flood.last_mut().expect("a connection");
    last.set_read_timeout(Some(Duration::from_secs(10)))
        .expect("set a timeout");
    assert_eq!(last.read(&mut [0]).expect("the broker closes it"), 0);
    assert!(probe(metrics, "/healthz").expect("the probe gets a response"));
}
