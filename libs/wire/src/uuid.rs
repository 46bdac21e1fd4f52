//! Kafka's UUIDs: 16 bytes, printed as 22 characters of URL-safe base64 without padding.

pub use uuid::Uuid;

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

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
    let mut text = String::with_capacity(22);
    for chunk in uuid.as_bytes().chunks(3) {
        let word = (0..3).fold(0u32, |word, at| {
            word << 8 | u32::from(chunk.get(at).copied().unwrap_or(0))
        });
        for digit in 0..=chunk.len() {
            let index = word >> (18 - 6 * digit) & 63;
            text.push(char::from(ALPHABET[index as usize]));
        }
    }
    text
}

pub fn parse(text: &str) -> Result<Uuid, ParseError> {
    if text.len() > MAX_LEN {
        let prefix = text.chars().take(MAX_LEN).collect();
        return Err(ParseError::TooLong { prefix });
    }
    let mut bytes = Vec::with_capacity(18);
    let (mut word, mut bits) = (0u32, 0);
    for byte in text.trim_end_matches('=').bytes() {
        let Some(value) = ALPHABET.iter().position(|&known| known == byte) else {
            return Err(ParseError::Character(byte));
        };
        word = word << 6 | value as u32;
        bits += 6;
        if bits >= 8 {
            bits -= 8;
            bytes.push((word >> bits) as u8);
            word &= (1 << bits) - 1;
        }
    }
    let found = bytes.len();
    let bytes: [u8; 16] = bytes.try_into().map_err(|_| ParseError::Length {
        text: text.to_owned(),
        bytes: found,
    })?;
    Ok(Uuid::from_bytes(bytes))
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
