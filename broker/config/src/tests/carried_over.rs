//! Settings and JVM options that would mean something else on Millrace than on Kafka.

use super::{broker, try_load};
use crate::LoadedConfig;
use expect_test::expect;

const TLS: &str = "listeners=PLAINTEXT://:9092,SSL://:9093 ssl.keystore.location=key \
    ssl.truststore.location=ca";

/// Loads the space-separated settings of node 1.
fn load(settings: &str) -> Result<LoadedConfig, String> {
    let overrides = Vec::from_iter(["node.id=1"].into_iter().chain(settings.split_whitespace()));
    try_load("", &[], &overrides).map_err(|errors| errors.to_string())
}

#[track_caller]
fn warnings(settings: &str) -> String {
    let loaded = load(settings).expect("the settings are valid");
    Vec::from_iter(loaded.warnings.iter().map(ToString::to_string)).join("\n")
}

#[test]
fn inter_broker_tls_is_unmet_by_a_plaintext_controller_listener() {
    let unmet = |settings: &str| {
        let loaded = load(&format!("{TLS} controller.listener.names=C {settings}"));
        let config = loaded.expect("the settings are valid").config;
        config.unmet_encryption_setting()
    };
    for name in [
        "inter.broker.listener.name",
        "security.inter.broker.protocol",
        "control.plane.listener.name",
    ] {
        assert_eq!(unmet(&format!("{name}=SSL")), Some(name));
        assert_eq!(unmet(&format!("{name}=PLAINTEXT")), None);
    }

    let with_tls = |settings: &str| unmet(&format!("inter.broker.listener.name=ssl {settings}"));
    let map = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL";
    assert!(with_tls(&format!("{map},C:SASL_PLAINTEXT")).is_some());
    assert_eq!(with_tls(&format!("{map},C:SSL")), None);
    assert_eq!(with_tls("millrace.peer.allow.plaintext=true"), None);

    // The operator writes such listeners for spec.interBroker.tls=false.
    assert_eq!(unmet("listeners=SSL://:9093"), None);
    assert_eq!(
        unmet("listener.security.protocol.map=PLAINTEXT:SSL,SSL:SSL,C:PLAINTEXT"),
        None
    );
}

#[test]
fn zookeeper_file_of_a_cluster_needs_controllers() {
    for settings in [
        "zookeeper.connect=a:2181,b:2181/kafka",
        "zookeeper.connect=a:2181 default.replication.factor=2",
        "zookeeper.connect=a:2181 min.insync.replicas=2",
        "zookeeper.connect=a:2181 offsets.topic.replication.factor=3",
        "zookeeper.connect=a:2181 transaction.state.log.replication.factor=3",
        "zookeeper.connect=a:2181 transaction.state.log.min.isr=2",
    ] {
        let error = load(settings).expect_err(settings);
        assert!(error.contains("a cluster of its own"), "{error}");

        for quorum in ["voters=1@a:9093", "bootstrap.servers=a:9093"] {
            let warnings = warnings(&format!("{settings} controller.quorum.{quorum}"));
            assert!(warnings.contains("ZooKeeper is not needed"), "{warnings}");
        }
    }
}

#[test]
fn lines_printed_for_a_zookeeper_file_form_an_encrypted_cluster() {
    let settings = format!("{TLS} inter.broker.listener.name=SSL zookeeper.connect=a:1,b:1");
    let error = load(&settings).expect_err("a cluster without controllers");
    expect![[r#"
        --override: zookeeper.connect=a:1,b:1: several ZooKeeper hosts are listed, but ZooKeeper is not used, so each broker would become a cluster of its own. Set these on every broker, with up to five of the brokers as voters, and with process.roles=broker on the others:
            process.roles=broker,controller
            controller.quorum.voters=1@<host>:9094,<id>@<host>:9094,...
            millrace.peer.secret.files=<file>
            controller.listener.names=CONTROLLER
            listeners=PLAINTEXT://:9092,SSL://:9093,CONTROLLER://:9094
            listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:SSL
        Give all brokers the same secret, and format them with the same ID: kafka-storage.sh format -t <id> -c <file>. For a single broker, remove zookeeper.connect instead."#]].assert_eq(&error);

    let lines: String = error.lines().filter(|line| line.starts_with(' ')).collect();
    let completed = lines
        .replace("<host>", "host")
        .replace("<id>", "2")
        .replace(",...", "");
    let loaded = load(&format!("{settings} {completed}")).expect("the lines are valid");
    assert!(loaded.config.has_other_controllers() && loaded.config.peer_tls.is_some());
}

#[test]
fn zookeeper_file_of_one_broker_starts_as_a_cluster_of_one() {
    let settings = "zookeeper.connect=a:2181/a,b offsets.topic.replication.factor=1 \
        zookeeper.ssl.truststore.location=ca";
    expect![[r#"
        --override: zookeeper.* has no effect: ZooKeeper is not used
        --override: zookeeper.connect has no effect: ZooKeeper is not used, so this broker is a cluster of one; to form a larger cluster, set controller.quorum.voters"#]].assert_eq(&warnings(settings));
}

#[test]
fn old_names_of_the_authorizer_enable_acls() {
    for class in [
        "kafka.security.authorizer.AclAuthorizer",
        "kafka.security.auth.SimpleAclAuthorizer",
    ] {
        assert!(broker(&[&format!("authorizer.class.name={class}")]).has_authorizer());
    }
}

#[test]
fn message_size_above_the_batch_limit_is_reported() {
    assert_eq!(warnings("message.max.bytes=16777216"), "");
    assert!(warnings("message.max.bytes=16777217").contains("above 16 MiB"));
}

#[test]
fn metadata_is_not_moved_to_a_directory_that_kafka_left_unused() {
    let controller = "process.roles=controller controller.listener.names=C listeners=C://:9093";
    for settings in ["", controller, &format!("{controller} log.dirs=/tmp/logs")] {
        let error = load(&format!("metadata.log.dir=/meta {settings}")).expect_err(settings);
        assert!(error.contains("set log.dirs=/meta"), "{error}");
    }
    for settings in ["log.dirs=/data", &format!("{controller} log.dirs=/meta/")] {
        assert!(warnings(&format!("metadata.log.dir=/meta {settings}")).contains("no effect"));
    }
}

#[test]
fn trust_manager_of_a_security_provider_is_refused() {
    for prefix in ["", "listener.name.ssl."] {
        let name = format!("{prefix}ssl.trustmanager.algorithm");
        let error = load(&format!("{TLS} {name}=Spiffe")).expect_err(&name);
        assert!(error.contains(&name), "{error}");
        assert!(warnings(&format!("{TLS} {name}=SunX509")).contains("no effect"));
    }
}

#[test]
fn flush_and_inter_broker_sasl_settings_stay_warnings() {
    for setting in [
        "log.flush.interval.messages=1",
        "sasl.mechanism.inter.broker.protocol=PLAIN",
        "zookeeper.set.acl=true",
    ] {
        assert!(warnings(setting).contains("no effect"), "{setting}");
    }
}

#[test]
fn java_option_that_asks_for_security_is_refused() {
    let load = |options: &str| try_load("node.id=1", &[("KAFKA_OPTS", options)], &[]);
    for (name, value) in [
        ("-Dcom.sun.net.ssl.checkRevocation", "=true"),
        ("-Djdk.tls.server.protocols", "=TLSv1.3"),
        ("-Djavax.net.ssl.trustStore", "=ca.jks"),
        ("-Djava.security.properties", "==strict.security"),
        ("-Djava.security.manager", ""),
    ] {
        let errors = load(&format!("-Xmx1G {name}{value}")).expect_err(name);
        assert!(errors.to_string().contains(name), "{errors}");
    }

    for (options, warning_count) in [
        ("-Djava.security.krb5.conf=krb5.conf", 0),
        ("-javaagent:exporter.jar -Djava.security.manager=allow", 1),
        ("-Docsp.enable=true -Docsp.enable=FALSE", 1),
        ("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=a", 1),
    ] {
        assert_eq!(load(options).expect(options).warnings.len(), warning_count);
    }
}
