//! Fuzzes the broker's handling of client metrics (KIP-714). The input describes an OTLP payload in
//! which any part may repeat, and which is compressed, so that a small push can hold megabytes.

use crate::choices::{Choices, encode_bytes};
use crate::servers;
use millrace_common::varint;
use millrace_wire::compression::{Compression, compress};
use millrace_wire::messages::{GetTelemetrySubscriptionsRequest, PushTelemetryRequest};

const REPETITION_BYTES: usize = 3 << 20;

/// The field numbers of a gauge, a sum and a histogram in OTLP's `Metric`.
const METRIC_KINDS: [u8; 3] = [5, 7, 9];

pub fn run(input: &[u8]) -> bool {
    let payload = payload(&mut Choices::new(input, REPETITION_BYTES));
    let compressed = compress(Compression::Zstd, &payload).expect("compress the payload");
    servers::with(|servers| {
        // A new client instance may push at once.
        let subscription = servers.call(&GetTelemetrySubscriptionsRequest::default());
        let push = PushTelemetryRequest::default()
            .with_client_instance_id(subscription.client_instance_id)
            .with_subscription_id(subscription.subscription_id)
            .with_compression_type(Compression::Zstd.bits().cast_signed())
            .with_metrics(compressed.into());
        servers.call(&push).error_code == 0
    })
}

/// Returns a metric of each kind, with one data point that has the attribute `k=v`.
pub fn seeds() -> Vec<Vec<u8>> {
    let name = encode_bytes(["org.", "a", ""], 0);
    let point = encode_bytes(
        [
            "\x3a\x08\x0a\x01k\x12\x03\x0a\x01v",
            "\x21\0\0\0\0\0\0\0\x40",
            "",
        ],
        0,
    );
    let monotonic_delta = b"\x04\x10\x01\x18\x01";
    let seed = |kind| [&[kind][..], &name, &point, &[0], monotonic_delta, &[0; 3]].concat();
    Vec::from_iter((0..METRIC_KINDS.len() as u8).map(seed))
}

fn payload(choices: &mut Choices) -> Vec<u8> {
    let kind = *choices.pick(&METRIC_KINDS);
    let name = field(1, &choices.bytes());
    let point = field(1, &choices.bytes());
    let data = [&choices.repeat(&point), choices.literal()].concat();
    let mut message = [name, field(kind, &data)].concat();
    // The metric is nested in ScopeMetrics, ResourceMetrics and MetricsData.
    for number in [2, 2, 1] {
        message = choices.repeat(&field(number, &message));
    }
    message
}

/// Encodes a length-delimited Protobuf field.
fn field(number: u8, data: &[u8]) -> Vec<u8> {
    let mut field = vec![number << 3 | 2];
    varint::put(&mut field, data.len() as u64);
    field.extend_from_slice(data);
    field
}
