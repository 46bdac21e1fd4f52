//! Legacy settings that Kafka 4 has removed, but that tutorials and old files still contain.

use super::reasons::{LIVENESS, METRICS, NO_CLASSES, ZOOKEEPER};
use super::settings;
use crate::setting::Support::{Ignored, Rejected};
use crate::setting::Validator::Any;

const FORMAT: &str = "only the record format of Kafka 0.11 and later is supported";
const LISTENERS: &str = "use listeners=PLAINTEXT://host:port, and advertised.listeners for the \
     address that clients connect to";
const TIMESTAMPS: &str =
    "use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms";
const TOKEN_KEY: &str = "use delegation.token.secret.key instead";

settings! {
    "zookeeper.connect", String, none, Any, High, Internal, Ignored(ZOOKEEPER),
        "The addresses of the ZooKeeper servers. It is rejected if the settings suggest several \
         brokers, but name no controllers.";
    "zookeeper.connection.timeout.ms", Int, none, Any, High, Internal, Ignored(ZOOKEEPER),
        "How long a broker waited to connect to ZooKeeper.";
    "zookeeper.session.timeout.ms", Int, none, Any, High, Internal, Ignored(ZOOKEEPER),
        "How long ZooKeeper kept the session of an unresponsive broker.";
    "zookeeper.sync.time.ms", Int, none, Any, Low, Internal, Ignored(ZOOKEEPER),
        "How far a ZooKeeper follower could lag behind its leader.";
    "zookeeper.max.in.flight.requests", Int, none, Any, High, Internal, Ignored(ZOOKEEPER),
        "How many requests to ZooKeeper could be in flight.";
    "zookeeper.set.acl", Boolean, "false", Any, High, Internal, Ignored(ZOOKEEPER),
        "Whether ZooKeeper nodes were protected by ACLs.";
    "zookeeper.clientCnxnSocket", String, none, Any, Medium, Internal, Ignored(ZOOKEEPER),
        "The Java class used for connections to ZooKeeper.";
    "zookeeper.ssl.client.enable", Boolean, "false", Any, Medium, Internal, Ignored(ZOOKEEPER),
        "Whether connections to ZooKeeper used TLS.";
    "zookeeper.metadata.migration.enable", Boolean, "false", Any, High, Internal,
        Rejected("metadata cannot be migrated from ZooKeeper; mirror the topics instead"),
        "Whether metadata was migrated from ZooKeeper to KRaft controllers.";
    "broker.id.generation.enable", Boolean, "true", Any, Medium, Internal, Ignored("a broker's ID is always its node.id"),
        "Whether broker IDs were generated through ZooKeeper.";
    "reserved.broker.max.id", Int, "1000", Any, Medium, Internal, Ignored("a broker's ID is always its node.id"),
        "The highest broker ID reserved for manual assignment.";
    "control.plane.listener.name", String, none, Any, High, Internal, Ignored("all traffic between brokers uses one listener"),
        "The listener that the controller connected to.";
    "inter.broker.protocol.version", String, none, Any, Medium, Internal, Ignored("brokers \
         negotiate protocol versions automatically"),
        "The protocol version used between brokers.";
    "log.message.format.version", String, none, Any, Medium, Internal, Ignored(FORMAT),
        "The format in which records were stored.";
    "log.message.downconversion.enable", Boolean, "true", Any, Low, Internal, Ignored(FORMAT),
        "Whether records were converted to older formats for old clients.";
    "log.message.timestamp.difference.max.ms", Long, none, Any, Medium, Internal, Rejected(TIMESTAMPS),
        "How far a record's timestamp could differ from the broker's clock.";
    "controlled.shutdown.max.retries", Int, "3", Any, Medium, Internal, Ignored(LIVENESS),
        "How many times a broker tried to transfer its leaderships at shutdown.";
    "controlled.shutdown.retry.backoff.ms", Long, "5000", Any, Medium, Internal, Ignored(LIVENESS),
        "The backoff between two attempts at a controlled shutdown.";
    "offsets.commit.required.acks", Short, "-1", Any, High, Internal,
        Rejected("an offset is committed once a majority of replicas has it; remove this setting"),
        "How many replicas had to acknowledge an offset commit.";
    "host.name", String, none, Any, High, Internal, Rejected(LISTENERS),
        "The address that the broker listened on.";
    "port", Int, none, Any, High, Internal, Rejected(LISTENERS),
        "The port that the broker listened on.";
    "advertised.host.name", String, none, Any, High, Internal, Rejected(LISTENERS),
        "The address that was advertised to clients.";
    "advertised.port", Int, none, Any, High, Internal, Rejected(LISTENERS),
        "The port that was advertised to clients.";
    "password.encoder.secret", Password, none, Any, Medium, Internal, Ignored(ZOOKEEPER),
        "The key that encrypted passwords stored in ZooKeeper.";
    "delegation.token.master.key", Password, none, Any, Medium, Internal, Rejected(TOKEN_KEY),
        "A legacy alias for delegation.token.secret.key.";
    "quota.producer.default", Long, none, Any, High, Internal, Ignored("set a default quota with \
         kafka-configs.sh instead"),
        "The default producer quota, in bytes per second.";
    "quota.consumer.default", Long, none, Any, High, Internal, Ignored("set a default quota with \
         kafka-configs.sh instead"),
        "The default consumer quota, in bytes per second.";
    "auto.include.jmx.reporter", Boolean, "true", Any, Low, Internal, Ignored(METRICS),
        "Whether metrics were published through JMX.";
    "group.coordinator.new.enable", Boolean, none, Any, Medium, Internal, Ignored("there is only \
         one group coordinator implementation"),
        "Whether the new group coordinator was used.";
    "log.cleaner.hash.algorithm", String, none, Any, Low, Internal, Rejected(NO_CLASSES),
        "The hash function that compaction used for keys.";
}
