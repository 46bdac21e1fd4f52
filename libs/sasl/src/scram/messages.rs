//! Parsers for the SCRAM messages (RFC 5802, section 7).

use crate::gs2::{self, Gs2Header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

pub(super) struct ClientFirst<'a> {
    pub header: Gs2Header<'a>,
    /// The message without its header.
    pub bare: &'a str,
    pub user: String,
    pub nonce: &'a str,
    /// Whether the user is the id of a delegation token (KIP-48).
    pub is_delegation_token: bool,
}

impl ClientFirst<'_> {
    pub fn parse(message: &[u8]) -> Option<ClientFirst<'_>> {
        let (header, bare) = gs2::split_header(str::from_utf8(message).ok()?)?;
        let mut fields = bare.split(',');
        let user = gs2::decode_name(fields.next()?.strip_prefix("n=")?)?;
        let nonce = nonce(fields.next()?)?;
        let mut is_delegation_token = false;
        for field in fields {
            let (name, value) = extension(field)?;
            is_delegation_token |= name == "tokenauth" && value.eq_ignore_ascii_case("true");
        }
        Some(ClientFirst {
            header,
            bare,
            user,
            nonce,
            is_delegation_token,
        })
    }
}

pub(super) struct ServerFirst<'a> {
    pub text: &'a str,
    pub nonce: &'a str,
    pub salt: Vec<u8>,
    pub iterations: u32,
}

impl ServerFirst<'_> {
    pub fn parse(message: &[u8]) -> Option<ServerFirst<'_>> {
        let text = str::from_utf8(message).ok()?;
        let mut fields = text.split(',');
        let parsed = ServerFirst {
            text,
            nonce: nonce(fields.next()?)?,
            salt: binary(fields.next()?, "s=")?,
            iterations: fields.next()?.strip_prefix("i=")?.parse().ok()?,
        };
        fields
            .all(|field| extension(field).is_some())
            .then_some(parsed)
    }
}

pub(super) struct ClientFinal<'a> {
    pub without_proof: &'a str,
    pub channel_binding: Vec<u8>,
    pub nonce: &'a str,
    pub proof: Vec<u8>,
}

impl ClientFinal<'_> {
    pub fn parse(message: &[u8]) -> Option<ClientFinal<'_>> {
        let (without_proof, proof) = str::from_utf8(message).ok()?.rsplit_once(',')?;
        let mut fields = without_proof.split(',');
        let parsed = ClientFinal {
            without_proof,
            channel_binding: binary(fields.next()?, "c=")?,
            nonce: nonce(fields.next()?)?,
            proof: binary(proof, "p=")?,
        };
        fields
            .all(|field| extension(field).is_some())
            .then_some(parsed)
    }
}

pub(super) enum ServerFinal<'a> {
    Signature(Vec<u8>),
    Error(&'a str),
}

impl ServerFinal<'_> {
    pub fn parse(message: &[u8]) -> Option<ServerFinal<'_>> {
        let field = str::from_utf8(message).ok()?.split(',').next()?;
        match field.strip_prefix("e=") {
            Some(error) => Some(ServerFinal::Error(error)),
            None => binary(field, "v=").map(ServerFinal::Signature),
        }
    }
}

pub(super) fn encode(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}

fn binary(field: &str, prefix: &str) -> Option<Vec<u8>> {
    BASE64.decode(field.strip_prefix(prefix)?).ok()
}

fn nonce(field: &str) -> Option<&str> {
    let nonce = field.strip_prefix("r=")?;
    (!nonce.is_empty() && nonce.bytes().all(|byte| byte.is_ascii_graphic())).then_some(nonce)
}

/// Kafka allows names of more than one letter.
fn extension(field: &str) -> Option<(&str, &str)> {
    let (name, value) = field.split_once('=')?;
    let is_valid = !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphabetic())
        && !value.is_empty();
    is_valid.then_some((name, value))
}
