//! Starts operators against the fake API server, drives their clock, and checks their log.

mod admin;
mod api_server;
mod broker;
mod image_checks;
mod managed_fields;
mod objects;
mod registry;
mod store;
mod tools;

pub use admin::{FAILING_IP, PANICKING_IP, SILENT_IP};
pub use api_server::{Fault, SERVER_ERROR};
pub use broker::Broker;
pub use image_checks::supports_level;
pub use managed_fields::{field, leaf_paths};
pub use objects::{CLUSTER, STATEFUL_SET};

use admin::FakeAdmin;
use api_server::FakeApiServer;
use clap::{Args as _, FromArgMatches as _};
use millrace_client::address::Address;
use millrace_client::wire::ApiKey;
use millrace_client::{Client, ClientConfig};
use millrace_operator::admin::AdminServer;
use millrace_operator::clients::KafkaTransport;
use millrace_operator::run;
use millrace_operator::settings::Settings;
use parking_lot::Mutex;
use registry::FakeRegistry;
use serde_json::Value;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tempfile::NamedTempFile;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::LocalPoolHandle;
use tracing::subscriber::DefaultGuard;

/// The step by which the paused clock advances.
const TICK: Duration = Duration::from_millis(25);

/// The limit for a wait, on the paused clock. It is shorter than the periodic resync of clusters,
/// topics and users, so that a resync cannot hide a missing trigger.
const WAIT_TIMEOUT: Duration = Duration::from_secs(100);

pub struct Harness {
    pub api: FakeApiServer,
    pub admin: FakeAdmin,
    pub registry: Arc<Mutex<FakeRegistry>>,
    /// The command line of the next operator that starts.
    pub arguments: Vec<&'static str>,
    operator: Option<JoinHandle<anyhow::Result<()>>>,
    /// Holds the metrics of the current operator.
    probes: AdminServer,
    stop: CancellationToken,
    /// Declared first so that it stops while its controller is still running.
    second_broker: Option<Broker>,
    broker: Option<Broker>,
    kafka_thread: LocalPoolHandle,
    /// The runtime of that thread.
    kafka_runtime: Handle,
    allowed_warnings: Vec<&'static str>,
    log: NamedTempFile,
    _subscriber: DefaultGuard,
}

impl Harness {
    /// Starts an operator whose Kafka connections are refused.
    pub fn without_broker() -> Harness {
        Harness::new(None)
    }

    /// Starts an operator whose Kafka connections go to a real broker.
    pub fn with_broker() -> Harness {
        Harness::new(Some(Broker::start()))
    }

    /// Starts an operator and a cluster of two real brokers with these `name=value` settings.
    pub fn with_two_brokers(settings: &[&str]) -> Harness {
        let [first, second] = Broker::start_pair(settings);
        let mut harness = Harness::new(Some(first));
        harness.second_broker = Some(second);
        harness
    }

    fn new(broker: Option<Broker>) -> Harness {
        let log = NamedTempFile::new().expect("a temporary file");
        let subscriber = tracing_subscriber::fmt()
            .with_ansi(false)
            .with_writer(log.reopen().expect("the log opens"));
        let kafka_thread = LocalPoolHandle::new(1);
        let (sender, kafka_runtime) = mpsc::channel();
        kafka_thread.spawn_pinned(move || async move { sender.send(Handle::current()) });
        let mut harness = Harness {
            api: FakeApiServer::default(),
            admin: FakeAdmin::default(),
            registry: Arc::default(),
            arguments: vec!["operator", "--rollout-soak-seconds=0"],
            operator: None,
            probes: AdminServer::default(),
            stop: CancellationToken::new(),
            second_broker: None,
            broker,
            kafka_thread,
            kafka_runtime: kafka_runtime.recv().expect("the Kafka thread runs"),
            allowed_warnings: Vec::new(),
            log,
            _subscriber: tracing::subscriber::set_default(subscriber.finish()),
        };
        harness.start_operator(harness.broker.is_some());
        harness
    }

    /// Allows warnings that contain this text. Any other warning fails the test.
    pub fn allow_warning(&mut self, text: &'static str) {
        self.allowed_warnings.push(text);
    }

    fn start_operator(&mut self, reaches_broker: bool) {
        let config = if reaches_broker {
            self.client_config()
        } else {
            let mut config = ClientConfig::new(vec![Address::new("127.0.0.1", 1)]);
            config.api_timeout = Duration::ZERO;
            config
        };
        let admin = self.admin.clone();
        let registry = self.registry.clone();
        let kafka = KafkaTransport {
            registry_call: Arc::new(move |pod, request| registry.lock().call(pod, request)),
            admin_get: Arc::new(move |ip, path| admin.get_from(ip, &path)),
            thread: self.kafka_thread.clone(),
            new_client: Arc::new(move |requested| {
                Client::new(ClientConfig {
                    memory_meter: requested.memory_meter,
                    ..config.clone()
                })
            }),
        };
        let command = Settings::augment_args(clap::Command::new("operator"));
        let settings = Settings::from_arg_matches(&command.get_matches_from(&self.arguments))
            .expect("valid settings");
        self.stop = CancellationToken::new();
        let client = self.api.client();
        let stop = self.stop.clone();
        self.probes = AdminServer::default();
        let probes = self.probes.clone();
        self.operator = Some(tokio::spawn(async move {
            run::lead(&settings, client, kafka, &probes, &stop).await
        }));
    }

    pub fn has_exited(&self) -> bool {
        self.operator.as_ref().expect("an operator").is_finished()
    }

    pub async fn stop_operator(&mut self) -> anyhow::Result<()> {
        self.stop.cancel();
        let operator = self.operator.take().expect("an operator");
        self.wait_until("the shutdown", || operator.is_finished())
            .await;
        operator.await?
    }

    /// Replaces the operator with one that reaches the broker, if there is one.
    pub async fn restart_operator(&mut self) {
        self.stop_operator().await.expect("a clean shutdown");
        self.start_operator(self.broker.is_some());
    }

    /// Replaces the operator with one whose Kafka connections are refused.
    pub async fn restart_operator_without_broker(&mut self) {
        self.stop_operator().await.expect("a clean shutdown");
        self.start_operator(false);
    }

    /// Restarts the broker on its data and its port, with these `name=value` settings.
    pub fn restart_broker(&mut self, settings: Vec<String>) {
        self.broker.as_mut().expect("a broker").restart(settings);
    }

    pub fn client_config(&self) -> ClientConfig {
        let broker = self.broker.as_ref().expect("a broker");
        ClientConfig::new(vec![broker.address.clone()])
    }

    /// Returns how many requests of an API the broker has answered.
    pub fn kafka_requests(&self, api: ApiKey) -> usize {
        (self.broker.as_ref().expect("a broker").count_requests)(api) as usize
    }

    /// Runs an operation on the broker, as an administrator would.
    pub async fn kafka<T: Send + 'static>(
        &self,
        operation: impl AsyncFnOnce(Client) -> Result<T, millrace_client::Error> + Send + 'static,
    ) -> T {
        let client = Client::new(self.client_config());
        let task = self
            .kafka_thread
            .spawn_pinned(move || async move { operation(client).await });
        while !task.is_finished() {
            pass_real_time().await;
        }
        task.await.expect("no panic").expect("a Kafka response")
    }

    /// Advances the clock by one step. The clock stands still during Kafka requests, which take
    /// real time, so that a slow machine causes no timeouts.
    async fn tick(&self) {
        tokio::time::sleep(TICK).await;
        while self.kafka_thread.get_task_loads_for_each_worker() != [0] {
            pass_real_time().await;
        }
        // The thread pool stops counting a request just before it wakes the caller, and its thread
        // may be preempted in between. A round trip through that thread waits for the wakeup.
        let (sender, receiver) = mpsc::channel();
        self.kafka_runtime.spawn(async move { sender.send(()) });
        receiver.recv().expect("the Kafka thread runs");
    }

    pub async fn run_for_secs(&self, seconds: u64) {
        let end = Instant::now() + Duration::from_secs(seconds);
        while Instant::now() < end {
            self.tick().await;
        }
    }

    pub async fn wait_until(&self, what: &str, is_done: impl Fn() -> bool) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while !is_done() {
            assert!(Instant::now() < deadline, "timed out waiting for {what}");
            self.tick().await;
        }
    }

    pub async fn wait_for_object(&self, path: &str) {
        self.wait_until(path, || self.exists(path)).await;
    }

    pub async fn wait_for_deletion(&self, path: &str) {
        let what = format!("the deletion of {path}");
        self.wait_until(&what, || !self.exists(path)).await;
    }

    /// Waits until the `Ready` condition has this reason for the current spec, and returns its
    /// message. Checks that the condition is true only for the reason `Ready`.
    pub async fn wait_for_reason(&self, path: &str, reason: &str) -> String {
        let has_reason = || {
            let object = self.get(path);
            let ready = ready_condition(&object["status"]);
            ready["reason"] == reason
                && ready["observedGeneration"] == object["metadata"]["generation"]
        };
        self.wait_until(&format!("{path} to be {reason}"), has_reason)
            .await;
        let ready = ready_condition(&self.get(path)["status"]);
        assert_eq!(ready["status"] == "True", reason == "Ready", "{ready}");
        ready["message"].as_str().expect("a message").to_owned()
    }

    /// Returns the value of one of the operator's gauges for `CLUSTER`.
    pub fn cluster_gauge(&self, name: &str) -> Option<i64> {
        let page = self.metrics_page();
        let series = format!("millrace_operator_{name}{{kafka_cluster=\"kafka/events\"}} ");
        page.lines()
            .find_map(|line| line.strip_prefix(&series)?.parse().ok())
    }

    pub fn metrics_page(&self) -> String {
        self.probes.metrics.render().expect("a page")
    }

    pub fn count_in_log(&self, text: &str) -> usize {
        let log = std::fs::read_to_string(self.log.path()).expect("the log is readable");
        log.matches(text).count()
    }

    /// Checks that the operator attempts no write during the next seconds.
    pub async fn assert_no_writes_for_secs(&self, seconds: u64) {
        self.api.take_writes();
        self.run_for_secs(seconds).await;
        assert_eq!(self.api.take_writes(), [""; 0]);
    }
}

impl Drop for Harness {
    fn drop(&mut self) {
        // The operator would otherwise keep running, and write to the log of a test's next harness.
        self.stop.cancel();
        if let Some(operator) = &self.operator {
            operator.abort();
        }

        let log = std::fs::read_to_string(self.log.path()).expect("the log is readable");
        println!("{log}");
        if std::thread::panicking() {
            return;
        }
        assert!(!log.is_empty(), "the operator logged nothing");
        for line in log.lines() {
            let is_warning = line.contains(" WARN ") || line.contains(" ERROR ");
            let is_allowed = self.allowed_warnings.iter().any(|text| line.contains(text));
            assert!(!is_warning || is_allowed, "unexpected warning: {line}");
        }
    }
}

/// Lets other threads and tasks run. The paused clock does not advance while a task is runnable.
async fn pass_real_time() {
    std::thread::sleep(Duration::from_micros(200));
    tokio::task::yield_now().await;
}

/// Returns the `Ready` condition of a status, or `null`.
pub fn ready_condition(status: &Value) -> Value {
    status["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|condition| condition["type"] == "Ready")
        .cloned()
        .unwrap_or_default()
}

#[tokio::test(start_paused = true)]
async fn clock_stands_still_until_a_finished_kafka_request_has_woken_its_caller() {
    /// Takes as long to wake as if the thread had been preempted.
    #[derive(Default)]
    struct SlowWaker(std::sync::OnceLock<()>);

    impl std::task::Wake for SlowWaker {
        fn wake(self: Arc<Self>) {
            std::thread::sleep(Duration::from_millis(500));
            self.0.get_or_init(|| ());
        }
    }

    let harness = Harness::without_broker();
    harness.run_for_secs(1).await;
    let (respond, response) = tokio::sync::oneshot::channel::<()>();
    let mut request = harness.kafka_thread.spawn_pinned(move || response);
    let caller = Arc::new(SlowWaker::default());
    let waker = caller.clone().into();
    let mut context = std::task::Context::from_waker(&waker);
    assert!(
        std::pin::Pin::new(&mut request)
            .poll(&mut context)
            .is_pending()
    );
    drop(respond);
    harness.tick().await;
    assert!(caller.0.get().is_some());
}
