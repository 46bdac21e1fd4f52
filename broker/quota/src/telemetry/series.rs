//! A bounded store of the metrics that clients have pushed, for `/metrics`.

use super::otlp::{MAX_NAME_BYTES, Sample, Value};
use millrace_limits::{AllowanceRule, Holder, Ledger};
use std::collections::{BTreeMap, HashMap};
use uuid::Uuid;

/// Maximum series across all clients. At the limit, new series are dropped and counted, and
/// existing ones are still updated.
pub const MAX_SERIES: usize = 10_000;
/// Maximum series per client, so that one client cannot fill the store.
pub const MAX_SERIES_PER_CLIENT: usize = 1_000;
/// Client IDs are truncated to this many characters.
const MAX_CLIENT_ID_CHARACTERS: usize = 100;

#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    pub metric: String,
    pub client_id: String,
    pub instance: Uuid,
    pub attributes: String,
    pub is_counter: bool,
    pub value: f64,
}

#[derive(Debug)]
pub struct SeriesStore {
    clients: HashMap<Uuid, ClientSeries>,
    pub ledger: Ledger,
    pub dropped: u64,
}

#[derive(Debug)]
struct ClientSeries {
    holder: Holder,
    client_id: String,
    /// `(is_counter, value)` by metric name and attributes.
    series: BTreeMap<(String, String), (bool, f64)>,
}

impl SeriesStore {
    pub fn new(rule: AllowanceRule) -> SeriesStore {
        SeriesStore {
            clients: HashMap::new(),
            ledger: Ledger::new(MAX_SERIES, rule),
            dropped: 0,
        }
    }

    pub fn put(&mut self, holder: &Holder, instance: Uuid, client_id: &str, sample: Sample<'_>) {
        let entry = self
            .clients
            .entry(instance)
            .or_insert_with(|| ClientSeries {
                holder: holder.clone(),
                client_id: client_id.chars().take(MAX_CLIENT_ID_CHARACTERS).collect(),
                series: BTreeMap::new(),
            });

        let Some(attributes) = sample.attributes else {
            self.dropped += 1;
            return;
        };
        if sample.metric.len() > MAX_NAME_BYTES {
            self.dropped += 1;
            return;
        }

        let key = (sample.metric.into_owned(), attributes);
        let is_full =
            self.ledger.check(holder, 1).is_err() || entry.series.len() >= MAX_SERIES_PER_CLIENT;
        let previous = entry.series.get(&key).copied();
        if previous.is_none() && is_full {
            self.dropped += 1;
            return;
        }

        let previous_value = previous.map_or(0.0, |(_, value)| value);
        let (is_counter, value) = match sample.value {
            Value::Gauge(value) => (false, value),
            Value::Total(value) => (true, value),
            Value::Delta(value) => (true, previous_value + value),
        };
        // A counter must be finite and non-negative.
        if is_counter && (!value.is_finite() || value < 0.0) {
            self.dropped += 1;
            return;
        }

        if entry.series.insert(key, (is_counter, value)).is_none() {
            self.ledger.add(entry.holder.name(), 1);
        }
    }

    pub fn remove(&mut self, instance: &Uuid) {
        if let Some(entry) = self.clients.remove(instance) {
            self.ledger
                .subtract(entry.holder.name(), entry.series.len());
        }
    }

    pub fn all(&self) -> Vec<Series> {
        let client_series = |(instance, entry): (&Uuid, &ClientSeries)| {
            let instance = *instance;
            let client_id = entry.client_id.clone();
            entry
                .series
                .clone()
                .into_iter()
                .map(move |((metric, attributes), (is_counter, value))| Series {
                    metric,
                    client_id: client_id.clone(),
                    instance,
                    attributes,
                    is_counter,
                    value,
                })
                .collect::<Vec<_>>()
        };
        self.clients.iter().flat_map(client_series).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(metric: &str, value: Value) -> Sample<'_> {
        Sample {
            metric: metric.into(),
            attributes: Some(String::new()),
            value,
        }
    }

    #[test]
    fn deltas_add_up_and_totals_and_gauges_replace() {
        let mut store = SeriesStore::new(AllowanceRule::DEFAULT);
        let admin = Holder::administrator("admin");
        let id = Uuid::from_u128(1);
        for value in [2.0, 3.0, -9.0, f64::NAN] {
            store.put(&admin, id, "c", sample("delta", Value::Delta(value)));
            store.put(&admin, id, "c", sample("total", Value::Total(value)));
            store.put(
                &admin,
                id,
                "c",
                sample("gauge", Value::Gauge(value.min(1.0))),
            );
        }
        let all = store.all();
        let values: Vec<f64> = all.iter().map(|series| series.value).collect();
        assert_eq!(values, [5.0, 1.0, 3.0], "{all:?}");
        assert_eq!(store.dropped, 4);
        store.remove(&id);
        assert_eq!(
            (store.all(), store.ledger.holdings().total()),
            (Vec::new(), 0)
        );
    }

    #[test]
    fn series_count_is_bounded() {
        let mut store = SeriesStore::new(AllowanceRule::DEFAULT);
        let admin = Holder::administrator("admin");
        for client in 0..12 {
            for metric in 0..1_100 {
                let name = format!("m{metric}");
                store.put(
                    &admin,
                    Uuid::from_u128(client),
                    "c",
                    sample(&name, Value::Gauge(1.0)),
                );
            }
        }
        assert_eq!(store.all().len(), MAX_SERIES);
        assert_eq!(store.dropped, 12 * 1_100 - MAX_SERIES as u64);
        let long = "m".repeat(MAX_NAME_BYTES + 1);
        store.remove(&Uuid::from_u128(0));
        store.put(
            &admin,
            Uuid::from_u128(0),
            "c",
            sample(&long, Value::Gauge(1.0)),
        );
        assert_eq!(store.all().len(), MAX_SERIES - MAX_SERIES_PER_CLIENT);
    }

    #[test]
    fn tenant_cannot_fill_the_store() {
        let mut store = SeriesStore::new(AllowanceRule::DEFAULT);
        for id in 0..=MAX_SERIES {
            let holder = Holder::tenant(if id < MAX_SERIES { "alice" } else { "bob" });
            store.put(
                &holder,
                Uuid::from_u128(id as u128),
                "c",
                sample("m", Value::Gauge(1.0)),
            );
        }
        assert_eq!(store.ledger.holdings().held_by("bob"), 1);
    }
}
