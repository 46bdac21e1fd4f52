//! Kafka's UUIDs: 16 bytes, printed as 22 characters of URL-safe base64 without padding.

use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use base64::{DecodeError, Engine as _, alphabet};

pub use uuid::Uuid;

/// Like Java's decoder, this ignores unused bits in the last character. Hand-written cluster ids
/// often have them set.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::URL_SAFE,
    NO_PAD.with_decode_allow_trailing_bits(true),
);

/// The maximum text length: 22 characters plus two of padding.
const MAX_LEN: usize = 24;

/// The reason why a string is not a valid UUID.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    #[error("`{prefix}...` is not a base64 UUID: it is longer than 24 characters")]
    TooLong { prefix: String },
    #[error("not a base64 UUID: byte 0x{0:x} is outside the URL-safe base64 alphabet")]
    Character(u8),
    #[error("`{text}` is not a base64 UUID: it decodes to {bytes} bytes instead of 16")]
    Length { text: String, bytes: usize },
}

/// Returns a random UUID that is not one of Kafka's reserved values. As in Kafka, its text never
/// starts with a dash, which command-line tools would mistake for an option.
pub fn random() -> Uuid {
    loop {
        let uuid = Uuid::new_v4();
        if !to_text(uuid).starts_with('-') {
            return uuid;
        }
    }
}

pub fn to_text(uuid: Uuid) -> String {
    BASE64.encode(uuid.as_bytes())
}

pub fn parse(text: &str) -> Result<Uuid, ParseError> {
    if text.len() > MAX_LEN {
        let prefix = text.chars().take(MAX_LEN).collect();
        return Err(ParseError::TooLong { prefix });
    }
    let digits = text.trim_end_matches('=');
    let wrong_length = || ParseError::Length {
        text: text.to_owned(),
        bytes: digits.len() * 6 / 8,
    };
    let bytes = BASE64.decode(digits).map_err(|error| match error {
        DecodeError::InvalidByte(_, byte) => ParseError::Character(byte),
        _ => wrong_length(),
    })?;
    Uuid::from_slice(&bytes).map_err(|_| wrong_length())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn text_form_round_trips(bits: u128) {
            let text = to_text(Uuid::from_u128(bits));
            prop_assert_eq!(text.len(), 22);
            prop_assert_eq!(parse(&text), Ok(Uuid::from_u128(bits)));
        }
    }

    #[test]
    fn text_form_matches_kafka() {
        // org.apache.kafka.common.Uuid: ZERO_UUID, ONE_UUID and the largest.
        assert_eq!(to_text(Uuid::nil()), "AAAAAAAAAAAAAAAAAAAAAA");
        assert_eq!(to_text(Uuid::from_u128(1)), "AAAAAAAAAAAAAAAAAAAAAQ");
        assert_eq!(to_text(Uuid::max()), "_____________________w");
        let bytes = *b"0123456789abcdef";
        assert_eq!(to_text(Uuid::from_bytes(bytes)), "MDEyMzQ1Njc4OWFiY2RlZg");
    }

    #[test]
    fn padding_and_unused_trailing_bits_are_accepted() {
        let canonical = parse("MkU3OEVBNTcwNTJENDM2Qg").expect("valid");
        assert_eq!(parse("MkU3OEVBNTcwNTJENDM2Qk"), Ok(canonical));
        assert_eq!(parse("MkU3OEVBNTcwNTJENDM2Qg=="), Ok(canonical));
    }

    #[test]
    fn random_uuid_never_starts_with_a_dash() {
        assert!((0..1000).all(|_| !to_text(random()).starts_with('-')));
    }

    #[test]
    fn invalid_text_is_rejected_with_a_reason() {
        let check = |text: &str, message: &str| {
            assert_eq!(parse(text).expect_err("rejected").to_string(), message);
        };
        check(
            "abc",
            "`abc` is not a base64 UUID: it decodes to 2 bytes instead of 16",
        );
        check(
            "a b",
            "not a base64 UUID: byte 0x20 is outside the URL-safe base64 alphabet",
        );
        check(
            &"x".repeat(30),
            "`xxxxxxxxxxxxxxxxxxxxxxxx...` is not a base64 UUID: it is longer than 24 characters",
        );
    }
}
