//! The conventions of the `apache/kafka` image.

use crate::image::{self, DEFAULT_CLUSTER_ID, StartupConfig};
use crate::{BrokerConfig, ConfigSources, Properties, SettingsFile};

const IMAGE: &str = "IMAGE_SETTINGS_FILE=image.properties";
const CLUSTER: &str = "KAFKA_PROCESS_ROLES=broker,controller \
    KAFKA_CONTROLLER_QUORUM_VOTERS=1@one:9093,2@two:9093 \
    KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER \
    KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093";

/// Loads the image's file with space-separated variables, in a file system that contains `files`.
fn load(variables: &str, files: &[(&str, &str)]) -> Result<StartupConfig, String> {
    let root = tempfile::tempdir().expect("a directory");
    for (path, text) in files {
        let path = root.path().join(path);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("it is writable");
        std::fs::write(path, text).expect("it is writable");
    }
    let text = include_str!("../../../../config/image/server.properties");
    let replacement = files.iter().find(|(path, _)| *path == "image.properties");
    let text = replacement.map_or(text, |(_, text)| text);
    let variables = variables.split(' ').filter_map(|pair| pair.split_once('='));
    let sources = ConfigSources {
        overrides: Vec::new(),
        environment: variables
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
        file: Some(SettingsFile {
            path: "image.properties".to_owned(),
            properties: Properties::parse(text).expect("the file is well formed"),
        }),
    };
    image::load(&sources, root.path()).map_err(|errors| errors.to_string())
}

#[track_caller]
fn start(variables: &str) -> StartupConfig {
    load(&format!("{IMAGE} {variables}"), &[]).expect("the settings are valid")
}

#[track_caller]
fn config(variables: &str, files: &[(&str, &str)]) -> BrokerConfig {
    load(&format!("{IMAGE} {variables}"), files)
        .expect("the settings are valid")
        .loaded
        .config
}

#[track_caller]
fn value(name: &str, variables: &str, files: &[(&str, &str)]) -> String {
    config(variables, files).get(name).unwrap_or_default()
}

#[test]
fn conventions_apply_only_with_the_file_of_the_image() {
    for (marker, warnings) in [("", 0), ("IMAGE_SETTINGS_FILE=other.properties", 1)] {
        let variables = format!("{marker} KAFKA_NODE_ID=7 CLUSTER_ID=stray");
        let files = [("mnt/shared/config/server.properties", "node.id=8")];
        assert_eq!(load(&variables, &files).is_ok(), marker.is_empty());
        let files = if marker.is_empty() { &files[..] } else { &[] };
        let startup = load(&variables, files).expect("the settings are valid");
        assert_eq!(startup.loaded.config.node_id, 1);
        assert_eq!(startup.loaded.warnings.len(), warnings);
        assert_eq!(startup.cluster_id, None);
    }
}

#[test]
fn variables_override_the_mounted_file() {
    let files = [("mnt/shared/config/server.properties", "node.id=2")];
    assert_eq!(config("", &files).node_id, 2);
    assert_eq!(config("KAFKA_NODE_ID=3", &files).node_id, 3);
    assert_eq!(
        config("KAFKA_NODE_ID=3 MILLRACE_NODE_ID=4", &files).node_id,
        4
    );
}

#[test]
fn underscores_encode_the_punctuation_of_listener_names() {
    for (name, encoded) in [
        ("A-B", "A___B"),
        ("A-B", "A-B"),
        ("A_B", "A__B"),
        ("A_B", "A_B"),
    ] {
        let variables = format!(
            "KAFKA_LISTENERS={name}://:1 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP={name}:PLAINTEXT \
             KAFKA_LISTENER_NAME_{encoded}_MAX_CONNECTIONS=5"
        );
        assert_eq!(
            config(&variables, &[]).listener_settings[name].max_connections,
            Some(5)
        );
    }
}

#[test]
fn values_have_the_escapes_of_a_properties_file() {
    assert_eq!(
        value("broker.rack", "KAFKA_BROKER_RACK=a\\\nb\\u0063", &[]),
        "abc"
    );
}

#[test]
fn service_links_are_ignored_without_a_warning() {
    for service in [
        "KAFKA",
        "KAFKA_HEADLESS",
        "KAFKA_SSL",
        "MILLRACE",
        "MILLRACE_GATEWAY",
    ] {
        let startup = start(&format!(
            "{service}_SERVICE_HOST=10.0.0.1 {service}_SERVICE_PORT=9092 \
             {service}_SERVICE_PORT_SASL=9092 {service}_PORT=tcp://10.0.0.1:9092 \
             {service}_PORT_9092_TCP=tcp://10.0.0.1:9092 {service}_PORT_9092_TCP_PORT=9092"
        ));
        assert!(startup.loaded.warnings.is_empty(), "{service}");
    }
}

#[test]
fn variable_without_an_effect_is_reported_by_name() {
    for name in [
        "HEAP_OPTS",
        "LOG4J_LOGGERS",
        "JMX_PORT",
        "SECURITY_PROTOCOL",
        "CREATE_TOPICS",
    ] {
        let warnings = start(&format!("KAFKA_{name}=x")).loaded.warnings;
        assert_eq!(warnings.len(), 1, "{name}");
        assert!(warnings[0].to_string().contains(name));
    }
}

#[test]
fn security_variable_that_cannot_be_applied_is_an_error() {
    for (name, value) in [
        ("KAFKA_SSL_CLIENT_AUHT", "required"),
        ("KAFKA_AUTHORISER_CLASS_NAME", "x"),
        ("KAFKA_AUTHORIZER_CLASS_NAME", "com.example.Authorizer"),
        ("KAFKA_OPTS", "-Dcom.sun.net.ssl.checkRevocation=true"),
        ("KAFKA_SSL_KEY_CREDENTIALS", "missing"),
        ("KAFKA_OPTS", "-Djava.security.auth.login.config=/missing"),
    ] {
        let error = load(&format!("{IMAGE} {name}={value}"), &[]).expect_err(name);
        assert!(error.contains(name), "{error}");
    }
}

#[test]
fn stores_and_passwords_come_from_the_secrets_directory() {
    let variables = "KAFKA_LISTENERS=SSL://:9093 KAFKA_SSL_KEYSTORE_FILENAME=broker.jks \
        KAFKA_SSL_KEYSTORE_LOCATION=/other KAFKA_SSL_KEYSTORE_CREDENTIALS=password";
    let config = config(variables, &[("etc/kafka/secrets/password", "secret\n")]);
    let location = config.get("ssl.keystore.location").expect("it is set");
    assert!(location.ends_with("/etc/kafka/secrets/broker.jks"));
    let password = config
        .effective("ssl.keystore.password")
        .expect("it is set");
    assert_eq!(password.to_string(), "secret");
}

#[test]
fn jaas_file_is_equivalent_to_the_setting() {
    let sasl = "KAFKA_LISTENERS=SASL_PLAINTEXT://:9092 KAFKA_SASL_ENABLED_MECHANISMS=PLAIN";
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"}//\"";
    let setting = format!("sasl.jaas.config={module};");
    let expected = config(
        sasl,
        &[("mnt/shared/config/server.properties", setting.as_str())],
    );
    let variables = format!("{sasl} KAFKA_OPTS=-Djava.security.auth.login.config=/jaas");
    for section in ["KafkaServer", "sasl_plaintext.KafkaServer"] {
        let text = format!("/* {{ */ Client {{ }};\n{section} {{ {module} // user_b=\"x\"\n; }};");
        let found = config(&variables, &[("jaas", text.as_str())]);
        assert_eq!(found.listener_settings, expected.listener_settings);
    }
}

#[test]
fn listeners_have_the_defaults_of_apaches_image() {
    assert_eq!(
        value("advertised.listeners", "", &[]),
        "PLAINTEXT://localhost:9092"
    );
    let variable = "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:19092";
    assert_eq!(value("listeners", variable, &[]), "PLAINTEXT://:19092");
}

#[test]
fn alias_replaces_the_default_of_the_image() {
    let config = config("KAFKA_BROKER_ID=5 KAFKA_LOG_DIR=/data", &[]);
    assert_eq!(config.node_id, 5);
    assert_eq!(config.log_dirs[0].to_str(), Some("/data"));
}

#[test]
fn volume_at_apaches_path_is_used_unless_the_data_is_elsewhere() {
    let mounts = (
        "proc/self/mounts",
        "/dev/sda /var/lib/kafka/data ext4 rw 0 0",
    );
    let data = ("var/lib/millrace/meta.properties", "");
    assert_eq!(value("log.dirs", "", &[mounts]), "/var/lib/kafka/data");
    assert_eq!(value("log.dirs", "", &[data]), "/var/lib/millrace");
    let error = load(IMAGE, &[mounts, data]).expect_err("an unused volume");
    assert!(error.contains("would stay empty"), "{error}");
    assert_eq!(
        value("log.dirs", "KAFKA_LOG_DIRS=/data", &[mounts]),
        "/data"
    );
}

#[test]
fn cluster_has_one_id_and_replicated_internal_topics() {
    assert_eq!(start("").cluster_id, None);
    assert_eq!(start("CLUSTER_ID=shop").cluster_id.as_deref(), Some("shop"));
    assert_eq!(
        start(CLUSTER).cluster_id.as_deref(),
        Some(DEFAULT_CLUSTER_ID)
    );
    assert_eq!(value("offsets.topic.replication.factor", CLUSTER, &[]), "3");
}

#[test]
fn only_an_unsecured_node_admits_unauthenticated_peers() {
    assert!(config(CLUSTER, &[]).peer_allow_unauthenticated);
    for variable in [
        "KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "MILLRACE_PEER_ALLOW_UNAUTHENTICATED=false",
    ] {
        let config = config(&format!("{CLUSTER} {variable}"), &[]);
        assert!(!config.peer_allow_unauthenticated, "{variable}");
    }
}

#[test]
fn bitnami_variables_get_one_error_that_names_the_volume() {
    for variables in [
        "KAFKA_CFG_NODE_ID=0",
        "KAFKA_CFG_NODE_ID=0 KAFKA_CFG_LISTENERS=A://:1 KAFKA_TLS_TYPE=PEM",
    ] {
        let error = load(&format!("{IMAGE} {variables}"), &[]).expect_err(variables);
        assert_eq!(error.lines().count(), 1, "{error}");
        assert!(error.contains("KAFKA_CFG_NAME to KAFKA_NAME"), "{error}");
        assert!(error.contains("/bitnami/kafka"), "{error}");
    }
}

#[test]
fn volume_at_bitnamis_path_is_not_left_empty() {
    let mounts = ("proc/self/mounts", "/dev/sda /bitnami/kafka ext4 rw 0 0");
    let error = load(IMAGE, &[mounts]).expect_err("an unused volume");
    assert!(error.contains("/bitnami/kafka would stay empty"), "{error}");

    let variable = "KAFKA_LOG_DIRS=/bitnami/kafka/new";
    assert_eq!(value("log.dirs", variable, &[mounts]), "/bitnami/kafka/new");
}

#[test]
fn zookeeper_cluster_is_told_which_variables_to_add() {
    let single = "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181 KAFKA_ZOOKEEPER_SSL_PROTOCOL=TLSv1.3";
    assert_eq!(start(single).loaded.warnings.len(), 2);

    let cluster = format!("{IMAGE} {single} KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3");
    let error = load(&cluster, &[]).expect_err("a cluster without controllers");
    assert!(error.contains("KAFKA_CONTROLLER_QUORUM_VOTERS="), "{error}");

    let secret = "KAFKA_MILLRACE_PEER_SECRET_FILES=";
    assert!(error.contains(secret), "{error}");
    assert_eq!(
        config(&format!("{secret}a"), &[]).peer_secret_files.len(),
        1
    );
}

#[test]
fn new_volume_never_hides_existing_data() {
    let mounts = ("proc/self/mounts", "/dev/sda /var/lib/kafka ext4 rw 0 0");
    let data = ("tmp/kafka-logs/meta.properties", "");
    assert_eq!(value("log.dirs", "", &[mounts]), "/var/lib/kafka/data");
    assert_eq!(value("log.dirs", "", &[mounts, data]), "/tmp/kafka-logs");
    let error = load(IMAGE, &[data, ("var/lib/millrace/meta.properties", "")])
        .expect_err("two directories");
    assert!(error.contains("KAFKA_LOG_DIRS"), "{error}");
}

#[test]
fn file_that_replaces_that_of_the_image_keeps_its_values() {
    let mounts = (
        "proc/self/mounts",
        "/dev/sda /var/lib/kafka/data ext4 rw 0 0",
    );
    let file = ("image.properties", "node.id=1\nlog.dirs=/a,/b");
    assert_eq!(value("log.dirs", "", &[mounts, file]), "/a,/b");
    let copy = ("image.properties", "node.id=2\nlog.dirs=/var/lib/millrace");
    assert_eq!(
        value("log.dirs", "", &[mounts, copy]),
        "/var/lib/kafka/data"
    );
}

#[test]
fn essential_variable_is_not_dropped_with_another_file() {
    for name in [
        "KAFKA_SSL_CLIENT_AUTH",
        "KAFKA_SSL_KEYSTORE_FILENAME",
        "KAFKA_LOG_DIRS",
        "KAFKA_CFG_SUPER_USERS",
    ] {
        let error = load(&format!("IMAGE_SETTINGS_FILE=other {name}=x"), &[]).expect_err(name);
        assert!(error.contains(name), "{error}");
    }
}

#[test]
fn internal_topics_are_replicated_with_either_prefix() {
    let variables = CLUSTER.replace("KAFKA_", "MILLRACE_");
    assert_eq!(
        value("offsets.topic.replication.factor", &variables, &[]),
        "3"
    );
}

#[test]
fn replaced_and_empty_values_are_not_parsed() {
    let files = [("mnt/shared/config/server.properties", "node.id=REPLACE")];
    assert_eq!(
        config("KAFKA_NODE_ID=3 KAFKA_ADVERTISED_LISTENERS=", &files).node_id,
        3
    );
}
