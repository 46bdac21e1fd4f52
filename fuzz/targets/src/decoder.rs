//! Shared logic of the request and response fuzz targets. An input consists of an API key byte, a
//! version byte and a message body. The body must either be rejected or survive an encode and
//! decode round trip.

use crate::golden;
use bytes::{Bytes, BytesMut};
use millrace_wire::messages::traits::{Decodable, Encodable};
use millrace_wire::{ApiKey, Error};

/// Passes the body to `decode_body`, which selects the message type for the API.
pub fn run(input: &[u8], decode_body: impl FnOnce(ApiKey, i16, &[u8]) -> bool) -> bool {
    let Some((&[key, version], body)) = input.split_first_chunk() else {
        return false;
    };
    match ApiKey::try_from(i16::from(key)) {
        Ok(api) => decode_body(api, i16::from(version), body),
        Err(_) => false,
    }
}

/// Returns one fully populated message for each API version. `direction` is `request` or
/// `response`.
pub fn seeds(direction: &str) -> Vec<Vec<u8>> {
    let filled = golden::messages().filter(|fields| fields[1] == direction && fields[2] == "fill");
    let seed = |fields: Vec<&str>| {
        let mut seed = vec![golden::parse_u8(fields[0]), golden::parse_u8(fields[3])];
        // The line of an empty message has no hex field.
        seed.extend(golden::from_hex(fields.get(4).unwrap_or(&"")));
        seed
    };
    filled.map(seed).collect()
}

pub fn check_round_trip<M: Encodable + Decodable>(
    decode: fn(&mut Bytes, i16) -> Result<M, Error>,
    version: i16,
    body: &[u8],
) -> bool {
    let message = match decode(&mut Bytes::copy_from_slice(body), version) {
        Ok(message) => message,
        Err(Error::Unreadable { reason, .. }) => {
            panic!("the input passed the checker but failed to decode: {reason}")
        }
        Err(_) => return false,
    };
    let encoded = encode(&message, version);
    let decoded = decode(&mut encoded.clone(), version).expect("an encoded message can be decoded");
    // Compare the encodings instead of the messages, because NaN does not equal itself.
    assert_eq!(encode(&decoded, version), encoded);
    true
}

fn encode(message: &impl Encodable, version: i16) -> Bytes {
    let mut bytes = BytesMut::new();
    message
        .encode(&mut bytes, version)
        .expect("a decoded message can be encoded");
    assert_eq!(
        message.compute_size(version).expect("compute size"),
        bytes.len()
    );
    bytes.freeze()
}
