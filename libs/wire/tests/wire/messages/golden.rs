//! Tests that every message is encoded and decoded exactly as by Apache Kafka's classes.

use super::{APIS, GOLDEN, bytes, golden};
use bytes::Bytes;
use millrace_wire::ApiKey;
use millrace_wire::frame::{decode_request_header, decode_response_header};
use std::collections::HashSet;

/// Parses the expected result for each version: the bytes that Kafka writes, or `None` if Kafka
/// fails to encode the message. Versions without a known result are omitted.
fn outcomes(text: &str) -> Vec<(i16, Option<Vec<u8>>)> {
    let mut outcomes = Vec::new();
    for part in text.split(',') {
        let (versions, outcome) = part.split_once('=').unwrap();
        let (first, last) = versions.split_once('-').unwrap();
        for version in first.parse::<i16>().unwrap()..=last.parse().unwrap() {
            match outcome {
                "?" => {}
                "!" => outcomes.push((version, None)),
                hex => outcomes.push((version, Some(bytes(hex)))),
            }
        }
    }
    outcomes
}

fn report(mismatches: Vec<String>, checked: usize, at_least: usize) {
    assert!(checked >= at_least, "only {checked} were compared");
    assert!(
        mismatches.is_empty(),
        "{} of {checked}:\n{}",
        mismatches.len(),
        mismatches.join("\n")
    );
}

#[test]
fn every_message_version_round_trips_kafka_bytes() {
    let mut mismatches = Vec::new();
    let mut checked = 0;
    let mut seen = HashSet::new();
    for (kind, line, words) in golden("fill") {
        let version = words[0].parse().unwrap();
        let golden = bytes(words[1]);
        checked += 1;
        seen.insert(line.rsplit_once(' ').unwrap().0);
        match (kind.convert)(&golden, version, version) {
            Ok(Some(written)) if written == golden => {}
            Ok(written) => mismatches.push(format!("{line}\nwritten as {written:02x?}")),
            Err(error) => mismatches.push(format!("{line}\n{error}")),
        }
    }
    let versions: usize = APIS.iter().map(|api| api.key.versions().count()).sum();
    assert_eq!(
        seen.len(),
        2 * versions,
        "every version of every request and response is covered"
    );
    report(mismatches, checked, 2000);
}

#[test]
fn default_messages_match_kafka() {
    let mut mismatches = Vec::new();
    let mut checked = 0;
    for (kind, line, words) in golden("default") {
        for (version, golden) in outcomes(words[0]) {
            checked += 1;
            let written = (kind.default)(version);
            if written != golden {
                mismatches.push(format!("{line}\nversion {version}: {written:02x?}"));
            }
        }
    }
    report(mismatches, checked, 600);
}

#[test]
fn fields_missing_from_a_version_are_ignored_or_rejected_as_in_kafka() {
    let mut mismatches = Vec::new();
    let mut checked = 0;
    let mut dropped = 0;
    for (kind, line, words) in golden("only") {
        let from = words[0].parse().unwrap();
        let is_dropped = DROPS_TAGGED_FIELDS
            .iter()
            .any(|start| line.starts_with(start));
        for (version, golden) in outcomes(words[2]) {
            checked += 1;
            let written = (kind.convert)(&bytes(words[1]), from, version).unwrap();
            if golden.is_none() && is_dropped && written.is_some() {
                dropped += 1;
            } else if written != golden {
                mismatches.push(format!("{line}\nversion {version}: {written:02x?}"));
            }
        }
    }
    report(mismatches, checked, 1000);
    assert_eq!(dropped, 198, "tagged fields dropped by kafka-protocol");
}

/// The messages for which kafka-protocol silently drops tagged fields that a version lacks, where
/// Kafka fails to encode. The fields are the current-leader hints, which a handler may therefore
/// set regardless of the version, the identity of a fetching replica, and the log directories in
/// BrokerHeartbeat, which Millrace never sends.
const DROPS_TAGGED_FIELDS: [&str; 8] = [
    "0 response",
    "1 request",
    "1 response",
    "52 response",
    "53 response",
    "54 response",
    "59 response",
    "63 request",
];

#[test]
fn headers_match_kafka() {
    let mut checked = 0;
    for line in GOLDEN.lines().filter(|line| line.starts_with("header ")) {
        let words: Vec<&str> = line.split(' ').collect();
        let api = ApiKey::try_from(words[1].parse::<i16>().unwrap()).unwrap();
        let version = words[2].parse().unwrap();
        let mut request = Bytes::from(bytes(words[3]));
        let header = decode_request_header(&mut request).unwrap();
        assert_eq!(
            (header.api_key, header.api_version),
            (api as i16, version),
            "{line}"
        );
        assert_eq!(header.correlation_id, 7);
        assert_eq!(header.client_id.as_deref(), Some("c"));
        assert!(request.is_empty(), "{line}");
        let mut response = Bytes::from(bytes(words[4]));
        assert_eq!(decode_response_header(&mut response, api, version), Ok(7));
        assert!(response.is_empty(), "{line}");
        checked += 1;
    }
    let versions: usize = APIS.iter().map(|api| api.key.versions().count()).sum();
    assert_eq!(checked, versions);
}
