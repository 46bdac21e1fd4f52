#![allow(clippy::unwrap_used)]
use super::*;

const MAX_INSTANCES: usize = 16_384;

const PUSH: PushInfo = PushInfo {
    subscription_id: 0,
    is_terminating: false,
    is_compression_known: true,
    bytes: 10,
    max_bytes: 100,
};

fn state(subscriptions: &[(&str, &[(&str, &str)])]) -> TelemetryState {
    let mut state = TelemetryState::new(MAX_INSTANCES, AllowanceRule::DEFAULT);
    for (name, pairs) in subscriptions {
        let settings = ClientMetricsSettings::from_stored(pairs.iter().copied());
        let selectors = settings.selectors();
        let compiled = CompiledSubscription {
            settings,
            selectors,
        };
        state.subscriptions.insert((*name).to_owned(), compiled);
    }
    state
}

fn client(id: u128) -> TelemetryClient {
    TelemetryClient {
        client_id: format!("client-{id}"),
        instance: Uuid::from_u128(id),
        software_name: "apache-kafka-java".to_owned(),
        software_version: String::new(),
        source_address: String::new(),
        source_port: 0,
        holder: Holder::administrator("admin"),
    }
}

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

#[test]
fn matching_subscriptions_are_merged() {
    let state = state(&[
        ("a", &[("metrics", "x,y"), ("interval.ms", "2000")]),
        (
            "b",
            &[
                ("metrics", "y,z"),
                ("interval.ms", "1000"),
                ("match", "client_id=client-1"),
            ],
        ),
        (
            "c",
            &[
                ("metrics", "*"),
                (
                    "match",
                    "client_id=client-1,client_software_name=librdkafka",
                ),
            ],
        ),
    ]);
    let merged = state.subscription(&client(1));
    assert_eq!(
        (&*merged.metrics, merged.interval_ms),
        (&["x".to_owned(), "y".to_owned(), "z".to_owned()][..], 1_000)
    );
    let other = state.subscription(&client(2));
    assert_eq!(
        (&*other.metrics, other.interval_ms),
        (&["x".to_owned(), "y".to_owned()][..], 2_000)
    );
    let librdkafka = TelemetryClient {
        software_name: "librdkafka".to_owned(),
        ..client(1)
    };
    assert_eq!(&*state.subscription(&librdkafka).metrics, ["*"]);
    assert_ne!(merged.id, state.subscription(&client(2)).id);
    assert_eq!(merged.id, state.subscription(&client(1)).id);
}

#[test]
fn early_requests_are_rejected() {
    let mut state = state(&[("a", &[("metrics", "x"), ("interval.ms", "1000")])]);
    let start = Instant::now();
    let sender = client(1);
    let id = state.get_subscription(start, &sender).unwrap().id;
    assert_eq!(
        state.get_subscription(start + ms(999), &sender),
        Err(TelemetryError::TooSoon)
    );
    let push = PushInfo {
        subscription_id: id,
        ..PUSH
    };
    state.push(start + ms(1), &sender, &push).unwrap();
    assert_eq!(
        state.push(start + ms(1_000), &sender, &push),
        Err(TelemetryError::TooSoon)
    );
    state.push(start + ms(1_001), &sender, &push).unwrap();
    let last = PushInfo {
        is_terminating: true,
        ..push
    };
    state.push(start + ms(1_002), &sender, &last).unwrap();
    assert_eq!(
        state.push(start + ms(9_000), &sender, &push),
        Err(TelemetryError::Terminated)
    );
}

#[test]
fn invalid_push_is_rejected_and_subscription_can_be_refetched() {
    let mut state = state(&[("a", &[("metrics", "x"), ("interval.ms", "1000")])]);
    let start = Instant::now();
    let sender = client(1);
    let id = state.get_subscription(start, &sender).unwrap().id;
    let push = PushInfo {
        subscription_id: id,
        ..PUSH
    };
    let wrong = PushInfo {
        subscription_id: id.wrapping_add(1),
        ..push
    };
    assert_eq!(
        state.push(start, &sender, &wrong),
        Err(TelemetryError::UnknownSubscription)
    );
    assert_eq!(
        state.get_subscription(start, &sender).unwrap().id,
        id,
        "an immediate retry is allowed"
    );
    let unknown = PushInfo {
        is_compression_known: false,
        ..push
    };
    assert_eq!(
        state.push(start + ms(1_000), &sender, &unknown),
        Err(TelemetryError::UnsupportedCompression)
    );
    let large = PushInfo { bytes: 101, ..push };
    assert_eq!(
        state.push(start + ms(2_000), &sender, &large),
        Err(TelemetryError::TooLarge)
    );
    assert_eq!(
        state.push(start, &client(2), &push),
        Err(TelemetryError::UnknownSubscription),
        "the client is unknown"
    );
}

#[test]
fn inactive_instance_expires_with_its_metrics() {
    let telemetry = Telemetry(Mutex::new(state(&[(
        "a",
        &[("metrics", "x"), ("interval.ms", "30000")],
    )])));
    let start = Instant::now();
    let sender = client(1);
    let image = MetadataImage::default();
    telemetry.state().version = Some(image.version);
    let subscription = telemetry.get_subscription(start, &image, &sender).unwrap();
    // Two gauges, x and y, each with the value 1.0.
    let point = [&[0x0a, 9, 0x21][..], &1f64.to_le_bytes()].concat();
    let metric = |name: &str| [&[0x0a, 1][..], name.as_bytes(), &[0x2a, 11], &point].concat();
    let mut payload = Vec::new();
    for name in ["x", "y"] {
        let metric = metric(name);
        payload.extend([0x0a, 20, 0x12, 18, 0x12, metric.len() as u8]);
        payload.extend(metric);
    }
    telemetry.store(&sender, &subscription, &payload).unwrap();
    assert!(
        telemetry
            .store(&sender, &subscription, &payload[..9])
            .is_err()
    );
    let snapshot = telemetry.snapshot(start + ms(89_000));
    assert_eq!(
        (snapshot.instances, snapshot.series.len()),
        (1, 1),
        "{snapshot:?}"
    );
    assert_eq!(
        (&*snapshot.series[0].metric, snapshot.series[0].value),
        ("x", 1.0)
    );
    let snapshot = telemetry.snapshot(start + ms(96_000));
    assert_eq!((snapshot.instances, snapshot.series.len()), (0, 0));
    telemetry.store(&sender, &subscription, &payload).unwrap();
    assert!(
        telemetry.snapshot(start + ms(200_000)).series.is_empty(),
        "pushes from an expired instance are not stored"
    );
}

#[test]
fn instance_count_is_bounded() {
    let mut state = state(&[]);
    let start = Instant::now();
    for id in 0..MAX_INSTANCES as u128 + 10 {
        state
            .get_subscription(start + ms(id as u64 / 1_000), &client(id))
            .unwrap();
    }
    assert_eq!(state.instances.len(), MAX_INSTANCES);
    let newest = Uuid::from_u128(MAX_INSTANCES as u128 + 9);
    assert!(state.instances.contains_key(&newest));
}

#[test]
fn subscription_change_bypasses_push_interval() {
    let mut state = state(&[]);
    let start = Instant::now();
    let sender = client(1);
    state.get_subscription(start, &sender).unwrap();
    assert_eq!(
        state.get_subscription(start + ms(5), &sender),
        Err(TelemetryError::TooSoon)
    );
    state.generation += 1;
    assert!(state.get_subscription(start + ms(6), &sender).is_ok());
}

#[test]
fn instances_share_their_list_of_metrics() {
    let mut state = state(&[("a", &[("metrics", "x,y")])]);
    let [first, second] =
        [1, 2].map(|id| state.get_subscription(Instant::now(), &client(id)).unwrap());
    assert!(Arc::ptr_eq(&first.metrics, &second.metrics));
}

#[test]
fn tenant_can_neither_evict_nor_use_the_instance_of_another_principal() {
    let mut state = TelemetryState::new(MAX_INSTANCES, AllowanceRule::new(1));
    let start = Instant::now();
    state.get_subscription(start, &client(0)).unwrap();
    let tenant = |id| TelemetryClient {
        holder: Holder::tenant("alice"),
        ..client(id)
    };
    for id in 1..=MAX_INSTANCES as u128 {
        state.get_subscription(start + ms(1), &tenant(id)).unwrap();
    }
    assert_eq!(
        state.instances.len(),
        state.instance_ledger.holdings().total()
    );
    assert_eq!(
        state.push(start + ms(2), &tenant(0), &PUSH),
        Err(TelemetryError::ForeignInstance)
    );
}
