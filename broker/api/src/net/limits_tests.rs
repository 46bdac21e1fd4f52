#![allow(clippy::unwrap_used)]
use super::*;
use millrace_common::metrics::Metrics;
use millrace_config::ConfigSources;

fn config() -> BrokerConfig {
    let sources = ConfigSources {
        overrides: [
            "node.id=1",
            "listeners=PLAINTEXT://localhost:0",
            "log.dirs=/nowhere",
            "max.connections=3",
            "max.connections.per.ip=2",
            "max.connections.per.ip.overrides=10.0.0.9:0",
        ]
        .map(str::to_owned)
        .into(),
        ..ConfigSources::default()
    };
    BrokerConfig::load(&sources).unwrap().config
}

fn unlimited_config() -> BrokerConfig {
    let mut config = config();
    config.max_connections = i32::MAX;
    config.max_connections_per_ip = i32::MAX;
    config
}

fn limits() -> Arc<ConnectionLimits> {
    Arc::new(ConnectionLimits {
        max_open: 3 * 8,
        max_by_memory: 16,
        max_logins: 100,
        idle: Duration::from_secs(1),
        max_request_bytes: 1,
        backlog: 1,
        open: OpenConnections::default(),
        throttle: ConnectionThrottle::default(),
    })
}

fn address(last: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, last])
}

#[test]
fn connections_are_limited_in_total_and_per_address() {
    let limits = limits();
    let config = config();
    let listener = ListenerSecurity::load(&config, "PLAINTEXT", &Metrics::new(0)).unwrap();
    let authenticating = limits.admit(&config, address(4)).unwrap();
    authenticating.begin_authentication(CancellationToken::new());
    let admit = |last: u8| {
        let slot = limits.admit(&config, address(last))?;
        slot.establish(&config, &listener, &Holder::administrator("admin"))
            .map(|()| slot)
    };
    let first = admit(1).unwrap();
    let _second = admit(1).unwrap();
    assert_eq!(admit(1).err().unwrap().limit, Limit::AddressConnections);
    let _third = admit(2).unwrap();
    assert_eq!(admit(3).err().unwrap().limit, Limit::Connections);
    drop(first);
    assert!(admit(9).is_err(), "this address has an override of 0");
    let _again = admit(1).unwrap();
    assert_eq!(limits.open.count(), 4);
}

#[test]
fn tenants_share_the_connections_that_memory_allows_and_leave_room() {
    let limits = limits();
    let config = unlimited_config();
    let listener = ListenerSecurity::load(&config, "PLAINTEXT", &Metrics::new(0)).unwrap();
    let fill = |holder: Holder| {
        Vec::from_iter(std::iter::from_fn(|| {
            let slot = limits.admit(&config, address(1)).unwrap();
            slot.establish(&config, &listener, &holder)
                .ok()
                .map(|()| slot)
        }))
    };
    let tenants = ["a", "b", "c", "d", "e"].map(|name| fill(Holder::tenant(name)));
    assert_eq!(tenants.each_ref().map(Vec::len), [7, 4, 2, 1, 0]);
    assert_eq!(fill(Holder::administrator("admin")).len(), 24 - 14);
    drop(tenants);
    assert_eq!(fill(Holder::tenant("e")).len(), 7);
}

#[test]
fn one_tenant_can_use_most_of_the_file_descriptors() {
    let mut limits = limits();
    let sizes = Arc::get_mut(&mut limits).unwrap();
    sizes.max_open = max_connections_for(Some(20_000));
    sizes.max_by_memory = 100_000;
    let config = unlimited_config();
    let listener = ListenerSecurity::load(&config, "PLAINTEXT", &Metrics::new(0)).unwrap();

    let fill = |holder: Holder| {
        Vec::from_iter(std::iter::from_fn(|| {
            let slot = limits.admit(&config, address(1)).unwrap();
            slot.establish(&config, &listener, &holder).ok()?;
            Some(slot)
        }))
    };
    let tenants = ["fleet", "other"].map(|name| fill(Holder::tenant(name)));
    assert_eq!(tenants.each_ref().map(Vec::len), [11_813, 1_181]);
}

#[test]
fn logins_and_established_connections_share_the_file_descriptors() {
    let limits = limits();
    let config = unlimited_config();
    let listener = ListenerSecurity::load(&config, "PLAINTEXT", &Metrics::new(0)).unwrap();
    let mut logins = Vec::new();
    for _ in 0..24 + 1 {
        let slot = limits.admit(&config, address(1)).unwrap();
        let closing = CancellationToken::new();
        slot.begin_authentication(closing.clone());
        assert_eq!(slot.make_room(), None);
        logins.push((slot, closing));
    }

    let connect = || {
        let slot = limits.admit(&config, address(2)).ok()?;
        let holder = Holder::administrator("admin");
        slot.establish(&config, &listener, &holder).ok()?;
        assert!(slot.make_room().is_some());
        Some(slot)
    };
    let established = Vec::from_iter(std::iter::from_fn(connect));
    assert_eq!(established.len(), 2, "the evicted logins are still open");

    logins.retain(|(_, closing)| !closing.is_cancelled());
    assert_eq!(limits.open.count(), 24 + 1);
    assert!(connect().is_some());
}

#[test]
fn closed_connection_is_remembered_until_its_requests_have_ended() {
    let limits = limits();
    let config = config();
    let listener = ListenerSecurity::load(&config, "PLAINTEXT", &Metrics::new(0)).unwrap();
    let slot = limits.admit(&config, address(1)).unwrap();
    slot.establish(&config, &listener, &Holder::administrator("bob"))
        .unwrap();
    let request = slot.ended.clone().drop_guard();
    drop(slot);
    let (connections, ended) = limits.open.abort("bob");
    assert_eq!((connections, ended.len()), (0, 1));
    assert!(!ended[0].is_cancelled());
    drop(request);
    assert!(ended[0].is_cancelled());
}
