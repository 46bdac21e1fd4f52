//! Tests of the share group tools.

use crate::tools::run_tool;
use millrace_server::test_util::BackgroundBroker;

const CONSUME: &str = "kafka-console-share-consumer --topic jobs --group workers \
     --timeout-ms 30000 --formatter-property print.delivery=true";

/// A broker on which the share group `workers` has yet to read the records a, b and c of `jobs`.
struct Queue(BackgroundBroker);

impl Queue {
    fn start() -> Queue {
        let queue = Queue(BackgroundBroker::start());
        queue.run("kafka-topics --create --topic jobs --partitions 1");
        queue.expect_exit(0, "kafka-console-producer --topic jobs", "a\nb\nc\n");
        queue.group("--reset-offsets --topic jobs --to-earliest --execute");
        queue
    }

    /// Returns the words of the tool's standard output, separated by single spaces.
    fn expect_exit(&self, code: i32, line: &str, input: &str) -> String {
        let mut args: Vec<&str> = line.split_whitespace().collect();
        args.extend(["--bootstrap-server", &self.0.bootstrap]);
        let output = run_tool(&args, input);
        assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");

        let text = String::from_utf8_lossy(&output.stdout);
        Vec::from_iter(text.split_whitespace()).join(" ")
    }

    fn run(&self, line: &str) -> String {
        self.expect_exit(0, line, "")
    }

    fn group(&self, options: &str) -> String {
        self.run(&format!("kafka-share-groups --group workers {options}"))
    }

    fn assert_progress(&self, start_offset: i64, lag: i64) {
        assert_eq!(
            self.group("--describe"),
            format!("GROUP TOPIC PARTITION START-OFFSET LAG workers jobs 0 {start_offset} {lag}")
        );
    }
}

#[test]
fn console_consumer_finishes_only_the_records_that_it_prints() {
    let queue = Queue::start();
    assert_eq!(
        queue.run(&format!("{CONSUME} --max-messages 1 --release")),
        "Delivery:1 a"
    );
    queue.assert_progress(0, 3);

    assert_eq!(
        queue.run(&format!("{CONSUME} --max-messages 1")),
        "Delivery:2 a"
    );
    queue.assert_progress(1, 2);

    queue.expect_exit(
        1,
        &format!("{CONSUME} --value-deserializer LongDeserializer"),
        "",
    );
    queue.assert_progress(1, 2);
}

#[test]
fn renewed_records_continue_with_the_next_entry_of_the_pattern() {
    let queue = Queue::start();
    let events = queue.run(
        "kafka-verifiable-share-consumer --topic jobs --group-id workers --max-messages 5 \
         --ack-pattern renew,reject",
    );
    assert!(events.contains("\"RENEW\":"), "{events}");
    queue.assert_progress(3, 0);
}

#[test]
fn reset_needs_execute_and_makes_accepted_records_available_again() {
    let queue = Queue::start();
    queue.run("kafka-share-consumer-perf-test --topic jobs --group workers --num-records 3");
    queue.assert_progress(3, 0);

    assert_eq!(
        queue.group("--reset-offsets --all-topics --to-offset 1 --export"),
        "jobs,0,1"
    );
    queue.assert_progress(3, 0);

    queue.group("--reset-offsets --all-topics --to-offset 1 --execute");
    assert_eq!(
        queue.run(&format!("{CONSUME} --max-messages 1")),
        "Delivery:1 b"
    );
}

#[test]
fn only_share_groups_are_deleted() {
    let queue = Queue::start();
    queue.run("kafka-consumer-groups --group g --reset-offsets --topic jobs --to-latest --execute");

    queue.expect_exit(
        1,
        "kafka-share-groups --delete --group g --group workers",
        "",
    );
    assert_eq!(queue.run("kafka-share-groups --list"), "");
    assert_eq!(queue.run("kafka-consumer-groups --list"), "g");
}
