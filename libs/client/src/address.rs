//! Broker addresses of the form `host:port`, as used in `bootstrap.servers`.
//!
//! Parsing checks only the syntax. A host name is resolved each time a connection is opened.

use std::fmt;

/// A broker's host name or IP address, and its port. An IPv6 address is stored without brackets.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl Address {
    pub fn new(host: impl Into<String>, port: u16) -> Address {
        let host = host.into();
        Address { host, port }
    }

    /// Parses `host:port` or `[ipv6]:port`, optionally prefixed with `LISTENER_NAME://`.
    pub fn parse(text: &str) -> Result<Address, InvalidAddress> {
        let invalid = || InvalidAddress(text.to_owned());
        let trimmed = text.trim();
        let plain = trimmed.split_once("://").map_or(trimmed, |(_, rest)| rest);
        let (host, port) = plain.rsplit_once(':').ok_or_else(invalid)?;
        let port: u16 = port.parse().map_err(|_| invalid())?;
        let host = match host.strip_prefix('[') {
            Some(inner) => inner.strip_suffix(']').ok_or_else(invalid)?,
            None if host.contains(':') => return Err(invalid()),
            None => host,
        };
        if host.is_empty() || port == 0 || host.contains(char::is_whitespace) {
            return Err(invalid());
        }
        Ok(Address::new(host, port))
    }

    /// Parses a comma-separated list of at least one address.
    pub fn parse_list(text: &str) -> Result<Vec<Address>, InvalidAddress> {
        let addresses: Vec<Address> = text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty())
            .map(Address::parse)
            .collect::<Result<_, _>>()?;
        if addresses.is_empty() {
            Err(InvalidAddress(text.to_owned()))
        } else {
            Ok(addresses)
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// The error for text that is not an address. It holds that text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid address \"{0}\": expected host:port, such as localhost:9092")]
pub struct InvalidAddress(pub String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_kafka_address_formats() {
        let check = |text: &str, host: &str, port: u16, displayed: &str| {
            let address = Address::parse(text).expect("an address");
            assert_eq!(address, Address::new(host, port));
            assert_eq!(address.to_string(), displayed);
        };
        check("localhost:9092", "localhost", 9092, "localhost:9092");
        check(" [::1]:9092", "::1", 9092, "[::1]:9092");
        check("PLAINTEXT://h:1", "h", 1, "h:1");
        for bad in [
            "",
            "h",
            "h:",
            ":1",
            "h:0",
            "h:70000",
            "::1:9092",
            "[::1:9092",
            "a b:1",
        ] {
            assert!(Address::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn list_requires_at_least_one_address() {
        assert_eq!(Address::parse_list("a:1, b:2,").expect("two").len(), 2);
        assert!(Address::parse_list(" , ").is_err());
        assert!(Address::parse_list("a:1,b").is_err());
    }
}
