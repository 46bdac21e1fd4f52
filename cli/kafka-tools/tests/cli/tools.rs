//! Tests of tool dispatch, usage errors and the quickstart commands.

use expect_test::{Expect, expect};
use millrace_server::test_util::BackgroundBroker;
use std::io::Write;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

pub fn run_tool(args: &[&str], input: &str) -> Output {
    let mut child = Command::new(env!("CARGO_BIN_EXE_millrace-tools"))
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("spawn the tool");
    let mut stdin = child.stdin.take().expect("a pipe");
    // A tool that rejects its options exits without reading its input.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    child.wait_with_output().expect("wait for the tool")
}

fn check(args: &[&str], exit_code: i32, stdout: Expect) {
    let output = run_tool(args, "");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(exit_code), "{args:?}: {stderr}");
    stdout.assert_eq(&String::from_utf8_lossy(&output.stdout));
}

/// Returns the first line of the error and the first missing option, without the prefix.
fn error_summary(args: &[&str]) -> String {
    let output = run_tool(args, "");
    assert_eq!(output.status.code(), Some(1), "{args:?}");
    let stderr = String::from_utf8_lossy(&output.stderr).replace("provided:\n ", "provided:");
    let line = stderr.lines().next().unwrap_or_default();
    line.trim_start_matches("error: ").to_owned()
}

#[test]
fn usage_errors_exit_with_code_1_and_a_message() {
    let check = |line: &str, expected: &str| {
        let args: Vec<&str> = line.split_whitespace().collect();
        assert_eq!(error_summary(&args), expected, "{line}");
    };
    check(
        "kafka-nothing",
        "unknown tool \"kafka-nothing\". Available tools:",
    );
    check("kafka-topics --foo", "unexpected argument '--foo' found");
    check(
        "kafka-topics --bootstrap-server h:1 --create",
        "the following required arguments were not provided: --topic <name>",
    );
    check(
        "kafka-topics --bootstrap-server nowhere --list",
        "invalid address \"nowhere\": expected host:port, such as localhost:9092",
    );
    check(
        "kafka-console-producer --bootstrap-server h:1",
        "the following required arguments were not provided: --topic <name>",
    );
    check(
        "kafka-console-consumer --bootstrap-server h:1",
        "the following required arguments were not provided: <--topic <name>|--include \
             <regex>>",
    );
    check(
        "kafka-configs --bootstrap-server h:1 --describe",
        "no entity selected: use --entity-type, or a shorthand such as --topic",
    );
    check(
        "kafka-configs --bootstrap-server h:1 --describe --entity-type groups --entity-default",
        "groups have no default entity to describe; remove --entity-default",
    );
    check(
        "kafka-delete-records --bootstrap-server h:1",
        "the following required arguments were not provided: --offset-json-file <file>",
    );
    check(
        "kafka-log-dirs --bootstrap-server h:1",
        "the following required arguments were not provided: --describe",
    );
    for line in [
        "kafka-topics --list",
        "kafka-consumer-groups --list",
        "kafka-transactions list",
        "kafka-leader-election --election-type preferred --all-topic-partitions",
    ] {
        check(line, "missing required option --bootstrap-server");
    }
    check(
        "kafka-server-start",
        "the following required arguments were not provided: <properties file>",
    );
    check(
        "zookeeper-server-start",
        "usage: zookeeper-server-start.sh [-daemon] <properties file>",
    );
}

#[test]
fn random_uuid_is_one_line_without_a_leading_dash() {
    let output = run_tool(&["kafka-storage", "random-uuid"], "");
    let text = String::from_utf8(output.stdout).expect("text");
    assert_eq!(text.len(), 23);
    assert!(text.ends_with('\n') && !text.starts_with('-'));
}

#[test]
fn symlink_name_selects_the_tool() {
    let dir = tempfile::tempdir().expect("a directory");
    let link = dir.path().join("kafka-storage.sh");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_millrace-tools"), &link).expect("a link");
    let output = Command::new(link)
        .arg("random-uuid")
        .output()
        .expect("spawn the tool");
    assert_eq!(output.stdout.len(), 23);
}

#[test]
fn every_link_to_the_launcher_is_a_tool() {
    let listing = String::from_utf8(run_tool(&["--help"], "").stderr).expect("text");
    let scripts = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../bin"));
    for script in scripts.expect("the directory bin") {
        let script = script.expect("an entry");
        let target = script.path().read_link().unwrap_or_default();
        if target.ends_with("run-tool")
            && let Some(name) = script.file_name().to_string_lossy().strip_suffix(".sh")
        {
            assert!(listing.contains(&format!("  {name}\n")), "{name}");
        }
    }
}

#[test]
fn version_is_printed() {
    check(
        &["kafka-topics", "--version"],
        0,
        expect![[r#"
        0.1.0
    "#]],
    );
}

fn topic() -> String {
    let output = run_tool(&["kafka-storage", "random-uuid"], "");
    format!(
        "t{}",
        String::from_utf8_lossy(&output.stdout)
            .trim()
            .replace('_', "-")
    )
}

#[test]
fn quickstart_topic_lifecycle() {
    let broker = BackgroundBroker::start();
    let server = broker.bootstrap.clone();
    let topic = topic();
    let run = |args: &[&str], input: &str| {
        let args = [args, &["--bootstrap-server", &server]].concat();
        let output = run_tool(&args, input);
        let code = output.status.code().unwrap_or(-1);
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).replace(&topic, "TOPIC");
        (code, text(output.stdout), text(output.stderr))
    };
    let created = run(
        &[
            "kafka-topics",
            "--create",
            "--topic",
            &topic,
            "--partitions",
            "1",
            "--replication-factor",
            "1",
        ],
        "",
    );
    assert_eq!(
        (created.0, created.1.as_str()),
        (0, "Created topic TOPIC.\n"),
        "{}",
        created.2
    );
    let again = run(&["kafka-topics", "--create", "--topic", &topic], "");
    assert_eq!(
        again.1,
        "Error while executing topic command : Topic 'TOPIC' already exists.\n"
    );
    assert_eq!(again.0, 1);
    let described = run(&["kafka-topics", "--describe", "--topic", &topic], "").1;
    assert!(
        described.starts_with("Topic: TOPIC\tTopicId: "),
        "{described}"
    );
    assert!(
        described.contains("\tPartitionCount: 1\tReplicationFactor: 1\tConfigs: "),
        "{described}"
    );
    assert!(
        described.contains("\n\tTopic: TOPIC\tPartition: 0\tLeader: "),
        "{described}"
    );
    let produced = run(
        &[
            "kafka-console-producer",
            "--topic",
            &topic,
            "--reader-property",
            "parse.key=true",
        ],
        "a\t1\nb\t2\nc\t3\n",
    );
    assert_eq!((produced.0, produced.1.as_str()), (0, ""), "{}", produced.2);
    let consumed = run(
        &[
            "kafka-console-consumer",
            "--topic",
            &topic,
            "--from-beginning",
            "--max-messages",
            "3",
            "--formatter-property",
            "print.key=true",
            "--formatter-property",
            "print.offset=true",
        ],
        "",
    );
    assert_eq!(
        consumed.1,
        "Offset:0\ta\t1\nOffset:1\tb\t2\nOffset:2\tc\t3\n"
    );
    assert_eq!(consumed.2, "Processed a total of 3 messages\n");
    let offsets = run(&["kafka-get-offsets", "--topic", &topic], "");
    assert_eq!(offsets.1, "TOPIC:0:3\n");
    let waited = run(
        &[
            "kafka-console-consumer",
            "--topic",
            &topic,
            "--partition",
            "0",
            "--offset",
            "2",
            "--timeout-ms",
            "1500",
        ],
        "",
    );
    assert_eq!((waited.0, waited.1.as_str()), (0, "3\n"));
    let altered = run(
        &[
            "kafka-configs",
            "--alter",
            "--topic",
            &topic,
            "--add-config",
            "retention.ms=1000,cleanup.policy=[compact,delete]",
        ],
        "",
    );
    assert_eq!(altered.1, "Completed updating config for topic TOPIC.\n");
    // The broker may apply the change shortly after the controller has responded.
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let configs = run(&["kafka-configs", "--describe", "--topic", &topic], "").1;
        if configs.contains(
            "\n  retention.ms=1000 sensitive=false \
             synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=1000",
        ) {
            break;
        }
        assert!(Instant::now() < deadline, "{configs}");
    }
    let deleted = run(&["kafka-topics", "--delete", "--topic", &topic], "");
    assert_eq!((deleted.0, deleted.1.as_str()), (0, ""), "{}", deleted.2);
    let after_delete = run(&["kafka-topics", "--describe", "--topic", &topic], "");
    assert_eq!(
        after_delete.1,
        "Error while executing topic command : Topic 'TOPIC' does not exist as expected\n"
    );
}

#[test]
fn ignored_settings_cause_warnings_only_on_standard_error() {
    let broker = BackgroundBroker::start();
    let warnings = |line: &str| {
        let line = format!("{line} --bootstrap-server {}", broker.bootstrap);
        let output = run_tool(&Vec::from_iter(line.split(' ')), "");
        assert!(output.status.success(), "{line}: {output:?}");
        assert!(!String::from_utf8_lossy(&output.stdout).contains("no effect"));
        String::from_utf8_lossy(&output.stderr).into_owned()
    };

    for line in [
        "kafka-topics --topic t --create --config flush.ms=1 --config retention.ms=60000",
        "kafka-topics --topic t --describe",
        "kafka-configs --topic t --alter --add-config flush.ms=2",
        "kafka-configs --topic t --describe --all",
    ] {
        let expected = "Warning: on topic t, flush.ms has no effect: every record is synced to \
                        disk before it is acknowledged\n";
        assert_eq!(warnings(line), expected, "{line}");
    }

    let effective = "kafka-configs --topic t --alter --add-config retention.ms=70000";
    assert_eq!(warnings(effective), "");
    let threads = "kafka-configs --broker-defaults --alter --add-config num.io.threads=9";
    assert!(warnings(threads).contains("on all brokers, num.io.threads has no effect"));
}
