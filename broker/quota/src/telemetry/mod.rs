//! Client telemetry (KIP-714): matches clients to subscriptions, validates their pushes and stores
//! the pushed metrics.
//!
//! Subscriptions are cluster configs (`client-metrics`). Pushed metrics are exposed only by the
//! broker that received them. [`TelemetryState`] takes the time as a parameter and follows the
//! rules of Kafka's `ClientMetricsManager`. [`Telemetry`] is the handle shared by request handlers
//! and `/metrics`.

pub mod otlp;
pub mod series;

use millrace_common::ports::Index;
use millrace_config::{ClientMetricsSettings, ClientSelector};
use millrace_limits::{AllowanceRule, Holder, Ledger, Pattern, WorkBudget};
use millrace_metadata::MetadataImage;
use otlp::MalformedPayload;
use parking_lot::{Mutex, MutexGuard};
use series::{Series, SeriesStore};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// The memory limit for the distinct lists of metric names that instances refer to.
const MAX_METRIC_LIST_BYTES: usize = 8 << 20;

/// An instance and its metrics expire after three push intervals of inactivity, but no sooner than
/// this.
const MIN_EXPIRY: Duration = Duration::from_secs(60);

/// How often to check for expired instances.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The push interval for clients that match no subscription. They check again after this long.
const DEFAULT_INTERVAL_MS: i32 = 5 * 60 * 1000;

/// The data points of a push beyond this number are dropped and counted.
const MAX_SAMPLES_PER_PUSH: usize = 10_000;

/// The budget for matching a client against one subscription. Beyond it, the client does not match.
const MATCH_STEPS: usize = 100_000;

const ALL_METRICS: &str = "*";

/// The attributes of a client that subscriptions match against.
#[derive(Clone, Debug)]
pub struct TelemetryClient {
    pub holder: Holder,
    pub client_id: String,
    pub instance: Uuid,
    pub software_name: String,
    pub software_version: String,
    pub source_address: String,
    pub source_port: u16,
}

impl TelemetryClient {
    fn matches(&self, selectors: &BTreeMap<ClientSelector, Pattern>) -> bool {
        let budget = WorkBudget::new(MATCH_STEPS);
        selectors.iter().all(|(selector, pattern)| {
            let value = match selector {
                ClientSelector::ClientId => &self.client_id,
                ClientSelector::ClientInstanceId => &millrace_wire::uuid::to_text(self.instance),
                ClientSelector::SoftwareName => &self.software_name,
                ClientSelector::SoftwareVersion => &self.software_version,
                ClientSelector::SourceAddress => &self.source_address,
                ClientSelector::SourcePort => &self.source_port.to_string(),
            };
            pattern.matches(value, &budget) == Ok(true)
        })
    }
}

/// The metrics that a client must push, merged from all subscriptions that match it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    pub id: i32,
    pub interval_ms: i32,
    /// Metric name prefixes.
    pub metrics: Arc<[String]>,
}

impl Subscription {
    fn includes(&self, metric: &str) -> bool {
        self.metrics
            .iter()
            .any(|prefix| prefix == ALL_METRICS || metric.starts_with(prefix.as_str()))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TelemetryError {
    #[error("the request arrived before the push interval elapsed")]
    TooSoon,
    #[error("the client has already sent its terminating push")]
    Terminated,
    #[error("the client instance ID belongs to another principal")]
    ForeignInstance,
    #[error("the subscription has changed")]
    UnknownSubscription,
    #[error("unknown compression type")]
    UnsupportedCompression,
    #[error("the payload exceeds telemetry.max.bytes")]
    TooLarge,
}

/// The fields of a push that are validated before its metrics are decoded.
#[derive(Clone, Copy, Debug)]
pub struct PushInfo {
    pub subscription_id: i32,
    pub is_terminating: bool,
    pub is_compression_known: bool,
    pub bytes: usize,
    pub max_bytes: usize,
}

#[derive(Debug)]
struct ClientInstance {
    owner: Arc<str>,
    /// The generation of the subscriptions that `subscription` was computed from.
    generation: u64,
    subscription: Subscription,
    subscribed_at: Option<Instant>,
    pushed_at: Option<Instant>,
    last_seen: Instant,
    last_error: Option<TelemetryError>,
    is_terminating: bool,
}

impl ClientInstance {
    fn interval(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.subscription.interval_ms).unwrap_or(0))
    }

    fn is_expired(&self, now: Instant) -> bool {
        let expiry = (3 * self.interval()).max(MIN_EXPIRY);
        now.saturating_duration_since(self.last_seen) > expiry
    }
}

#[derive(Debug)]
struct CompiledSubscription {
    settings: ClientMetricsSettings,
    /// `None` if a stored pattern is no longer valid. Such a subscription matches no client.
    selectors: Option<BTreeMap<ClientSelector, Pattern>>,
}

#[derive(Debug)]
pub struct TelemetryState {
    /// The version of the metadata image that the subscriptions came from.
    version: Option<Index>,
    generation: u64,
    subscriptions: BTreeMap<String, CompiledSubscription>,
    instances: HashMap<Uuid, ClientInstance>,
    instance_ledger: Ledger,
    /// Instances share equal lists of metric names, because a list can be large.
    metric_lists: HashSet<Arc<[String]>>,
    metric_list_bytes: usize,
    store: SeriesStore,
    next_sweep: Option<Instant>,
}

impl TelemetryState {
    fn new(max_instances: usize, rule: AllowanceRule) -> TelemetryState {
        TelemetryState {
            version: None,
            generation: 0,
            subscriptions: BTreeMap::new(),
            instances: HashMap::new(),
            metric_lists: HashSet::new(),
            metric_list_bytes: 0,
            store: SeriesStore::new(rule),
            instance_ledger: Ledger::new(max_instances, rule),
            next_sweep: None,
        }
    }

    /// Updates the subscriptions from the metadata image.
    fn update(&mut self, image: &MetadataImage) {
        // Concurrent requests can arrive here out of order, so ignore older images.
        if self.version >= Some(image.version) {
            return;
        }
        self.version = Some(image.version);
        let all = image.client_metrics().map(|(name, stored)| {
            let pairs = stored.iter().map(|(name, value)| (&**name, &**value));
            (name.to_owned(), ClientMetricsSettings::from_stored(pairs))
        });
        let all: BTreeMap<String, ClientMetricsSettings> = all.collect();
        let is_same = self
            .subscriptions
            .iter()
            .map(|(name, entry)| (name, &entry.settings))
            .eq(all.iter());
        if is_same {
            return;
        }
        self.generation += 1;
        let compile = |(name, settings): (String, ClientMetricsSettings)| {
            let selectors = match self.subscriptions.remove(&name) {
                Some(previous) if previous.settings == settings => previous.selectors,
                _ => settings.selectors(),
            };
            (
                name,
                CompiledSubscription {
                    settings,
                    selectors,
                },
            )
        };
        self.subscriptions = all.into_iter().map(compile).collect();
    }

    fn subscription(&self, client: &TelemetryClient) -> Subscription {
        let mut interval_ms = DEFAULT_INTERVAL_MS;
        let mut metrics = BTreeSet::new();
        for entry in self.subscriptions.values() {
            if entry
                .selectors
                .as_ref()
                .is_some_and(|selectors| client.matches(selectors))
            {
                interval_ms = interval_ms.min(entry.settings.interval_ms());
                metrics.extend(entry.settings.metrics().map(str::to_owned));
            }
        }
        if metrics.contains(ALL_METRICS) {
            metrics = BTreeSet::from([ALL_METRICS.to_owned()]);
        }
        let metrics: Arc<[String]> = metrics.into_iter().collect();
        let mut checksum = crc32c::crc32c(metrics.join(",").as_bytes());
        checksum = crc32c::crc32c_append(checksum, &interval_ms.to_be_bytes());
        checksum = crc32c::crc32c_append(checksum, client.instance.as_bytes());
        Subscription {
            id: checksum.cast_signed(),
            interval_ms,
            metrics,
        }
    }

    /// Returns the client's instance, creating it if it is new and resetting it if the
    /// subscriptions have changed.
    fn instance(
        &mut self,
        now: Instant,
        client: &TelemetryClient,
    ) -> Result<&mut ClientInstance, TelemetryError> {
        self.sweep(now);
        let known = self.instances.get(&client.instance);
        if known.is_some_and(|known| known.owner != *client.holder.name()) {
            return Err(TelemetryError::ForeignInstance);
        }
        if known.is_none_or(|known| known.generation != self.generation) {
            if known.is_none() && self.instance_ledger.check(&client.holder, 1).is_err() {
                self.evict_for(&client.holder);
            }
            let mut subscription = self.subscription(client);
            subscription.metrics = self.share(subscription.metrics);
            let instance = ClientInstance {
                owner: client.holder.name().clone(),
                generation: self.generation,
                subscription,
                subscribed_at: None,
                pushed_at: None,
                last_seen: now,
                last_error: None,
                is_terminating: false,
            };
            if self.instances.insert(client.instance, instance).is_none() {
                self.instance_ledger.add(client.holder.name(), 1);
            }
        }
        let instance = self
            .instances
            .get_mut(&client.instance)
            .expect("the instance exists or was just inserted");
        instance.last_seen = now;
        Ok(instance)
    }

    /// Returns the shared copy of a list. At the memory limit, all instances are evicted first.
    /// They are recreated with the same subscription on their next request.
    fn share(&mut self, metrics: Arc<[String]>) -> Arc<[String]> {
        if let Some(shared) = self.metric_lists.get(&metrics) {
            return shared.clone();
        }
        if self.metric_list_bytes > MAX_METRIC_LIST_BYTES {
            for (id, instance) in self.instances.drain() {
                self.instance_ledger.subtract(&instance.owner, 1);
                self.store.remove(&id);
            }
            self.metric_lists.clear();
            self.metric_list_bytes = 0;
        }
        let bytes = metrics.iter().map(|name| size_of::<String>() + name.len());
        self.metric_list_bytes += bytes.sum::<usize>();
        self.metric_lists.insert(metrics.clone());
        metrics
    }

    /// Evicts the holder's oldest instance or, if it has none, that of the largest holder.
    fn evict_for(&mut self, holder: &Holder) {
        let owner = self
            .instance_ledger
            .holdings()
            .iter()
            .max_by_key(|(name, held)| (*name == holder.name(), *held));
        let Some(owner) = owner.map(|(name, _)| name.clone()) else {
            return;
        };
        let owned = self
            .instances
            .iter()
            .filter(|(_, entry)| entry.owner == owner);
        if let Some((&id, _)) = owned.min_by_key(|(_, entry)| entry.last_seen) {
            self.instance_ledger.subtract(&owner, 1);
            self.instances.remove(&id);
            self.store.remove(&id);
        }
    }

    fn sweep(&mut self, now: Instant) {
        if self.next_sweep.is_some_and(|next| now < next) {
            return;
        }
        self.next_sweep = Some(now + SWEEP_INTERVAL);
        let store = &mut self.store;
        self.instances.retain(|id, instance| {
            let is_expired = instance.is_expired(now);
            if is_expired {
                store.remove(id);
                self.instance_ledger.subtract(&instance.owner, 1);
            }
            !is_expired
        });
    }

    fn get_subscription(
        &mut self,
        now: Instant,
        client: &TelemetryClient,
    ) -> Result<Subscription, TelemetryError> {
        let instance = self.instance(now, client)?;
        let last = instance.subscribed_at.max(instance.pushed_at);
        let is_due =
            last.is_none_or(|last| now.saturating_duration_since(last) >= instance.interval());
        if is_due {
            instance.subscribed_at = Some(now);
        } else if !matches!(
            instance.last_error,
            Some(TelemetryError::UnknownSubscription | TelemetryError::UnsupportedCompression)
        ) {
            return Err(TelemetryError::TooSoon);
        }
        instance.last_error = None;
        Ok(instance.subscription.clone())
    }

    fn push(
        &mut self,
        now: Instant,
        client: &TelemetryClient,
        push: &PushInfo,
    ) -> Result<Subscription, TelemetryError> {
        let instance = self.instance(now, client)?;
        let accepted = instance.accept(now, push);
        instance.last_error = accepted.err();
        accepted?;
        Ok(instance.subscription.clone())
    }
}

impl ClientInstance {
    fn accept(&mut self, now: Instant, push: &PushInfo) -> Result<(), TelemetryError> {
        if self.is_terminating {
            return Err(TelemetryError::Terminated);
        }
        // The first push after fetching a subscription may come at any time, because clients add
        // jitter.
        let is_first = self.subscribed_at > self.pushed_at;
        let is_due = self
            .pushed_at
            .is_none_or(|last| now.saturating_duration_since(last) >= self.interval());
        if is_first || is_due {
            self.pushed_at = Some(now);
        } else if !push.is_terminating {
            return Err(TelemetryError::TooSoon);
        }
        if push.subscription_id != self.subscription.id {
            return Err(TelemetryError::UnknownSubscription);
        }
        if !push.is_compression_known {
            return Err(TelemetryError::UnsupportedCompression);
        }
        if push.bytes > push.max_bytes {
            return Err(TelemetryError::TooLarge);
        }
        self.is_terminating = push.is_terminating;
        Ok(())
    }
}

/// The telemetry state shared by request handlers and `/metrics`.
#[derive(Debug)]
pub struct Telemetry(Mutex<TelemetryState>);

/// The stored client metrics, as exposed at `/metrics`.
#[derive(Debug)]
pub struct TelemetrySnapshot {
    pub instances: usize,
    pub series: Vec<Series>,
    pub dropped: u64,
}

impl Telemetry {
    /// Tracks up to `max_instances` clients. A principal at its allowance loses its least recently
    /// seen instance.
    pub fn new(max_instances: usize, rule: AllowanceRule) -> Telemetry {
        Telemetry(Mutex::new(TelemetryState::new(max_instances, rule)))
    }

    /// Returns the label and the ledger of each table that clients share.
    pub fn pools(&self) -> [(&'static str, Ledger); 2] {
        let state = self.state();
        [
            ("telemetry_instances", state.instance_ledger.clone()),
            ("telemetry_series", state.store.ledger.clone()),
        ]
    }

    fn state(&self) -> MutexGuard<'_, TelemetryState> {
        self.0.lock()
    }

    /// Returns the subscription that `client` must push for.
    pub fn get_subscription(
        &self,
        now: Instant,
        image: &MetadataImage,
        client: &TelemetryClient,
    ) -> Result<Subscription, TelemetryError> {
        let mut state = self.state();
        state.update(image);
        state.get_subscription(now, client)
    }

    /// Checks whether a push is accepted. The caller then passes its metrics to
    /// [`Telemetry::store`].
    pub fn push(
        &self,
        now: Instant,
        image: &MetadataImage,
        client: &TelemetryClient,
        push: &PushInfo,
    ) -> Result<Subscription, TelemetryError> {
        let mut state = self.state();
        state.update(image);
        state.push(now, client, push)
    }

    /// Stores the subscribed metrics in `payload` and ignores the others. Stores nothing if the
    /// payload is malformed.
    pub fn store(
        &self,
        client: &TelemetryClient,
        subscription: &Subscription,
        payload: &[u8],
    ) -> Result<(), MalformedPayload> {
        let mut samples = Vec::new();
        let mut dropped = 0;
        otlp::walk(payload, &mut |sample| {
            if samples.len() < MAX_SAMPLES_PER_PUSH {
                samples.push(sample);
            } else {
                dropped += 1;
            }
        })?;
        samples.retain(|sample| subscription.includes(&sample.metric));
        let mut state = self.state();
        // If the instance has been evicted in the meantime, its metrics would never expire.
        if !state.instances.contains_key(&client.instance) {
            return Ok(());
        }
        state.store.dropped += dropped;
        for sample in samples {
            state
                .store
                .put(&client.holder, client.instance, &client.client_id, sample);
        }
        Ok(())
    }

    pub fn snapshot(&self, now: Instant) -> TelemetrySnapshot {
        let mut state = self.state();
        state.sweep(now);
        TelemetrySnapshot {
            instances: state.instances.len(),
            series: state.store.all(),
            dropped: state.store.dropped,
        }
    }
}

#[cfg(test)]
mod tests;
