//! Parsing and validation of listeners and advertised addresses.

use std::fmt;

/// A listener's security protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecurityProtocol {
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

impl SecurityProtocol {
    /// Returns the protocol's name in Kafka.
    pub fn name(self) -> &'static str {
        match self {
            SecurityProtocol::Plaintext => "PLAINTEXT",
            SecurityProtocol::Ssl => "SSL",
            SecurityProtocol::SaslPlaintext => "SASL_PLAINTEXT",
            SecurityProtocol::SaslSsl => "SASL_SSL",
        }
    }

    fn from_name(name: &str) -> Option<SecurityProtocol> {
        let all = [
            Self::Plaintext,
            Self::Ssl,
            Self::SaslPlaintext,
            Self::SaslSsl,
        ];
        all.into_iter().find(|protocol| protocol.name() == name)
    }

    pub fn uses_tls(self) -> bool {
        matches!(self, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
    }

    pub fn uses_sasl(self) -> bool {
        matches!(
            self,
            SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// In upper case, as in Kafka.
    pub name: String,
    pub protocol: SecurityProtocol,
    /// IPv6 addresses have no brackets. Empty means all interfaces or, when advertised, this
    /// machine's hostname.
    pub host: String,
    /// 0 lets the operating system choose.
    pub port: u16,
}

/// An address to listen on or connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// IPv6 addresses have no brackets. Empty means all interfaces.
    pub host: String,
    /// 0 lets the operating system choose.
    pub port: u16,
}

impl HostPort {
    /// `host:port`
    pub(super) fn parse(text: &str) -> Result<HostPort, String> {
        let malformed = || {
            format!(
                "invalid address {text:?}; expected host:port, such as 127.0.0.1:9644, or :9644 \
                 for all interfaces"
            )
        };
        let (host, port) = split_host_port(text).ok_or_else(malformed)?;
        Ok(HostPort {
            host: host.to_owned(),
            port: port_number(port)?,
        })
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// Splits `host:port`, removing the brackets around an IPv6 address.
pub(super) fn split_host_port(text: &str) -> Option<(&str, &str)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(inner) => inner.strip_suffix(']')?,
        None => host,
    };
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-%._:".contains(c);
    host.chars().all(is_plain).then_some((host, port))
}

pub(super) fn port_number(text: &str) -> Result<u16, String> {
    text.parse()
        .map_err(|_| format!("invalid port {text:?}; expected 0 to 65535"))
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Listener {
            name, host, port, ..
        } = self;
        if host.contains(':') {
            write!(f, "{name}://[{host}]:{port}")
        } else {
            write!(f, "{name}://{host}:{port}")
        }
    }
}

/// `listener.security.protocol.map`: the security protocol of each listener name.
#[derive(Clone, Debug)]
pub(super) struct ProtocolMap {
    pairs: Vec<(String, SecurityProtocol)>,
    /// The names of the inter-broker listeners.
    peer_names: Vec<String>,
    /// True if the map is unset. As in Kafka, inter-broker listeners then need no entry.
    is_default: bool,
}

impl ProtocolMap {
    pub fn parse(
        text: &str,
        peer_names: Vec<String>,
        is_default: bool,
    ) -> Result<ProtocolMap, String> {
        let mut pairs: Vec<(String, SecurityProtocol)> = Vec::new();
        for item in text.split(',').map(str::trim) {
            if item.is_empty() {
                continue;
            }
            let Some((name, protocol)) = item.rsplit_once(':') else {
                return Err(format!(
                    "invalid entry {item:?}; expected NAME:PROTOCOL, such as CONTROLLER:PLAINTEXT"
                ));
            };
            let name = name.trim().to_uppercase();
            let protocol = protocol.trim().to_uppercase();
            let Some(protocol) = SecurityProtocol::from_name(&protocol) else {
                return Err(format!(
                    "unknown protocol {protocol:?}; expected PLAINTEXT, SSL, SASL_PLAINTEXT or \
                     SASL_SSL"
                ));
            };
            if pairs.iter().any(|(other, _)| *other == name) {
                return Err(format!("{name} is listed twice"));
            }
            pairs.push((name, protocol));
        }
        Ok(ProtocolMap {
            pairs,
            peer_names,
            is_default,
        })
    }

    /// Returns the protocol for inter-broker connections, even if this broker has no peer listener.
    pub fn peer_protocol(&self) -> SecurityProtocol {
        let protocol = self
            .peer_names
            .first()
            .and_then(|name| self.protocol(name).ok());
        protocol.unwrap_or(SecurityProtocol::Plaintext)
    }

    fn protocol(&self, name: &str) -> Result<SecurityProtocol, String> {
        let mapped = self.pairs.iter().find(|(other, _)| other == name);
        let is_peer_listener = self.peer_names.iter().any(|other| other == name);
        match mapped {
            Some((_, protocol)) => Ok(*protocol),
            None if is_peer_listener && self.is_default => Ok(SecurityProtocol::Plaintext),
            None => Err(format!(
                "listener {name} has no protocol; add {name}:PLAINTEXT to \
                 listener.security.protocol.map"
            )),
        }
    }

    /// `NAME://host:port`
    pub fn listener(&self, text: &str) -> Result<Listener, String> {
        let malformed = || {
            format!(
                "invalid listener {text:?}; expected NAME://host:port, such as \
                 PLAINTEXT://localhost:9092"
            )
        };
        let (name, rest) = text.split_once("://").ok_or_else(malformed)?;
        let name = name.trim().to_uppercase();
        if name.is_empty() {
            return Err(malformed());
        }
        let (host, port) = split_host_port(rest).ok_or_else(malformed)?;
        let port = port_number(port)?;
        Ok(Listener {
            protocol: self.protocol(&name)?,
            name,
            host: host.to_owned(),
            port,
        })
    }
}

/// Checks that listener names are unique.
pub(super) fn check_names(listeners: &[Listener]) -> Result<(), String> {
    for (index, listener) in listeners.iter().enumerate() {
        if listeners[..index]
            .iter()
            .any(|other| other.name == listener.name)
        {
            return Err(format!("listener {} is listed twice", listener.name));
        }
    }
    Ok(())
}

/// Checks that ports are unique. An IPv4 and an IPv6 listener may share a port.
pub(super) fn check_ports(listeners: &[Listener]) -> Result<(), String> {
    for (index, listener) in listeners.iter().enumerate() {
        let same = |other: &&Listener| {
            other.port == listener.port
                && other.port != 0
                && other.host.contains(':') == listener.host.contains(':')
        };
        if let Some(other) = listeners[..index].iter().find(same) {
            return Err(format!(
                "{} and {} both use port {}; give each listener its own port",
                other.name, listener.name, listener.port
            ));
        }
    }
    Ok(())
}
