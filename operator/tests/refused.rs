//! Checks the operator's validation against the cases in `refused/`.
//! `e2e/kubernetes/crds` checks the same cases against a real API server.

use millrace_operator::api::validation::{
    CLUSTERS, CONNECTORS, CONNECTS, MIRRORS, SCHEMAS, STREAMS, TOPICS, USERS, ValidationError,
};
use serde_json::Value;

struct Case {
    expected_error: Option<String>,
    before: Option<Value>,
    manifest: Value,
}

fn cases(table: &str) -> Vec<Case> {
    let parse = |text: &str| -> Value { serde_yaml::from_str(text).expect("a manifest is YAML") };
    let documents = table.split("---\n").map(|document| {
        let directive = |name: &str| {
            let prefix = format!("# {name}: ");
            let line = document.lines().find_map(|line| line.strip_prefix(&prefix));
            line.map(str::to_owned)
        };
        Case {
            expected_error: directive("says"),
            before: directive("before").map(|text| parse(&text)),
            manifest: parse(document),
        }
    });
    documents.collect()
}

fn validate(manifest: &Value, before: Option<&Value>) -> Vec<ValidationError> {
    match manifest["kind"].as_str() {
        Some("KafkaCluster") => CLUSTERS.check(manifest, before),
        Some("KafkaTopic") => TOPICS.check(manifest, before),
        Some("KafkaUser") => USERS.check(manifest, before),
        Some("KafkaSchema") => SCHEMAS.check(manifest, before),
        Some("KafkaStream") => STREAMS.check(manifest, before),
        Some("KafkaConnect") => CONNECTS.check(manifest, before),
        Some("KafkaConnector") => CONNECTORS.check(manifest, before),
        Some("KafkaMirror") => MIRRORS.check(manifest, before),
        kind => panic!("unknown kind: {kind:?}"),
    }
}

/// Strips the text that the API server adds around each message.
fn strip_api_server_text(expected_error: &str) -> String {
    let expected_error = expected_error
        .replace("Forbidden: ", "")
        .replace(" in body ", ": ");
    expected_error.replace("Invalid value: \"object\": ", "")
}

fn check(table: &str, at_least: usize) {
    let cases = cases(table);
    assert!(cases.len() >= at_least, "{} manifests", cases.len());
    let mut failures = Vec::new();
    for case in cases {
        let errors = validate(&case.manifest, case.before.as_ref());
        let errors: Vec<String> = errors.iter().map(ValidationError::to_string).collect();
        let is_expected = match &case.expected_error {
            Some(expected_error) => errors
                .iter()
                .any(|error| error.contains(&strip_api_server_text(expected_error))),
            None => errors.is_empty(),
        };
        // Require at most one error, because an extra one would mislead the user.
        if !is_expected || errors.len() > 1 {
            failures.push(format!(
                "{}\n  expected: {:?}\n  actual: {errors:#?}",
                case.manifest, case.expected_error
            ));
        }
        if let Some(before) = &case.before {
            assert_eq!(validate(before, None), [], "{before}");
        }
    }
    assert!(
        failures.is_empty(),
        "{} cases failed\n{}",
        failures.len(),
        failures.join("\n")
    );
}

#[test]
fn invalid_clusters_are_rejected_with_helpful_messages() {
    check(include_str!("refused/clusters.yaml"), 40);
}

#[test]
fn invalid_topics_are_rejected_with_helpful_messages() {
    check(include_str!("refused/topics.yaml"), 20);
}

#[test]
fn invalid_users_are_rejected_with_helpful_messages() {
    check(include_str!("refused/users.yaml"), 20);
}

#[test]
fn invalid_schemas_are_rejected_with_helpful_messages() {
    check(include_str!("refused/schemas.yaml"), 4);
}

#[test]
fn invalid_workloads_are_rejected_with_helpful_messages() {
    check(include_str!("refused/workloads.yaml"), 5);
}

#[test]
fn valid_manifests_are_accepted() {
    check(include_str!("refused/accepted.yaml"), 10);
}

#[test]
fn example_manifests_are_accepted() {
    // Read at run time, because a cached build may have been compiled in another directory.
    let here = std::env::var("CARGO_MANIFEST_DIR").expect("cargo runs this");
    let examples = format!("{here}/../manifests/examples");
    let mut paths = vec![std::path::PathBuf::from(examples)];
    while let Some(path) = paths.pop() {
        match path.read_dir() {
            Ok(entries) => paths.extend(entries.map(|it| it.expect("an entry").path())),
            Err(_) => check(&std::fs::read_to_string(&path).expect("an example"), 1),
        }
    }
}
