//! Fuzzes the broker's handlers with well-formed requests of every served API and version. The
//! broker must respond with a well-formed frame, or close the connection.

use crate::choices::{Choices, ordinary_input};
use crate::servers::{self, TARGET};
use bytes::Bytes;
use millrace_api::SERVED;
use millrace_server::test_util::requests::{self, ElementPath, FieldValues, plausible_number};
use millrace_wire::check::{self, schema::Field};
use millrace_wire::frame::decode_response_header;
use millrace_wire::{BatchBuilder, BatchSettings, Compression};
use std::io::{ErrorKind, Read as _, Write as _};

const REPETITION_BYTES: usize = 64 << 10;
const TIMESTAMP_MS: i64 = 1_700_000_000_000;

const WORDS: &[&str] = &[
    TARGET,
    "",
    "other",
    "1",
    "60000",
    "*",
    "t.*",
    "consumer",
    "range",
    "uniform",
    "user",
    "client-id",
    "retention.ms",
    "cleanup.policy",
    "compact",
    "consumer.session.timeout.ms",
    "User:ANONYMOUS",
];

/// The first byte selects the API, and the second the version, counted from the newest.
pub fn run(input: &[u8]) -> bool {
    let mut choices = Choices::new(input, REPETITION_BYTES);
    let Some(&api) = SERVED.get(usize::from(choices.byte())) else {
        return false;
    };
    let version = *choices.pick(&Vec::from_iter(api.versions().rev()));
    let (address, topic_id) =
        servers::with(|servers| (servers.broker.bootstrap.clone(), servers.topic_id));
    let body = requests::body(api, version, &mut ChosenValues { choices, topic_id });
    match exchange(&address, &requests::request(api, version, &body)) {
        Ok(mut frame) => {
            decode_response_header(&mut frame, api, version).expect("a valid response header");
            check::response(api, version, &frame).expect("a well-formed response");
            true
        }
        Err(error) => {
            use ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
            let is_closed = matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof);
            assert!(is_closed, "no response to {api} v{version}: {error}");
            false
        }
    }
}

/// Returns an ordinary request for each API.
pub fn seeds() -> Vec<Vec<u8>> {
    Vec::from_iter((0..SERVED.len()).map(|index| ordinary_input(&[index as u8])))
}

fn exchange(address: &str, request: &[u8]) -> std::io::Result<Bytes> {
    let mut stream = servers::connect(address)?;
    stream.write_all(request)?;
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame)?;
    Ok(frame.into())
}

struct ChosenValues<'a> {
    choices: Choices<'a>,
    topic_id: u128,
}

impl FieldValues for ChosenValues<'_> {
    fn array_length(&mut self, field: &Field, is_nullable: bool) -> Option<usize> {
        // A joining member of a streams group has neither tasks nor patterns.
        let is_rejected = field.name.ends_with("Tasks") || field.name == "SourceTopicRegex";
        if is_rejected && !self.choices.is_unusual() {
            return Some(0);
        }

        let is_null = is_nullable && self.choices.is_unusual();
        (!is_null).then(|| self.choices.array_length())
    }

    fn number(&mut self, field: &Field, bytes: usize, _: &ElementPath) -> i64 {
        match field.name {
            // With other values, the response would come late or never.
            "Acks" => *self.choices.pick(&[1, -1, 2]),
            "MaxWaitMs" | "RebalanceTimeoutMs" | "SessionTimeoutMs" | "TimeoutMs" | "timeoutMs" => {
                *self.choices.pick(&[20, 1, 0, -1])
            }
            name => self
                .choices
                .number(plausible_number(name, bytes, None), bytes),
        }
    }

    fn uuid(&mut self, _: &ElementPath) -> u128 {
        *self.choices.pick(&[self.topic_id, 0, 1, u128::MAX])
    }

    fn string(&mut self, _: &Field, is_nullable: bool, _: &ElementPath) -> Option<String> {
        let is_null = is_nullable && self.choices.byte() == 0;
        (!is_null).then(|| self.choices.text(WORDS))
    }

    fn bytes(&mut self, field: &Field) -> Vec<u8> {
        let choices = &mut self.choices;
        if field.name != "Records" || choices.is_unusual() {
            return choices.bytes();
        }
        let mut batch = BatchBuilder::new(BatchSettings {
            compression: Compression::from_bits(choices.byte()).unwrap_or(Compression::None),
            is_transactional: choices.is_unusual(),
            producer_id: choices.number(-1, 8),
            producer_epoch: choices.number(-1, 2) as i16,
            base_sequence: choices.number(-1, 4) as i32,
            ..BatchSettings::default()
        });
        for _ in 0..choices.array_length() {
            batch.push(
                choices.number(TIMESTAMP_MS, 8),
                Some(choices.literal()),
                Some(&choices.bytes()),
            );
        }
        batch.build().map(Vec::from).unwrap_or_default()
    }
}
