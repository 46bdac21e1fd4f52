//! Settings for the metadata quorum and for inter-broker connections.

use super::{broker, try_load};
use crate::QuorumVoter;
use expect_test::{Expect, expect};

const LISTENERS: &str = "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093";
const NAMES: &str = "controller.listener.names=CONTROLLER";

/// Asserts that node 1 rejects these settings with the expected errors.
#[track_caller]
fn rejected(overrides: &[&str], expected: Expect) {
    let mut all = vec!["node.id=1", LISTENERS, NAMES];
    all.extend(overrides);
    match try_load("", &[], &all) {
        Ok(_) => panic!("{overrides:?} should have been rejected"),
        Err(errors) => expected.assert_eq(&format!("{errors}\n")),
    }
}

#[test]
fn voters_and_servers_are_read() {
    let config = broker(&[
        LISTENERS,
        NAMES,
        "controller.quorum.voters=1@a.example:9093, 2@[::1]:9193",
        "controller.quorum.bootstrap.servers=a.example:9093,[::1]:9193",
    ]);
    let voter = |id, host: &str, port| QuorumVoter {
        id,
        host: host.to_owned(),
        port,
    };
    assert_eq!(
        config.quorum_voters,
        [voter(1, "a.example", 9093), voter(2, "::1", 9193)]
    );
    let shown: Vec<String> = config
        .quorum_bootstrap
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(shown, ["a.example:9093", "[::1]:9193"]);
    assert!(config.is_controller && config.has_other_controllers());
}

#[test]
fn invalid_or_unreachable_voters_are_rejected() {
    let voters = |text: &str, expected: Expect| {
        rejected(&[&format!("controller.quorum.voters={text}")], expected);
    };
    voters(
        "1",
        expect![[r#"
            --override: controller.quorum.voters=1: invalid voter "1"; expected id@host:port, such as 1@localhost:9093
        "#]],
    );
    voters(
        "1@h",
        expect![[r#"
            --override: controller.quorum.voters=1@h: invalid voter "1@h"; expected id@host:port, such as 1@localhost:9093
        "#]],
    );
    voters(
        "1@h:x",
        expect![[r#"
            --override: controller.quorum.voters=1@h:x: invalid port "x"; expected 0 to 65535
        "#]],
    );
    voters(
        "1@h:99999",
        expect![[r#"
            --override: controller.quorum.voters=1@h:99999: invalid port "99999"; expected 0 to 65535
        "#]],
    );
    voters(
        "x@h:9093",
        expect![[r#"
            --override: controller.quorum.voters=x@h:9093: invalid voter ID "x"; expected a number of 0 or greater
        "#]],
    );
    voters(
        "-1@h:9093",
        expect![[r#"
            --override: controller.quorum.voters=-1@h:9093: invalid voter ID "-1"; expected a number of 0 or greater
        "#]],
    );
    voters(
        "1@h:9093,,2@i:9093",
        expect![[r#"
            --override: controller.quorum.voters=1@h:9093,,2@i:9093: list items must not be empty; use a comma-separated list
        "#]],
    );
    voters(
        "1@h:9093,1@i:9093",
        expect![[r#"
            --override: controller.quorum.voters=1@h:9093,1@i:9093: voter 1 is listed twice
        "#]],
    );
    voters(
        "1@h:9093,2@0.0.0.0:9093",
        expect![[r#"
            --override: controller.quorum.voters=1@h:9093,2@0.0.0.0:9093: cannot connect to 2@0.0.0.0:9093; use the real host and port of voter 2
        "#]],
    );
    voters(
        "1@h:9093,2@i:0",
        expect![[r#"
            --override: controller.quorum.voters=1@h:9093,2@i:0: cannot connect to 2@i:0; use the real host and port of voter 2
        "#]],
    );
}

#[test]
fn bootstrap_servers_need_a_host_and_a_port() {
    let servers = |text: &str, expected: Expect| {
        rejected(
            &[&format!("controller.quorum.bootstrap.servers={text}")],
            expected,
        );
    };
    servers(
        "h",
        expect![[r#"
            --override: controller.quorum.bootstrap.servers=h: invalid server "h"; expected host:port, such as localhost:9093
        "#]],
    );
    servers(
        "h:x",
        expect![[r#"
            --override: controller.quorum.bootstrap.servers=h:x: invalid port "x"; expected 0 to 65535
        "#]],
    );
    servers(
        "1@h:9093",
        expect![[r#"
            --override: controller.quorum.bootstrap.servers=1@h:9093: invalid server "1@h:9093"; expected host:port, such as localhost:9093
        "#]],
    );
}

#[test]
fn roles_and_voters_agree() {
    rejected(
        &["controller.quorum.voters=2@h:9093"],
        expect![[r#"
            --override: controller.quorum.voters=2@h:9093: node 1 is a controller, so it must be a voter; add 1@host:port, or set process.roles=broker
        "#]],
    );
    rejected(
        &[
            "process.roles=broker,controller",
            "controller.quorum.voters=2@h:9093",
        ],
        expect![[r#"
            --override: controller.quorum.voters=2@h:9093: node 1 is a controller, so it must be a voter; add 1@host:port, or set process.roles=broker
        "#]],
    );
    rejected(
        &["process.roles=broker", "controller.quorum.voters=1@h:9093"],
        expect![[r#"
            --override: controller.quorum.voters=1@h:9093: node 1 has only the broker role, so it must not be a voter; remove it, or set process.roles=broker,controller
        "#]],
    );
    rejected(
        &["process.roles=broker"],
        expect![[r#"
            --override: process.roles=broker: a node with only the broker role needs controllers; list them in controller.quorum.bootstrap.servers or controller.quorum.voters, or use broker,controller
        "#]],
    );
    rejected(
        &[
            "process.roles=controller",
            "controller.quorum.voters=1@h:9093",
        ],
        expect![[r#"
            --override: listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093: a dedicated controller serves no clients; list only the listeners in controller.listener.names, such as CONTROLLER://:9093
        "#]],
    );
    rejected(
        &[
            "listeners=PLAINTEXT://:9092",
            "controller.quorum.voters=1@h:9093,2@i:9093",
        ],
        expect![[r#"
            --override: controller.listener.names=CONTROLLER: other voters must be able to reach this node, so this must name an entry of listeners, such as controller.listener.names=CONTROLLER with listeners=...,CONTROLLER://localhost:9093
        "#]],
    );
}

#[test]
fn one_mistake_is_reported_once() {
    rejected(
        &[
            "process.roles=broker",
            "controller.quorum.bootstrap.servers=h",
        ],
        expect![[r#"
            --override: controller.quorum.bootstrap.servers=h: invalid server "h"; expected host:port, such as localhost:9093
        "#]],
    );
    rejected(
        &[
            "listeners=localhost:9092",
            "controller.quorum.voters=1@h:9093,2@i:9093",
        ],
        expect![[r#"
            --override: listeners=localhost:9092: invalid listener "localhost:9092"; expected NAME://host:port, such as PLAINTEXT://localhost:9092
        "#]],
    );
}

#[test]
fn broker_only_node_is_not_a_controller() {
    for quorum in [
        "controller.quorum.voters=2@h:9093",
        "controller.quorum.bootstrap.servers=h:9093",
    ] {
        let config = broker(&["process.roles=broker", quorum]);
        assert!(
            !config.is_controller && config.has_other_controllers(),
            "{quorum}"
        );
        assert_eq!(
            (config.peer_listeners, config.peer_advertised),
            (Vec::new(), None)
        );
    }
}

#[test]
fn node_that_lists_only_itself_is_standalone() {
    let alone = |expected: bool, settings: &[&str]| {
        let config = broker(settings);
        assert_eq!(!config.has_other_controllers(), expected, "{settings:?}");
    };
    alone(true, &[]);
    alone(true, &["controller.quorum.voters=1@:9093"]);
    alone(
        false,
        &[
            LISTENERS,
            NAMES,
            "controller.quorum.voters=1@h:9093,2@i:9093",
        ],
    );
    let server = |address: &str| format!("controller.quorum.bootstrap.servers={address}");
    alone(true, &[LISTENERS, NAMES, &server("127.0.0.1:9093")]);
    alone(true, &[LISTENERS, NAMES, &server("localhost:9093")]);
    alone(false, &[LISTENERS, NAMES, &server("localhost:9193")]);
    alone(false, &[LISTENERS, NAMES, &server("127.0.0.1:9093,h:9093")]);
    alone(false, &[&server("localhost:9093")]);
    let advertised = "advertised.listeners=PLAINTEXT://x:9092,CONTROLLER://me.example:19093";
    alone(
        true,
        &[LISTENERS, NAMES, advertised, &server("me.example:19093")],
    );
    alone(
        false,
        &[LISTENERS, NAMES, advertised, &server("you.example:19093")],
    );
}

#[test]
fn peer_address_is_the_first_controller_listener() {
    let address = |settings: &[&str]| {
        let config = broker(settings);
        config.peer_advertised.map(|address| address.to_string())
    };
    assert_eq!(address(&[]), None);
    assert_eq!(
        address(&[LISTENERS, NAMES]).as_deref(),
        Some("127.0.0.1:9093")
    );
    let everywhere = "listeners=PLAINTEXT://:9092,CONTROLLER://0.0.0.0:9093,OTHER://[::1]:9094";
    assert_eq!(
        address(&[everywhere, "controller.listener.names=CONTROLLER,OTHER"]).as_deref(),
        Some(":9093")
    );
    let reordered = [everywhere, "controller.listener.names=other,controller"];
    assert_eq!(address(&reordered).as_deref(), Some("[::1]:9094"));
    let config = broker(&reordered);
    let names: Vec<&str> = config
        .peer_listeners
        .iter()
        .map(|listener| listener.name.as_str())
        .collect();
    assert_eq!(names, ["OTHER", "CONTROLLER"]);
    let advertised = "advertised.listeners=PLAINTEXT://x:9092,CONTROLLER://me.example:19093";
    assert_eq!(
        address(&[LISTENERS, NAMES, advertised]).as_deref(),
        Some("me.example:19093")
    );
}

#[test]
fn peers_have_one_secret_or_two() {
    let config = broker(&[]);
    assert!(config.peer_secret_files.is_empty());
    assert_eq!(
        (config.peer_keepalive_ms, config.peer_timeout_ms),
        (100, 2000)
    );
    let config = broker(&["millrace.peer.secret.files=/a, /b"]);
    assert_eq!(
        config.peer_secret_files,
        [std::path::Path::new("/a"), std::path::Path::new("/b")]
    );
    rejected(
        &["millrace.peer.secret.files=/a,/b,/c"],
        expect![[r#"
            --override: millrace.peer.secret.files=/a,/b,/c: 3 files are listed; list the active secret and at most one other to accept
        "#]],
    );
}

#[test]
fn peer_timeout_must_span_several_keepalives() {
    let config = broker(&["millrace.peer.keepalive.ms=500"]);
    assert_eq!(config.peer_keepalive_ms, 500);
    rejected(
        &["millrace.peer.keepalive.ms=501"],
        expect![[r#"
        --override: millrace.peer.keepalive.ms=501: millrace.peer.timeout.ms (2000) must be at least 4 times millrace.peer.keepalive.ms (501)
    "#]],
    );
    rejected(
        &["millrace.peer.timeout.ms=399"],
        expect![[r#"
        --override: millrace.peer.timeout.ms=399: millrace.peer.timeout.ms (399) must be at least 4 times millrace.peer.keepalive.ms (100)
    "#]],
    );
}
