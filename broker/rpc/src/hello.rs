//! The hello message, in which each side of a new connection identifies itself. It is a sequence of
//! fields, each with a `u16` tag, a `u32` length and a value. Unknown tags are skipped, so later
//! releases can add fields.

use bytes::{BufMut as _, Bytes};

use super::cursor::{Cursor, DecodeError, malformed};
use super::settings::PeerAddress;
use super::{BrokerId, Lane};

/// Maximum size of the opaque broker description supplied by the handler.
pub const MAX_BROKER_INFO_BYTES: usize = 16 << 10;
const MAX_CLUSTER_ID_BYTES: usize = 256;
/// Longer than any resolvable host name.
const MAX_HOST_BYTES: usize = 512;

const CLUSTER_ID: u16 = 1;
const BROKER: u16 = 2;
const INSTANCE: u16 = 3;
const TARGET_BROKER: u16 = 4;
const LANE: u16 = 5;
const BROKER_INFO: u16 = 6;
const ADVERTISED_ADDRESS: u16 = 7;

/// The identity of one broker process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    pub cluster_id: String,
    pub broker: BrokerId,
    /// A random ID of the process, which changes when the broker restarts.
    pub instance: u128,
    pub broker_info: Bytes,
    /// The address of the broker's inter-broker listener, if it advertises one.
    pub advertised_address: Option<PeerAddress>,
    /// Set only by the dialer. A dialer that omits it is probing the address and will disconnect.
    pub target: Option<DialTarget>,
}

/// The broker and lane that the dialer wants to connect to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DialTarget {
    pub target_broker: BrokerId,
    pub lane: Lane,
}

impl Hello {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut put = |tag: u16, value: &[u8]| {
            out.put_u16(tag);
            out.put_u32(value.len() as u32);
            out.put_slice(value);
        };
        put(CLUSTER_ID, self.cluster_id.as_bytes());
        put(BROKER, &self.broker.to_be_bytes());
        put(INSTANCE, &self.instance.to_be_bytes());
        if let Some(target) = &self.target {
            put(TARGET_BROKER, &target.target_broker.to_be_bytes());
            put(LANE, &[target.lane.code()]);
        }
        if let Some(PeerAddress { host, port }) = &self.advertised_address {
            put(
                ADVERTISED_ADDRESS,
                &[&port.to_be_bytes(), host.as_bytes()].concat(),
            );
        }
        put(BROKER_INFO, &self.broker_info);
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<Hello, DecodeError> {
        let mut cursor = Cursor::new(bytes);
        let mut cluster_id = None;
        let mut broker = None;
        let mut instance = None;
        let mut broker_info = None;
        let mut target_broker = None;
        let mut lane = None;
        let mut advertised_address = None;

        while cursor.remaining() > 0 {
            let tag = cursor.u16("hello field tag")?;
            let length = cursor.u32("hello field length")? as usize;
            let value = cursor.take(length, "hello field value")?;
            match tag {
                CLUSTER_ID if value.len() > MAX_CLUSTER_ID_BYTES => {
                    return malformed("cluster id in a hello", "is too long");
                }
                CLUSTER_ID => match std::str::from_utf8(value) {
                    Ok(id) => set_once(&mut cluster_id, id.to_owned())?,
                    Err(_) => return malformed("cluster id in a hello", "is not UTF-8"),
                },
                BROKER => set_once(&mut broker, BrokerId::from_be_bytes(fixed(value)?))?,
                INSTANCE => set_once(&mut instance, u128::from_be_bytes(fixed(value)?))?,
                TARGET_BROKER => {
                    set_once(&mut target_broker, BrokerId::from_be_bytes(fixed(value)?))?
                }
                LANE => match Lane::from_code(fixed::<1>(value)?[0]) {
                    Some(known) => set_once(&mut lane, known)?,
                    None => return malformed("lane in a hello", "is unknown"),
                },
                BROKER_INFO if value.len() > MAX_BROKER_INFO_BYTES => {
                    return malformed("description in a hello", "is too long");
                }
                BROKER_INFO => set_once(&mut broker_info, Bytes::copy_from_slice(value))?,
                ADVERTISED_ADDRESS => set_once(&mut advertised_address, address(value)?)?,
                _ => {}
            }
        }

        let target = match (target_broker, lane) {
            (Some(target_broker), Some(lane)) => Some(DialTarget {
                target_broker,
                lane,
            }),
            (None, None) => None,
            _ => return malformed("hello", "has only one of the target broker and the lane"),
        };
        match (cluster_id, broker, instance, broker_info) {
            (Some(cluster_id), Some(broker), Some(instance), Some(broker_info)) => Ok(Hello {
                cluster_id,
                broker,
                instance,
                broker_info,
                advertised_address,
                target,
            }),
            _ => malformed("hello", "lacks a required field"),
        }
    }
}

/// Decodes a port followed by a host.
fn address(value: &[u8]) -> Result<PeerAddress, DecodeError> {
    let mut cursor = Cursor::new(value);
    let port = cursor.u16("port in a hello")?;
    match std::str::from_utf8(cursor.rest()) {
        Ok(host) if (1..=MAX_HOST_BYTES).contains(&host.len()) => Ok(PeerAddress {
            host: host.to_owned(),
            port,
        }),
        _ => malformed("host in a hello", "is empty, too long or not UTF-8"),
    }
}

fn set_once<T>(slot: &mut Option<T>, value: T) -> Result<(), DecodeError> {
    match slot.replace(value) {
        None => Ok(()),
        Some(_) => malformed("hello", "has a duplicate field"),
    }
}

fn fixed<const N: usize>(value: &[u8]) -> Result<[u8; N], DecodeError> {
    match value.try_into() {
        Ok(value) => Ok(value),
        Err(_) => malformed("hello field value", "has the wrong length"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello() -> Hello {
        Hello {
            cluster_id: "mill".to_owned(),
            broker: 3,
            instance: 1 << 100,
            broker_info: Bytes::from_static(b"here"),
            advertised_address: Some(PeerAddress {
                host: "::1".to_owned(),
                port: 9093,
            }),
            target: Some(DialTarget {
                target_broker: 4,
                lane: Lane::Bulk,
            }),
        }
    }

    #[test]
    fn hello_round_trips() {
        let with = hello();
        assert_eq!(Hello::decode(&with.encode()), Ok(with.clone()));
        let without = Hello {
            target: None,
            advertised_address: None,
            ..with
        };
        assert_eq!(Hello::decode(&without.encode()), Ok(without));
    }

    #[test]
    fn unknown_field_is_skipped() {
        let mut bytes = hello().encode();
        bytes.extend([0x77, 0x77, 0, 0, 0, 2, 1, 2]);
        assert_eq!(Hello::decode(&bytes), Ok(hello()));
    }

    #[test]
    fn truncated_duplicated_or_oversized_hello_is_rejected() {
        let bytes = hello().encode();
        for end in 0..bytes.len() {
            assert!(Hello::decode(&bytes[..end]).is_err(), "cut at {end}");
        }
        assert!(Hello::decode(&[bytes.clone(), bytes].concat()).is_err());
        let long = Hello {
            broker_info: vec![0; MAX_BROKER_INFO_BYTES + 1].into(),
            ..hello()
        };
        assert!(Hello::decode(&long.encode()).is_err());
        for host in ["", &"x".repeat(MAX_HOST_BYTES + 1)] {
            let host = host.to_owned();
            let port = 1;
            let invalid_host = Hello {
                advertised_address: Some(PeerAddress { host, port }),
                ..hello()
            };
            assert!(Hello::decode(&invalid_host.encode()).is_err());
        }
    }
}
