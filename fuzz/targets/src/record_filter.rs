//! Fuzzes the filters of record searches, and the records that they examine. An error must point
//! into the filter, and no record may match both a filter and its negation.

use crate::choices::{Choices, encode_bytes};
use bytes::Bytes;
use millrace_admin::filter::{DecodedRecord, Filter};
use millrace_client::consumer::ConsumerRecord;
use millrace_limits::WorkBudget;
use millrace_wire::batch::TimestampType;
use millrace_wire::record::Headers;

const REPETITION_BYTES: usize = 32_000;
const MATCH_STEPS: usize = 200_000;

pub fn run(input: &[u8]) -> bool {
    let mut choices = Choices::new(input, REPETITION_BYTES);
    let source = choices.arbitrary_text();
    let filter = match source.parse::<Filter>() {
        Ok(filter) => filter,
        Err(error) => {
            assert!(error.column - 1 <= source.chars().count(), "{error}");
            return false;
        }
    };

    let value = Bytes::from(choices.bytes());
    let key = (!choices.is_unusual()).then(|| Bytes::copy_from_slice(choices.literal()));
    let record = ConsumerRecord {
        topic: "orders".into(),
        partition: 0,
        offset: choices.number(7, 8),
        leader_epoch: 0,
        timestamp_ms: choices.number(1000, 8),
        timestamp_type: TimestampType::Create,
        headers: Headers::from_iter([(Bytes::from("source"), key.clone())]),
        key,
        value: Some(value),
        memory: None,
    };
    let record = DecodedRecord {
        record: &record,
        key: None,
        value: None,
    };

    let matches = |filter: &Filter| filter.matches(&record, &WorkBudget::new(MATCH_STEPS));
    if matches(&filter) == Ok(Some(true))
        && let Ok(negation) = format!("!({source})").parse::<Filter>()
    {
        assert_ne!(matches(&negation), Ok(Some(true)), "{source:?}");
    }
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    let sources = [
        ["value.total > 8e2", " && headers.source == \"web\"", ""],
        ["", "!", "(has(value.items[0]['sku']) || key == null)"],
        ["offset in [", "-1, ", "7] && value.paid"],
        ["value.matches(r'", r"\d+", r"') || key.contains('\n')"],
        ["timestamp <= timestamp('2026-01-31T12:00:00Z')", "", ""],
    ];
    let value = encode_bytes(
        [
            r#"{"total":900.5,"paid":true,"items":["#,
            r#"{"sku":"a"},"#,
            "null]}",
        ],
        1,
    );
    Vec::from(sources.map(|source| {
        [
            encode_bytes(source, 1),
            value.clone(),
            b"\0\x03web".to_vec(),
        ]
        .concat()
    }))
}
