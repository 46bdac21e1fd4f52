//! Tests of the syntax that all tools share, and helpers for the tests of each tool's options.

use super::*;
use std::assert_matches;

pub fn parse_line<T: Parser>(line: &str) -> Result<T, Failure> {
    let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    parse(&args)
}

/// Returns the first paragraph of an error as one line, without clap's prefix.
pub fn summary(failure: Failure) -> String {
    let text = failure.stdout + &failure.stderr;
    let paragraph: Vec<&str> = text
        .trim_start_matches("error: ")
        .lines()
        .map(str::trim)
        .take_while(|line| !line.is_empty())
        .collect();
    paragraph.join(" ")
}

#[derive(Debug, Parser)]
struct TestArgs {
    #[arg(long)]
    list: bool,
    #[arg(long)]
    topic: Option<String>,
    #[arg(long)]
    count: Option<i32>,
    #[arg(long)]
    codec: Option<Option<String>>,
}

fn valid(line: &str) -> TestArgs {
    parse_line(line).expect(line)
}

fn error(line: &str) -> String {
    summary(parse_line::<TestArgs>(line).expect_err(line))
}

/// `parse` calls `Command::build`, which is what `Command::debug_assert` does.
#[tokio::test]
async fn every_tool_passes_the_debug_assertions_of_clap() {
    for tool in crate::TOOLS {
        // These tools forward or ignore their arguments.
        if tool.name == "kafka-dump-log" || tool.name.starts_with("zookeeper-") {
            continue;
        }
        let result = (tool.run)(&["--help".to_owned()], &mut Vec::new()).await;
        let Failure { stdout, stderr, .. } = result.expect_err(tool.name);
        let help = stdout + &stderr;
        assert!(help.contains(&format!("Usage: {} ", tool.name)), "{help}");
    }
}

#[tokio::test]
async fn usage_of_a_subcommand_names_the_tool() {
    let result = crate::storage::run(&["format".to_owned()], &mut Vec::new()).await;
    let error = result.expect_err("missing options").stderr;
    assert!(error.contains("Usage: kafka-storage format "), "{error}");
}

#[test]
fn value_follows_a_space_or_equals_sign() {
    for (line, topic) in [
        ("--topic a --list", "a"),
        ("--topic=a=b", "a=b"),
        ("--topic=", ""),
        ("-topic a", "a"),
        ("-topic=a -list", "a"),
        ("--topic -list", "-list"),
        ("--topic --help", "--help"),
        ("--topic --", "--"),
    ] {
        assert_eq!(valid(line).topic.as_deref(), Some(topic), "{line}");
    }
    assert_eq!(valid("--count -1").count, Some(-1));
}

#[test]
fn optional_value_does_not_consume_an_option() {
    let args = valid("--codec -list");
    assert_eq!((args.codec, args.list), (Some(None), true));
}

#[test]
fn flag_can_be_repeated() {
    assert!(valid("--list --list").list);
}

#[test]
fn command_may_appear_anywhere() {
    #[derive(Debug, Parser)]
    enum TestCommand {
        Start(TestArgs),
        Stop(TestArgs),
    }
    let check = |line| parse_line::<TestCommand>(line).map_err(summary);
    assert_matches!(
        check("--topic stop start --list"),
        Ok(TestCommand::Start(_))
    );
    assert_matches!(check("stop --topic start"), Ok(TestCommand::Stop(_)));
    let error = |line| check(line).expect_err(line);
    assert_eq!(error("go"), "unrecognized subcommand 'go'");
    assert_eq!(error("start stop"), "unexpected argument 'stop' found");
}

#[test]
fn usage_errors_name_the_option() {
    for (line, expected) in [
        ("--topic a b", "unexpected argument 'b'"),
        ("--top a", "unexpected argument '--top'"),
        ("--topic", "a value is required for '--topic"),
        (
            "--topic a --topic b",
            "'--topic <TOPIC>' cannot be used multiple times",
        ),
        ("--count a", "invalid value 'a' for '--count"),
    ] {
        assert!(error(line).contains(expected), "{}", error(line));
    }
}

#[test]
fn rest_of_an_unquoted_password_is_not_shown() {
    assert!(error("--topic password=a grist").starts_with("an argument is not the value"));
}

#[test]
fn property_value_may_be_empty_or_end_with_an_equals_sign() {
    for value in ["", "YQ=="] {
        let property: Property = format!("a={value}").parse().expect("a property");
        assert_eq!((&*property.key, &*property.value), ("a", value));
    }
}
