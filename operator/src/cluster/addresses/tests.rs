use super::*;
use crate::objects::test_util::{cluster, plan};
use crate::observed::ObservedPod;
use serde_json::{Value, json};

/// Two brokers on different nodes. Broker 1's load balancer has no address yet.
fn assignments() -> Assignments {
    let service = |node_port: i32, ingress: Value| {
        let service = json!({
            "spec": { "ports": [{ "port": 9094, "nodePort": node_port }] },
            "status": { "loadBalancer": { "ingress": ingress } },
        });
        serde_json::from_value(service).expect("a Service")
    };
    let node = |addresses: Value| serde_json::from_value(addresses).expect("node addresses");
    Assignments {
        services: BTreeMap::from([
            (
                "events-out-bootstrap".to_owned(),
                service(30100, json!([{ "hostname": "lb.test" }])),
            ),
            (
                "events-out-0".to_owned(),
                service(30000, json!([{ "ip": "192.0.2.10" }])),
            ),
            ("events-out-1".to_owned(), service(30001, json!([]))),
        ]),
        nodes: BTreeMap::from([
            (
                0,
                node(
                    json!([{ "type": "InternalIP", "address": "10.0.0.1" }, { "type": "ExternalIP", "address": "192.0.2.1" }]),
                ),
            ),
            (
                1,
                node(
                    json!([{ "type": "Hostname", "address": "b" }, { "type": "InternalIP", "address": "fd00::2" }]),
                ),
            ),
        ]),
    }
}

fn spec(kind: &str, configuration: Value) -> Value {
    let listener =
        json!({ "name": "out", "port": 9094, "type": kind, "configuration": configuration });
    json!({ "replicas": 2, "listeners": [listener] })
}

/// Returns the bootstrap address, the brokers' addresses and the pending Service.
fn resolve(kind: &str, configuration: Value) -> String {
    let cluster = cluster(spec(kind, configuration));
    let addresses = Addresses::resolve(&plan(&cluster), &assignments());
    let status = addresses.status(&plan(&cluster), &cluster.spec.listeners[0], None);
    let brokers = status.brokers.into_iter().map(|it| it.address);
    let all = status.bootstrap_servers.into_iter().chain(brokers);
    Vec::from_iter(all.chain(addresses.pending_service)).join(" ")
}

#[test]
fn node_port_uses_the_preferred_address_of_each_node() {
    assert_eq!(
        resolve("nodePort", json!({})),
        "192.0.2.1:30100,[fd00::2]:30100 192.0.2.1:30000 [fd00::2]:30001"
    );
    assert_eq!(
        resolve(
            "nodeport",
            json!({ "preferredNodePortAddressType": "Hostname" })
        ),
        "192.0.2.1:30100,b:30100 192.0.2.1:30000 b:30001"
    );
}

#[test]
fn load_balancer_is_awaited_unless_its_host_is_overridden() {
    assert_eq!(
        resolve("loadBalancer", json!({})),
        "lb.test:9094 192.0.2.10:9094 events-out-1"
    );
    let overrides =
        json!({ "brokers": [{ "broker": 1, "advertisedHost": "b.test", "advertisedPort": 1 }] });
    assert_eq!(
        resolve("loadBalancer", overrides),
        "lb.test:9094 192.0.2.10:9094 b.test:1"
    );
}

#[test]
fn proxy_addresses_replace_those_of_the_services() {
    let proxy = json!({
        "bootstrap": { "advertisedHost": "kafka.test", "advertisedPort": 443 },
        "advertisedHostTemplate": "k{nodeId}.test",
        "advertisedPort": 443,
    });
    assert_eq!(
        resolve("clusterIP", proxy),
        "kafka.test:443 k0.test:443 k1.test:443"
    );
    assert_eq!(
        resolve("internal", json!({})),
        "events-bootstrap.kafka.svc:9094"
    );
}

#[test]
fn status_keeps_the_addresses_of_an_unscheduled_broker() {
    let cluster = cluster(spec("nodePort", json!({})));
    let plan = plan(&cluster);
    let listener = &cluster.spec.listeners[0];
    let mut assignments = assignments();
    let before = Addresses::resolve(&plan, &assignments).status(&plan, listener, None);
    assignments.nodes.remove(&1);
    let addresses = Addresses::resolve(&plan, &assignments);
    assert_eq!(addresses.pending_service, None);
    assert_eq!(addresses.status(&plan, listener, Some(&before)), before);
}

#[test]
fn changed_address_outdates_its_broker_and_stays_in_the_certificate() {
    let cluster = cluster(spec("nodePort", json!({})));
    let plan = plan(&cluster);
    let addresses = Addresses::resolve(&plan, &assignments());
    let mut snapshot = ClusterSnapshot::default();
    for (id, address) in [(0, "192.0.2.1:30000"), (1, "old.test:30001")] {
        let pod = ObservedPod {
            id,
            addresses: [("out".to_owned(), address.to_owned())].into(),
            ..ObservedPod::default()
        };
        snapshot.pods.insert(format!("events-broker-{id}"), pod);
    }
    assert_eq!(addresses.outdated_brokers(&snapshot), [1].into());
    let hosts = addresses.certificate_hosts(&plan, &cluster.spec.listeners[0], &snapshot);
    assert!(
        ["192.0.2.1", "fd00::2", "old.test"]
            .iter()
            .all(|host| hosts.contains(*host))
    );
}
