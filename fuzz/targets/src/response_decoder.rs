//! Fuzzes the decoding of response bodies.

use crate::decoder::{self, check_round_trip};
use millrace_wire::{ApiKey, decode_response, for_each_api, messages};

pub fn run(input: &[u8]) -> bool {
    decoder::run(input, decode_body)
}

pub fn seeds() -> Vec<Vec<u8>> {
    decoder::seeds("response")
}

macro_rules! apis {
    ($($api:ident $request:ident,)*) => {
        fn decode_body(api: ApiKey, version: i16, body: &[u8]) -> bool {
            match api {
                $(ApiKey::$api => check_round_trip(decode_response::<messages::$request>, version, body),)*
                _ => false,
            }
        }
    };
}

for_each_api!(apis);
