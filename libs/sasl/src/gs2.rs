//! The GS2 header (RFC 5801) that starts the first message of SCRAM and OAUTHBEARER.

/// The header without channel binding and without an authorization id.
pub(crate) const DEFAULT_HEADER: &str = "n,,";

pub(crate) struct Gs2Header<'a> {
    /// The header as it was sent, including the last comma.
    pub text: &'a str,
    pub authorization_id: Option<String>,
}

/// Splits a message into its header and the rest. Like Kafka, this accepts only the flag `n`, for
/// no channel binding.
pub(crate) fn split_header(message: &str) -> Option<(Gs2Header<'_>, &str)> {
    let (field, rest) = message.strip_prefix("n,")?.split_once(',')?;
    let authorization_id = match field {
        "" => None,
        _ => Some(decode_name(field.strip_prefix("a=")?)?),
    };
    let header = Gs2Header {
        text: message.strip_suffix(rest)?,
        authorization_id,
    };
    Some((header, rest))
}

pub(crate) fn encode_name(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// Decodes a `saslname`. Kafka does not apply SASLprep, so names are compared byte for byte.
pub(crate) fn decode_name(text: &str) -> Option<String> {
    if text.is_empty() || text.contains(['\0', ',']) {
        return None;
    }
    let mut parts = text.split('=');
    let mut name = parts.next()?.to_owned();
    for part in parts {
        let (escape, rest) = part.split_at_checked(2)?;
        name.push(match escape {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        name.push_str(rest);
    }
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commas_and_equals_signs_in_names_round_trip() {
        assert_eq!(encode_name("a=b,c"), "a=3Db=2Cc");
        for name in ["a=b,c", "=2C", "==", "zoë"] {
            assert_eq!(decode_name(&encode_name(name)).as_deref(), Some(name));
        }
    }

    #[test]
    fn malformed_names_are_rejected() {
        for text in ["", "a=", "a=2", "a=41", "a=2c", "a=€", "a\0"] {
            assert_eq!(decode_name(text), None, "{text:?}");
        }
    }
}
