//! Converts the manifests in `strimzi/`.

use millrace_operator::strimzi::{self, Conversion};
use serde_json::{Value, json};

const V1: &str = include_str!("strimzi/v1.yaml");
const V1BETA2: &str = include_str!("strimzi/v1beta2.yaml");
const SECRETS: &str = "---
items:
  - { kind: Secret, metadata: { name: shop-clients-ca }, data: { ca.key: a2V5 } }
  - { kind: Secret, metadata: { name: shop-clients-ca-cert }, data: { ca.crt: Y3J0 } }
  - { kind: Secret, metadata: { name: checkout }, data: { password: cHdk } }
  - { kind: Secret, metadata: { name: unrelated }, data: { token: dG9r } }
";

fn convert(text: &str) -> Conversion {
    strimzi::convert(&strimzi::parse(text).expect("manifests")).expect("a conversion")
}

fn find<'a>(conversion: &'a Conversion, name: &str) -> &'a Value {
    assert_eq!(conversion.errors, [""; 0]);
    let mut manifests = conversion.manifests.iter();
    manifests
        .find(|manifest| manifest["metadata"]["name"] == name)
        .expect(name)
}

fn warned_fields(conversion: &Conversion) -> Vec<&str> {
    let mut fields: Vec<&str> = conversion
        .warnings
        .iter()
        .filter_map(|warning| warning.split(": ").nth(1))
        .collect();
    fields.sort_unstable();
    fields
}

#[test]
fn kafka_and_node_pools_become_one_cluster() {
    let conversion = convert(V1);
    let spec = &find(&conversion, "shop")["spec"];
    let pool = json!({
        "name": "dualrole",
        "replicas": 3,
        "roles": ["controller", "broker"],
        "storage": { "size": "1Gi", "deletionPolicy": "Delete" },
    });
    assert_eq!(spec["pools"], json!([pool]));
    assert_eq!(spec["listeners"][1]["port"], 9095);
    assert_eq!(spec["authorization"]["type"], "simple");
    assert_eq!(spec["config"]["auto.create.topics.enable"], "false");

    let topic = &find(&conversion, "orders")["spec"];
    assert_eq!(topic["config"]["retention.ms"], 2_592_000_000_i64);
}

#[test]
fn credentials_are_kept_or_reported_as_changing() {
    assert!(warned_fields(&convert(V1)).contains(&"spec.authentication"));

    let conversion = convert(&format!("{V1}{SECRETS}"));
    let data_of = |name: &Value| find(&conversion, name.as_str().expect("a name"))["data"].clone();
    let authority = &find(&conversion, "shop")["spec"]["clientsCa"]["secretName"];
    assert_eq!(
        data_of(authority),
        json!({ "tls.crt": "Y3J0", "tls.key": "a2V5" })
    );

    let password = &find(&conversion, "checkout")["spec"]["authentication"]["password"];
    assert_eq!(
        data_of(&password["valueFrom"]["secretKeyRef"]["name"])["password"],
        "cHdk"
    );
    assert!(!json!(conversion.manifests).to_string().contains("dG9r"));
}

#[test]
fn fields_of_v1beta2_are_converted() {
    let conversion = convert(V1BETA2);
    let spec = &find(&conversion, "old")["spec"];
    assert_eq!(spec["replicas"], 5);
    assert_eq!(spec["config"], json!({ "default.replication.factor": 5 }));

    let listener = &spec["listeners"][0];
    assert_eq!(listener["authentication"]["audiences"], json!(["kafka"]));
    assert_eq!(
        listener["configuration"]["bootstrap"]["advertisedHost"],
        "kafka.example.com"
    );

    let user = &find(&conversion, "audit")["spec"];
    let rule = json!({
        "resource": { "type": "topic", "name": "pay", "patternType": "prefix" },
        "operations": ["Read"],
        "type": "deny",
    });
    assert_eq!(user["authorization"]["acls"], json!([rule]));
    assert_eq!(user["authentication"]["type"], "oauth");
}

#[test]
fn every_field_that_is_left_out_or_changed_is_named() {
    let expected = [
        "metadata.labels.example.com/team",
        "spec",
        "spec.clientsCa",
        "spec.clusterCa",
        "spec.kafka.config.inter.broker.protocol.version",
        "spec.kafka.config.plugin.setting",
        "spec.kafka.jmxOptions",
        "spec.kafka.listeners[0].configuration",
        "spec.kafka.listeners[0].configuration.class",
        "spec.kafka.listeners[0].configuration.ipFamilies",
        "spec.kafka.listeners[0].type",
        "spec.kafka.storage.volumes[1]",
        "spec.kafka.template.pod.tmpDirSizeLimit",
        "spec.zookeeper",
    ];
    assert_eq!(warned_fields(&convert(V1BETA2)), expected);
}

#[test]
fn access_control_is_never_left_out() {
    for (old, new, named) in [
        ("{ type: tls }", "{ type: custom }", "custom"),
        (
            "{ type: tls }",
            "{ type: tls, check: strict }",
            "authentication.check",
        ),
        (
            "default.replication.factor",
            "principal.builder.class",
            "ACLs",
        ),
        ("type: simple", "type: keycloak", "keycloak"),
        ("[Write]", "[Write], operation: Read", "acls[0].operation"),
    ] {
        let conversion = convert(&V1.replacen(old, new, 1));
        assert!(conversion.errors.concat().contains(named), "{new}");
        assert!(conversion.manifests.is_empty(), "{new}");
    }
}

#[test]
fn stale_and_internal_topics_are_skipped() {
    for (metadata, reason) in [
        (
            "a\n  annotations: { strimzi.io/managed: 'false' }",
            "unmanaged",
        ),
        (
            "a\n  annotations: { strimzi.io/pause-reconciliation: 'true' }",
            "paused",
        ),
        (
            "a\nstatus:\n  conditions: [{ type: Ready, status: 'False' }]",
            "not ready",
        ),
        ("strimzi.cruisecontrol.metrics", "topic is internal"),
    ] {
        let conversion = convert(&V1.replacen("orders", metadata, 1));
        assert!(conversion.warnings.concat().contains(reason), "{reason}");
        assert_eq!(conversion.manifests.len(), convert(V1).manifests.len() - 1);
    }
}

#[test]
fn results_that_need_attention_are_named() {
    let certificate = "9094, configuration: { brokerCertChainAndKey: { secretName: unrelated } }";
    for (old, new, warning) in [
        ("9094", certificate, "never renewed"),
        ("  authentication:\n    type: tls\n", "", "with oauth"),
        ("partitions: 1", "topicName: __own", "starts with __"),
    ] {
        let conversion = convert(&(V1.replacen(old, new, 1) + SECRETS));
        assert!(conversion.warnings.concat().contains(warning), "{warning}");
    }
}

#[test]
fn broker_pool_gets_controllers_and_keeps_its_zone() {
    let input = V1
        .replace("controller, ", "")
        .replace("dual-role", "brokers-eu-central-1a");
    let conversion = convert(&input);
    let pool = &find(&conversion, "shop")["spec"]["pools"][0];
    assert_eq!(pool["name"], "brokersentral1a");
    assert_eq!(pool["roles"], json!(["controller", "broker"]));
}
