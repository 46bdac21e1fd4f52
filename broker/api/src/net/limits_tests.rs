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

fn limits() -> Arc<ConnectionLimits> {
    Arc::new(ConnectionLimits {
        max_open: 3 * 8,
        max_by_memory: 16,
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
    assert!(admit(1).err().unwrap().contains("per.ip"));
    let _third = admit(2).unwrap();
    assert!(admit(3).err().unwrap().contains("(max.connections)"));
    drop(first);
    assert!(admit(9).is_err(), "this address has an override of 0");
    let _again = admit(1).unwrap();
    assert_eq!(limits.open.count(), 4);
}

#[test]
fn tenants_share_the_connections_that_memory_allows_and_leave_room() {
    let limits = limits();
    let mut config = config();
    config.max_connections = i32::MAX;
    config.max_connections_per_ip = i32::MAX;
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
fn address_with_the_most_handshakes_loses_its_oldest() {
    let limits = limits();
    let connections = (0..).zip([1, 2, 2, 3]).map(|(id, host)| {
        let address = address(host);
        let slot = ConnectionSlot {
            limits: limits.clone(),
            address,
            id,
            aborted: CancellationToken::new(),
            ended: CancellationToken::new(),
        };
        let closing = CancellationToken::new();
        slot.begin_authentication(closing.clone());
        (slot, closing)
    });
    let connections: Vec<_> = connections.collect();
    let closed: Vec<bool> = connections
        .iter()
        .map(|(_, closing)| closing.is_cancelled())
        .collect();
    assert_eq!(closed, [false, true, false, false]);
    drop(connections);
    assert_eq!(limits.open.authenticating(), 0);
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
