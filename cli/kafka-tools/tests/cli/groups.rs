//! Tests of the consumer group tools.

use millrace_server::test_util::BackgroundBroker;
use std::io::Write;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

fn spawn(args: &[&str]) -> Child {
    Command::new(env!("CARGO_BIN_EXE_millrace-tools"))
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("spawn the tool")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

struct Shell {
    server: String,
}

impl Shell {
    /// Runs a tool that must succeed, and returns its standard output and standard error.
    fn run(&self, line: &str, input: &str) -> (String, String) {
        self.expect_exit(0, line, input)
    }

    fn expect_exit(&self, code: i32, line: &str, input: &str) -> (String, String) {
        let mut args: Vec<&str> = line.split_whitespace().collect();
        args.extend(["--bootstrap-server", &self.server]);
        let mut child = spawn(&args);
        let mut stdin = child.stdin.take().expect("a pipe");
        let _ = stdin.write_all(input.as_bytes());
        drop(stdin);
        let output = child.wait_with_output().expect("wait for the tool");
        let out = text(&output.stdout);
        let err = text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{line}: {out}{err}");
        (out, err)
    }

    fn groups(&self, line: &str) -> String {
        self.run(&format!("kafka-consumer-groups {line}"), "").0
    }

    fn failing_groups(&self, line: &str) -> String {
        self.expect_exit(1, &format!("kafka-consumer-groups {line}"), "")
            .0
    }

    fn wait_for(&self, line: &str, what: &str, is_ready: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let output = self.groups(line);
            if is_ready(&output) {
                return output;
            }
            assert!(
                Instant::now() < deadline,
                "timed out waiting for {what}: {output}"
            );
        }
    }
}

fn unique(prefix: &str) -> String {
    let output = spawn(&["kafka-storage", "random-uuid"]).wait_with_output();
    let id = text(&output.expect("wait for the tool").stdout);
    format!("{prefix}{}", id.trim().replace('_', "-"))
}

#[test]
fn group_config_is_set_described_and_deleted() {
    let broker = BackgroundBroker::start();
    let server = broker.bootstrap.clone();
    let shell = Shell { server };
    let group = unique("g");
    let configs = |line: &str| shell.run(&format!("kafka-configs {line}"), "").0;
    let describe_args = format!("--describe --entity-type groups --entity-name {group}");
    let unknown = format!("The group '{group}' doesn't exist and doesn't have dynamic config.\n");
    assert_eq!(configs(&describe_args), unknown);
    let set = "--add-config consumer.session.timeout.ms=50000";
    assert_eq!(
        configs(&format!("--alter --group {group} {set}")),
        format!("Completed updating config for group {group}.\n")
    );
    let expected = format!(
        "Dynamic configs for group {group} are:\n  consumer.session.timeout.ms=50000 \
         sensitive=false synonyms={{DYNAMIC_GROUP_CONFIG:consumer.session.timeout.ms=50000, \
         DEFAULT_CONFIG:group.consumer.session.timeout.ms=45000}}\n"
    );
    // The broker may apply the change shortly after the controller has responded.
    let deadline = Instant::now() + Duration::from_secs(60);
    while configs(&describe_args) != expected {
        assert!(Instant::now() < deadline, "{}", configs(&describe_args));
    }
    let all = configs(&format!("{describe_args} --all"));
    assert!(
        all.starts_with(&format!("All configs for group {group} are:\n")),
        "{all}"
    );
    assert!(
        all.contains("\n  consumer.heartbeat.interval.ms=5000 "),
        "{all}"
    );
    assert!(configs("--describe --entity-type groups").contains(&expected));
    configs(&format!(
        "--alter --group {group} --delete-config consumer.session.timeout.ms"
    ));
    while configs(&describe_args) != unknown {
        assert!(Instant::now() < deadline, "{}", configs(&describe_args));
    }
}

/// Removes trailing whitespace from each line.
fn trimmed(table: &str) -> String {
    let lines: Vec<&str> = table.lines().map(str::trim_end).collect();
    lines.join("\n")
}

#[test]
fn group_is_described_reset_and_deleted() {
    let broker = BackgroundBroker::start();
    let server = broker.bootstrap.clone();
    let shell = Shell { server };
    let topic = unique("t");
    let group = unique("g");
    shell.run(
        &format!("kafka-topics --create --topic {topic} --partitions 1 --replication-factor 1"),
        "",
    );
    let produce = format!("kafka-console-producer --topic {topic}");
    shell.run(&produce, "a\nb\nc\nd\n");
    let consume = format!(
        "kafka-console-consumer --topic {topic} --group {group} --from-beginning --timeout-ms \
         20000 --max-messages"
    );
    assert_eq!(shell.run(&format!("{consume} 3"), "").0, "a\nb\nc\n");
    let offset_and_lag = |output: &str| {
        let row = output.lines().nth(2).unwrap_or_default();
        let cells: Vec<String> = row.split_whitespace().map(str::to_owned).collect();
        cells
            .get(3..6)
            .map(|cells| cells.join(" "))
            .unwrap_or_default()
    };
    // Only the printed records are committed, although more were fetched.
    let describe = format!("--describe --group {group}");
    assert_eq!(offset_and_lag(&shell.groups(&describe)), "3 4 1");
    assert_eq!(shell.run(&format!("{consume} 1"), "").0, "d\n");
    assert_eq!(offset_and_lag(&shell.groups(&describe)), "4 4 0");
    let listed = shell.groups("--list --state empty");
    assert!(listed.contains(&group), "{listed}");

    let reset = format!("--reset-offsets --group {group} --topic {topic}:0");
    let planned = shell.groups(&format!("{reset} --shift-by -2 --dry-run"));
    assert!(trimmed(&planned).ends_with("          2"), "{planned}");
    assert_eq!(offset_and_lag(&shell.groups(&describe)), "4 4 0");
    let exported = shell.groups(&format!("{reset} --to-earliest --export --execute"));
    let long_name = format!("\"{topic}\",0,0\n\n");
    let short_name = format!("{topic},0,0\n\n");
    assert!(
        exported == long_name || exported == short_name,
        "{exported}"
    );
    assert_eq!(offset_and_lag(&shell.groups(&describe)), "0 4 4");

    let member = spawn(&[
        "kafka-console-consumer",
        "--topic",
        &topic,
        "--group",
        &group,
        "--bootstrap-server",
        &shell.server,
    ]);
    let members = format!("--describe --group {group} --members --verbose");
    let assignment = format!("{topic}:0");
    let output = shell.wait_for(&members, "the member", |output| {
        output.contains(&assignment)
    });
    assert!(output.contains("console-consumer-"), "{output}");
    let state = shell.groups(&format!("--describe --group {group} --state"));
    assert!(
        state.contains(" range ") && state.contains(" Stable "),
        "{state}"
    );
    let rejected = shell.failing_groups(&format!("{reset} --to-latest --execute"));
    assert!(
        rejected.starts_with(&format!(
            "\nError: Assignments can only be reset if the group '{group}' is inactive, but the \
             current state is Stable.\n"
        )),
        "{rejected}"
    );
    let not_deleted = shell.failing_groups(&format!("--delete --group {group}"));
    assert!(
        not_deleted.contains("GroupNotEmptyException: The group still has members."),
        "{not_deleted}"
    );
    let subscribed =
        shell.failing_groups(&format!("--delete-offsets --group {group} --topic {topic}"));
    assert!(
        subscribed.contains("Error: The offsets of some partitions could not be deleted"),
        "{subscribed}"
    );
    let interrupted = Command::new("kill")
        .args(["-INT", &member.id().to_string()])
        .status();
    assert!(interrupted.expect("kill").success());
    let read = member.wait_with_output().expect("wait for the tool");
    assert_eq!(text(&read.stdout), "a\nb\nc\nd\n", "{}", text(&read.stderr));

    // The member committed and left the group, so there is no session timeout to wait for.
    assert_eq!(offset_and_lag(&shell.groups(&describe)), "4 4 0");
    assert_eq!(
        shell.groups(&format!("--delete --group {group}")),
        format!("Deletion of requested consumer groups ('{group}') was successful.\n")
    );
    let after_delete = shell.failing_groups(&describe);
    assert!(
        after_delete.starts_with(
            "\nError: Executing consumer group command failed due to \
             org.apache.kafka.common.errors.GroupIdNotFoundException"
        ),
        "{after_delete}"
    );
    shell.run(&format!("kafka-topics --delete --topic {topic}"), "");
}
