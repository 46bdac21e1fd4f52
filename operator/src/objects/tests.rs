//! Compares the manifests of whole clusters with the files in `golden/`. Regenerate them with
//! `UPDATE_EXPECT=1 cargo test -p millrace-operator`, and review the diff.

use super::test_util::{cluster, plan};
use super::*;
use expect_test::{ExpectFile, expect_file};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Round-trips a manifest through its Kubernetes type, which drops misspelled or misplaced fields.
fn round_trip<K: DeserializeOwned + Serialize>(body: &Value) -> Value {
    let read: K = serde_json::from_value(body.clone()).expect("an object of its kind");
    serde_json::to_value(read).expect("the object serializes")
}

fn check(spec: Value, expected: ExpectFile) {
    let cluster = cluster(spec);
    let mut documents = String::new();
    for Manifest { kind, body, .. } in plan(&cluster).manifests() {
        let read = match kind {
            Kind::ServiceAccount => round_trip::<ServiceAccount>(&body),
            Kind::ConfigMap => round_trip::<ConfigMap>(&body),
            Kind::Service => round_trip::<Service>(&body),
            Kind::NetworkPolicy => round_trip::<NetworkPolicy>(&body),
            Kind::PodDisruptionBudget => round_trip::<PodDisruptionBudget>(&body),
            Kind::StatefulSet => round_trip::<StatefulSet>(&body),
            Kind::PodMonitor => body.clone(),
            other => panic!("a cluster has no {other:?}"),
        };
        assert_eq!(read, body);
        documents.push_str("---\n");
        documents.push_str(&serde_yaml::to_string(&body).expect("YAML"));
    }
    expected.assert_eq(&documents);
}

#[test]
fn empty_spec_yields_three_brokers() {
    check(json!({}), expect_file!["golden/default.yaml"]);
}

#[test]
fn full_spec_is_reflected_in_the_manifests() {
    let spec = json!({
        "image": "registry.example/millrace:2",
        "listeners": [{ "name": "plain", "port": 9092 }, { "name": "apps", "port": 9094 }],
        "config": { "log.retention.hours": 24, "auto.create.topics.enable": "false" },
        "rack": { "topologyKey": "topology.kubernetes.io/zone" },
        "networkPolicy": { "enabled": false },
        "monitoring": { "labels": { "release": "prometheus", "millrace.dev/cluster": "other" } },
        "resources": { "requests": { "memory": "2Gi" } },
        "pools": [
            { "name": "fast", "replicas": 2, "storage": { "size": "100Gi", "storageClass": "nvme" } },
            { "name": "large", "replicas": 1, "storage": { "size": "2Ti", "deletionPolicy": "Delete" } },
        ],
        "template": {
            "pod": {
                "metadata": { "labels": { "team": "data" }, "annotations": { "note": "ours" } },
                "nodeSelector": { "disk": "local" },
                "tolerations": [{ "key": "kafka", "operator": "Exists" }],
            },
            "podOverrides": { "spec": { "containers": [{ "name": "broker", "env": [{ "name": "MILLRACE_LOG", "value": "debug" }] }] } },
        },
    });
    check(spec, expect_file!["golden/full.yaml"]);
}

#[test]
fn secured_and_external_listeners_are_reflected_in_the_manifests() {
    let oauth = json!({
        "type": "oauth",
        "jwksEndpointUri": "https://login.example.com/keys",
        "validIssuerUri": "https://login.example.com",
        "audiences": ["kafka"],
        "tlsTrustedCertificates": [{ "secretName": "login-ca" }],
        "maxSecondsWithoutReauthentication": 3600,
    });
    let spec = json!({
        "replicas": 1,
        "authorization": { "superUsers": ["CN=admin"] },
        "listeners": [
            {
                "name": "apps", "port": 9094, "tls": true, "authentication": { "type": "tls" },
                "networkPolicyPeers": [{ "podSelector": { "matchLabels": { "app": "shop" } } }],
            },
            {
                "name": "outside", "port": 9095, "type": "loadBalancer", "tls": true, "authentication": oauth,
                "configuration": {
                    "class": "example.com/fast",
                    "maxConnections": 1000,
                    "serviceMetadata": { "annotations": { "scheme": "internal" } },
                    "brokers": [{ "broker": 0, "nodePort": 30000, "annotations": { "dns": "k0.example.com" } }],
                },
            },
        ],
    });
    check(spec, expect_file!["golden/secure.yaml"]);
}

#[test]
fn kerberos_listener_uses_the_mounted_keytab() {
    let method = json!({ "type": "kerberos" });
    let cluster = cluster(json!({
        "kerberos": { "secretName": "events-keytab" },
        "listeners": [{ "name": "apps", "port": 9094, "tls": true, "authentication": method }],
    }));
    let stateful_set = plan(&cluster)
        .manifests()
        .into_iter()
        .find(|manifest| matches!(manifest.kind, Kind::StatefulSet))
        .expect("a StatefulSet");

    let text = round_trip::<StatefulSet>(&stateful_set.body).to_string();
    for expected in [
        "listener.name.apps.sasl.enabled.mechanisms=GSSAPI",
        "/etc/millrace/kerberos/keytab",
        "/etc/millrace/kerberos/krb5.conf",
        r#""mountPath":"/etc/millrace/kerberos""#,
        r#""secretName":"events-keytab""#,
    ] {
        assert!(text.contains(expected), "{expected} is missing in {text}");
    }
}

#[test]
fn groups_claim_reaches_the_settings_of_its_listener() {
    let oauth = json!({
        "type": "oauth",
        "jwksEndpointUri": "https://login.example.com/keys",
        "validIssuerUri": "https://login.example.com",
        "audiences": ["kafka"],
        "groupsClaim": "realm.roles",
    });
    let cluster = cluster(json!({
        "listeners": [{ "name": "apps", "port": 9094, "tls": true, "authentication": oauth }],
    }));
    let plan = plan(&cluster);

    let file = plan.settings_file(&plan.pools[0]);
    let expected = "listener.name.apps.millrace.sasl.oauthbearer.groups.claim.name=realm.roles";
    assert!(file.lines().any(|line| line == expected), "{file}");
}

#[test]
fn only_startup_configuration_changes_the_revision() {
    let revision = |spec: Value| plan(&cluster(spec)).revisions()[&0].clone();
    let base = revision(json!({ "replicas": 3 }));
    assert_eq!(base, revision(json!({ "replicas": 5 })));
    assert_eq!(
        base,
        revision(json!({ "networkPolicy": { "enabled": false } }))
    );
    assert_eq!(
        base,
        revision(json!({ "config": { "log.retention.ms": 3000 } }))
    );
    assert_eq!(base, revision(json!({ "clusterCa": { "rotation": 1 } })));
    assert_ne!(base, revision(json!({ "config": { "num.partitions": 3 } })));
    assert_ne!(base, revision(json!({ "image": "other" })));
}

#[test]
fn every_node_gets_the_settings_for_tiered_storage() {
    let cluster = cluster(json!({
        "pools": [
            { "name": "data", "replicas": 1, "roles": ["broker"] },
            { "name": "voters", "replicas": 1, "roles": ["controller"] },
        ],
        "tieredStorage": {
            "url": "s3://new/kafka",
            "endpoint": "http://s3:9000",
            "region": "eu-west-1",
            "restoreFrom": { "clusterId": "MkU3OEVBNTcwNTJENDM2Qg", "url": "s3://old" },
        },
    }));
    let plan = plan(&cluster);
    for pool in &plan.pools {
        let file = plan.settings_file(pool);
        let lines = Vec::from_iter(file.lines().filter(|line| line.contains("remote.")));
        let expected = [
            "millrace.remote.storage.endpoint=http://s3:9000",
            "millrace.remote.storage.region=eu-west-1",
            "millrace.remote.storage.restore.cluster=MkU3OEVBNTcwNTJENDM2Qg",
            "millrace.remote.storage.restore.take.over=false",
            "millrace.remote.storage.restore.url=s3://old",
            "millrace.remote.storage.url=s3://new/kafka",
            "remote.log.storage.system.enable=true",
        ];
        assert_eq!(lines, expected);
        for (name, _) in lines.iter().filter_map(|line| line.split_once('=')) {
            let setting = millrace_settings::table::broker_setting(name);
            assert!(setting.is_some(), "the brokers do not know {name}");
        }
    }
}

#[test]
fn another_cloud_role_changes_the_revision() {
    let revision = |role: &str| {
        let tiered =
            json!({ "url": "gs://archive", "serviceAccountAnnotations": { "role": role } });
        let cluster = cluster(json!({ "tieredStorage": tiered }));
        plan(&cluster).revisions()[&0].clone()
    };
    assert_ne!(revision("reader"), revision("writer"));
}

fn privileged_fields(overrides: Value) -> Vec<String> {
    let pool = json!({ "name": "a", "replicas": 1, "template": { "podOverrides": overrides } });
    let cluster = cluster(json!({ "pools": [{ "name": "b", "replicas": 1 }, pool] }));
    plan(&cluster).privileged_pod_fields()
}

#[test]
fn ordinary_sidecar_is_not_privileged() {
    let overrides = json!({ "spec": {
        "hostNetwork": false,
        "securityContext": { "sysctls": [{ "name": "net.ipv4.tcp_rmem", "value": "1 2 3" }] },
        "volumes": [{ "name": "scratch", "emptyDir": {} }],
        "containers": [{ "name": "agent", "image": "a", "ports": [{ "containerPort": 80 }] }],
    }});
    assert_eq!(privileged_fields(overrides), [""; 0]);
}

#[test]
fn host_access_and_privileges_are_found() {
    let overrides = json!({
        "metadata": { "annotations": { "container.apparmor.security.beta.kubernetes.io/broker": "unconfined" } },
        "spec": {
            "hostNetwork": true,
            "hostPID": true,
            "hostIPC": true,
            "serviceAccountName": null,
            "serviceAccount": "admin",
            "securityContext": {
                "seccompProfile": { "type": "Unconfined" },
                "seLinuxOptions": { "type": "spc_t" },
                "sysctls": [{ "name": "kernel.msgmax", "value": "1" }],
            },
            "volumes": [{ "name": "root", "hostPath": { "path": "/" } }, { "name": "config", "nfs": {} }],
            "initContainers": [{ "name": "setup", "securityContext": { "privileged": true, "procMount": "Unmasked" } }],
            "containers": [{
                "name": "broker",
                "securityContext": { "capabilities": { "add": ["CHOWN", "SYS_ADMIN"] } },
                "ports": [{ "name": "plain", "hostPort": 9092 }],
                "livenessProbe": { "httpGet": { "host": "169.254.169.254" } },
            }],
        },
    });
    expect_test::expect![[r#"
        metadata.annotations[container.apparmor.security.beta.kubernetes.io/broker]
        spec.containers[broker].livenessProbe.httpGet.host
        spec.containers[broker].ports[plain].hostPort
        spec.containers[broker].securityContext.capabilities.add[SYS_ADMIN]
        spec.hostIPC
        spec.hostNetwork
        spec.hostPID
        spec.initContainers[setup].securityContext.privileged
        spec.initContainers[setup].securityContext.procMount
        spec.securityContext.seLinuxOptions.type
        spec.securityContext.seccompProfile.type
        spec.securityContext.sysctls[kernel.msgmax].name
        spec.serviceAccount
        spec.serviceAccountName
        spec.volumes[config].nfs
        spec.volumes[root].hostPath"#]]
    .assert_eq(&privileged_fields(overrides).join("\n"));
}
