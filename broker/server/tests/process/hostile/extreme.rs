//! Sends the generator's requests for every served API while a well-behaved client produces.
//!
//! The default run uses the newest version of each API and a small memory setting, which makes the
//! largest admitted requests small. `MILLRACE_TEST_FULL=1` adds the oldest version and uses the
//! default setting.

use super::client::Client;
use super::raw::{Connection, prepare_target};
use super::{SETTINGS, ServerProcess, flood, generator, input, peak_anonymous_bytes};
use futures_util::StreamExt as _;
use millrace_common::memory_plan::MemoryPlan;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const CONCURRENT_REQUESTS: usize = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn extreme_requests_stay_within_the_memory_limit() {
    let is_full = std::env::var_os("MILLRACE_TEST_FULL").is_some();
    let (plan, limit_bytes) = if is_full {
        (MemoryPlan::DEFAULT, 512 << 20)
    } else {
        // The limit allows for the memory of an idle broker.
        let total_bytes = 64 << 20;
        (MemoryPlan { total_bytes }, 112 << 20)
    };
    // By default the allocator keeps freed pages for a second, so the peak would depend on how
    // quickly the requests follow each other. The suite `isolation` runs with that default.
    let env = &[("MIMALLOC_PURGE_DELAY", "0")];
    let directory = tempfile::tempdir().expect("create temporary directory");
    let settings = format!(
        "{SETTINGS}millrace.memory.bytes={}\ngroup.initial.rebalance.delay.ms=0\n",
        plan.total_bytes
    );
    let server = ServerProcess::start_with_env(directory.path(), &settings, env);
    let address = server.address;
    let mut admin = Client::new(address).await;
    let mut good_client = Client::new(address).await;
    let stop = CancellationToken::new();
    let stopped = stop.clone();
    let round_trips = tokio::spawn(async move {
        let mut slowest = Duration::ZERO;
        while !stopped.is_cancelled() {
            slowest = slowest.max(
                good_client
                    .check_round_trip(flood::ROUND_TRIP_TIMEOUT)
                    .await,
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        slowest
    });

    for &api in millrace_api::SERVED {
        let started = Instant::now();
        let topic_id = prepare_target(&mut admin, address).await;
        let (oldest, newest) = api.versions().into_inner();
        let versions = BTreeSet::from([if is_full { oldest } else { newest }, newest]);
        let cases = versions
            .into_iter()
            .flat_map(|version| generator::cases(api, version));
        let send = |case: generator::Case| async move {
            let body = case.body(plan.max_request_bytes(), topic_id);
            let mut connection = Connection::open(address).await;
            connection
                .send(&input::request(api, case.version, &body))
                .await;
            usize::from(connection.receive().await.is_some())
        };
        let sent = futures_util::stream::iter(cases).map(send);
        let responses: Vec<usize> = sent.buffer_unordered(CONCURRENT_REQUESTS).collect().await;
        let answered: usize = responses.iter().sum();
        let peak = peak_anonymous_bytes(&server);
        println!(
            "{api}: {answered} of {} answered in {:?}, peak {} MiB",
            responses.len(),
            started.elapsed(),
            peak >> 20
        );
        assert!(
            2 * answered >= responses.len(),
            "most {api} requests must reach the handler"
        );
        assert!(peak < limit_bytes, "{} MiB after {api}", peak >> 20);
    }

    stop.cancel();
    let slowest = round_trips
        .await
        .expect("all writes of the well-behaved client succeed");
    println!("slowest round trip: {slowest:?}");
    let log = server.log();
    let errors: Vec<&str> = log
        .lines()
        .filter(|line| line.contains("\"level\":\"ERROR\""))
        .collect();
    assert!(errors.is_empty(), "{errors:?}");
    assert!(server.terminate().success());
}
