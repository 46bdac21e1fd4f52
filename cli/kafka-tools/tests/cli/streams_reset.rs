//! Tests of `kafka-streams-application-reset`. `e2e/compatibility/processors` resets a real
//! application.

use crate::tools::run_tool;
use millrace_server::test_util::BackgroundBroker;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const RESET: &str = "kafka-streams-application-reset --application-id app";
const CHANGELOG: &str = "app-totals-changelog";
const REPARTITION: &str = "app-by-key-repartition";

struct ToolResult {
    exit_code: Option<i32>,
    stdout: String,
    stderr: String,
}

/// A broker with the topics of the application `app`. The topic `input` has four records, and the
/// application's committed offset is 3.
struct Application {
    broker: BackgroundBroker,
}

impl Application {
    fn new() -> Application {
        let broker = BackgroundBroker::start();
        let app = Application { broker };
        for topic in ["input", CHANGELOG, REPARTITION] {
            app.create_topic(topic);
        }
        app.produce("input");
        app.commit(3);
        app
    }

    fn run(&self, line: &str, input: &str) -> ToolResult {
        let mut args: Vec<&str> = line.split_whitespace().collect();
        args.extend(["--bootstrap-server", &self.broker.bootstrap]);
        let output = run_tool(&args, input);
        ToolResult {
            exit_code: output.status.code(),
            stdout: String::from_utf8_lossy_owned(output.stdout),
            stderr: String::from_utf8_lossy_owned(output.stderr),
        }
    }

    /// Runs a tool that must succeed, and returns its standard output.
    fn tool(&self, line: &str) -> String {
        let result = self.run(line, "");
        assert_eq!(result.exit_code, Some(0), "{line}: {}", result.stderr);
        result.stdout
    }

    fn reset(&self, options: &str) -> String {
        self.tool(&format!("{RESET} {options}"))
    }

    /// Runs a reset that must fail, and checks the start of its error message.
    fn assert_reset_fails(&self, options: &str, expected: &str) {
        let result = self.run(&format!("{RESET} {options}"), "");
        assert_eq!(result.exit_code, Some(1), "{options}: {}", result.stdout);
        assert!(result.stderr.starts_with(expected), "{}", result.stderr);
    }

    fn create_topic(&self, topic: &str) {
        self.tool(&format!(
            "kafka-topics --create --topic {topic} --partitions 1 --replication-factor 1"
        ));
    }

    fn produce(&self, topic: &str) {
        let line = format!("kafka-console-producer --topic {topic}");
        assert_eq!(self.run(&line, "a\nb\nc\nd\n").exit_code, Some(0));
    }

    fn commit(&self, offset: i64) {
        self.tool(&format!(
            "kafka-consumer-groups --reset-offsets --group app --topic input --execute \
             --to-offset {offset}"
        ));
        assert_eq!(self.committed("input"), Some(offset));
    }

    fn committed(&self, topic: &str) -> Option<i64> {
        // The tool fails if the group does not exist.
        let table = self
            .run("kafka-consumer-groups --describe --group app", "")
            .stdout;
        table.lines().find_map(|row| {
            let cells: Vec<&str> = row.split_whitespace().collect();
            match cells.as_slice() {
                ["app", name, "0", offset, ..] if *name == topic => offset.parse().ok(),
                _ => None,
            }
        })
    }

    fn has_member(&self) -> bool {
        let state = self.tool("kafka-consumer-groups --describe --group app --state");
        state.contains(" Stable ")
    }

    /// The broker may apply a deletion shortly after the controller has responded.
    fn wait_for_topics(&self, expected: &[&str]) {
        wait_until(&format!("the topics are {expected:?}"), || {
            let listed = self.tool("kafka-topics --list --exclude-internal");
            listed.split_whitespace().eq(expected.iter().copied())
        });
    }

    fn assert_unchanged(&self) {
        assert_eq!(self.committed("input"), Some(3));
        self.wait_for_topics(&[REPARTITION, CHANGELOG, "input"]);
    }
}

fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
    }
}

#[test]
fn reset_rewinds_the_input_and_deletes_only_internal_topics() {
    let app = Application::new();
    // The first topic has the name of an internal topic, but is listed as an input.
    let kept = ["app-db-changelog", "app-output", "apple-x-changelog"];
    for topic in kept {
        app.create_topic(topic);
    }
    assert_eq!(
        app.reset("--input-topics input,app-db-changelog"),
        "New offsets of the input topics:\n\
         Topic: app-db-changelog Partition: 0 Offset: 0\n\
         Topic: input Partition: 0 Offset: 0\n\
         Internal topics to delete: [app-by-key-repartition, app-totals-changelog]\n\
         Done.\n"
    );
    assert_eq!(app.committed("input"), Some(0));
    app.wait_for_topics(&[kept[0], kept[1], kept[2], "input"]);
}

#[test]
fn dry_run_changes_nothing() {
    let app = Application::new();
    let plan = app.reset("--input-topics input --dry-run");
    assert!(plan.contains("input Partition: 0 Offset: 0\n"), "{plan}");
    assert!(plan.contains(CHANGELOG), "{plan}");
    app.assert_unchanged();
}

#[test]
fn each_target_selects_its_offset() {
    let app = Application::new();
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("plan.csv");
    std::fs::write(&file, "input,0,2\nignored,0,1\n").expect("a file");
    let from_file = format!("--from-file {}", file.display());
    for (target, expected) in [
        ("--to-earliest", 0),
        ("--to-latest", 4),
        ("--to-offset 1", 1),
        ("--to-offset 99", 4),
        ("--shift-by -2", 1),
        ("--shift-by -99", 0),
        ("--to-datetime 2000-01-01T00:00:00.000", 0),
        ("--to-datetime 2999-01-01T00:00:00.000", 4),
        ("--by-duration P1D", 0),
        (from_file.as_str(), 2),
    ] {
        app.commit(3);
        app.reset(&format!("--input-topics input {target}"));
        assert_eq!(app.committed("input"), Some(expected), "{target}");
    }
}

#[test]
fn shift_starts_at_the_end_if_the_group_is_unknown() {
    let app = Application::new();
    let plan = app.tool(
        "kafka-streams-application-reset --application-id new --input-topics input --shift-by -3",
    );
    assert!(plan.contains("input Partition: 0 Offset: 1\n"), "{plan}");
    app.assert_unchanged();
}

#[test]
fn intermediate_topic_moves_to_its_end() {
    let app = Application::new();
    app.create_topic("middle");
    app.produce("middle");
    app.reset("--input-topics input --intermediate-topics middle");
    assert_eq!(app.committed("input"), Some(0));
    assert_eq!(app.committed("middle"), Some(4));
}

#[test]
fn internal_topics_option_limits_the_deletion() {
    let app = Application::new();
    app.reset(&format!("--internal-topics {CHANGELOG}"));
    app.wait_for_topics(&[REPARTITION, "input"]);
    assert_eq!(app.committed("input"), Some(3));
}

#[test]
fn invalid_option_changes_nothing() {
    let app = Application::new();
    app.assert_reset_fails(
        "--input-topics input --internal-topics input",
        "ERROR: invalid value 'input' for --internal-topics",
    );
    app.assert_reset_fails(
        "--input-topics input --to-latest --shift-by 1",
        "error: the argument '--to-latest' cannot be used with '--shift-by <count>'",
    );
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("plan.csv");
    std::fs::write(&file, "input,1,0\n").expect("a file");
    let file = file.display();
    app.assert_reset_fails(
        &format!("--input-topics input --from-file {file}"),
        &format!("ERROR: {file} has no row for the input partition input-0"),
    );
    app.assert_unchanged();
}

#[test]
fn missing_topic_is_an_error_but_does_not_stop_the_reset() {
    let app = Application::new();
    app.assert_reset_fails(
        "--input-topics input,absent",
        "ERROR: skipped topics that do not exist: absent",
    );
    assert_eq!(app.committed("input"), Some(0));
    app.wait_for_topics(&["input"]);
}

#[test]
fn group_with_members_is_reset_only_with_force() {
    let app = Application::new();
    // The member reads an empty topic, so the committed offset of `input` stays as it is.
    let mut member = Command::new(env!("CARGO_BIN_EXE_millrace-tools"))
        .args(["kafka-console-consumer", "--group", "app"])
        .args(["--topic", REPARTITION])
        .args(["--bootstrap-server", &app.broker.bootstrap])
        .stdout(Stdio::null())
        .spawn()
        .expect("spawn the tool");
    wait_until("the member has joined", || app.has_member());
    // A killed member stays in the group until its session expires.
    member.kill().expect("kill the member");
    member.wait().expect("wait for the member");

    app.assert_reset_fails("--input-topics input", "ERROR: group app still has members");
    app.reset("--input-topics input --force --dry-run");
    assert!(app.has_member());
    app.assert_unchanged();

    app.reset("--input-topics input --force");
    assert!(!app.has_member());
    assert_eq!(app.committed("input"), Some(0));
    app.wait_for_topics(&["input"]);
}
