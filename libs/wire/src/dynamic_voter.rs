//! Parses controllers in the format of `kafka-storage format --initial-controllers`:
//! `id@host:port:directory-id`.

use crate::uuid::{self, Uuid};
use std::fmt;
use std::str::FromStr;

/// A voter of the metadata quorum (the type name is Kafka's). In the text form, an IPv6 host is
/// enclosed in brackets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DynamicVoter {
    pub id: i32,
    /// The host, without IPv6 brackets. Never empty.
    pub host: String,
    pub port: u16,
    /// The id of the log directory that holds the voter's metadata replica.
    pub directory_id: Uuid,
}

/// The reason why a controller or a list of controllers cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    #[error("The list of controllers is empty.")]
    NoVoters,
    #[error("Node {0} is listed twice.")]
    DuplicateNodeId(i32),
    #[error("A controller must have the form id@host:port:directory-id, but the @ is missing.")]
    NoAt,
    #[error("The node id before the @ is missing.")]
    NoNodeId,
    #[error("The node id must be an integer.")]
    NodeId,
    #[error("The node id is {0}, but must not be negative.")]
    NegativeNodeId(i32),
    #[error("The host after the @ is missing.")]
    NoHost,
    #[error("The IPv6 host is missing its closing bracket.")]
    NoRightBracket,
    #[error("The host must be followed by :port:directory-id.")]
    NoColonAfterHost,
    #[error("The closing bracket must be followed by a colon and the port.")]
    NoColonBeforePort,
    #[error("The port must be followed by :directory-id.")]
    NoColonAfterPort,
    #[error("The port must be an integer.")]
    Port,
    #[error("The port is {0}, but must be between 0 and 65535.")]
    PortRange(i64),
    #[error("The directory id is invalid: {0}.")]
    DirectoryId(uuid::ParseError),
}

impl FromStr for DynamicVoter {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<DynamicVoter, ParseError> {
        let (id, rest) = text.trim().split_once('@').ok_or(ParseError::NoAt)?;
        if id.is_empty() {
            return Err(ParseError::NoNodeId);
        }
        let id: i32 = id.parse().map_err(|_| ParseError::NodeId)?;
        if id < 0 {
            return Err(ParseError::NegativeNodeId(id));
        }
        let (host, rest) = match rest.strip_prefix('[') {
            Some(inner) => {
                let (host, rest) = inner.split_once(']').ok_or(ParseError::NoRightBracket)?;
                let rest = rest
                    .strip_prefix(':')
                    .ok_or(ParseError::NoColonBeforePort)?;
                (host, rest)
            }
            None if rest.is_empty() => return Err(ParseError::NoHost),
            None => rest.split_once(':').ok_or(ParseError::NoColonAfterHost)?,
        };
        // Kafka accepts an empty host, but it would be impossible to connect to.
        if host.is_empty() {
            return Err(ParseError::NoHost);
        }
        let (port, directory) = rest.split_once(':').ok_or(ParseError::NoColonAfterPort)?;
        let port: i64 = port.parse().map_err(|_| ParseError::Port)?;
        Ok(DynamicVoter {
            id,
            host: host.to_owned(),
            port: u16::try_from(port).map_err(|_| ParseError::PortRange(port))?,
            directory_id: uuid::parse(directory).map_err(ParseError::DirectoryId)?,
        })
    }
}

impl fmt::Display for DynamicVoter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let directory = uuid::to_text(self.directory_id);
        if self.host.contains(':') {
            write!(f, "{}@[{}]:{}:{directory}", self.id, self.host, self.port)
        } else {
            write!(f, "{}@{}:{}:{directory}", self.id, self.host, self.port)
        }
    }
}

/// Parses a comma-separated list of voters. Each node id may appear only once.
pub fn parse_list(text: &str) -> Result<Vec<DynamicVoter>, ParseError> {
    if text.trim().is_empty() {
        return Err(ParseError::NoVoters);
    }
    let mut voters: Vec<DynamicVoter> = Vec::new();
    for item in text.split(',') {
        let voter: DynamicVoter = item.parse()?;
        if voters.iter().any(|other| other.id == voter.id) {
            return Err(ParseError::DuplicateNodeId(voter.id));
        }
        voters.push(voter);
    }
    Ok(voters)
}

pub fn list_to_text(voters: &[DynamicVoter]) -> String {
    let texts: Vec<String> = voters.iter().map(ToString::to_string).collect();
    texts.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const DIRECTORY: &str = "N5oIhbO8M9E8XquQBgqrAQ";

    fn voter() -> impl Strategy<Value = DynamicVoter> {
        let host = prop_oneof!["[a-z0-9][a-z0-9.-]{0,20}", "[0-9a-f]{0,4}::[0-9a-f]{1,4}"];
        (0..=i32::MAX, host, any::<u16>(), any::<u128>()).prop_map(|(id, host, port, directory)| {
            DynamicVoter {
                id,
                host,
                port,
                directory_id: Uuid::from_u128(directory),
            }
        })
    }

    proptest! {
        #[test]
        fn voter_list_round_trips(voters in prop::collection::vec(voter(), 1..6)) {
            prop_assume!((1..voters.len()).all(|at| voters[..at].iter().all(|other| other.id != voters[at].id)));
            prop_assert_eq!(parse_list(&list_to_text(&voters)), Ok(voters));
        }

        #[test]
        fn arbitrary_text_never_panics(text in "\\PC{0,60}") {
            let _ = parse_list(&text);
        }
    }

    #[test]
    fn malformed_voter_is_rejected_with_a_reason() {
        let check = |text: &str, expected: &str| {
            let error = parse_list(&text.replace("DIR", DIRECTORY)).expect_err("rejected");
            assert_eq!(error.to_string(), expected, "{text}");
        };
        check("", "The list of controllers is empty.");
        check(
            "1",
            "A controller must have the form id@host:port:directory-id, but the @ is missing.",
        );
        check("@h:1:DIR", "The node id before the @ is missing.");
        check("x@h:1:DIR", "The node id must be an integer.");
        check("-1@h:1:DIR", "The node id is -1, but must not be negative.");
        check("1@", "The host after the @ is missing.");
        check("1@:1:DIR", "The host after the @ is missing.");
        check("1@h", "The host must be followed by :port:directory-id.");
        check("1@h:9093", "The port must be followed by :directory-id.");
        check("1@h:x:DIR", "The port must be an integer.");
        check(
            "1@h:99999:DIR",
            "The port is 99999, but must be between 0 and 65535.",
        );
        check(
            "1@h:-1:DIR",
            "The port is -1, but must be between 0 and 65535.",
        );
        check(
            "1@[::1:1:DIR",
            "The IPv6 host is missing its closing bracket.",
        );
        check(
            "1@[::1]1:DIR",
            "The closing bracket must be followed by a colon and the port.",
        );
        check(
            "1@h:1:xx",
            "The directory id is invalid: `xx` is not a base64 UUID: it decodes to 1 bytes instead \
             of 16.",
        );
        check("1@h:1:DIR,1@i:1:DIR", "Node 1 is listed twice.");
        check(
            "1@h:1:DIR,",
            "A controller must have the form id@host:port:directory-id, but the @ is missing.",
        );
    }
}
