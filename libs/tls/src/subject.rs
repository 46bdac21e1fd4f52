//! The subject of a certificate, which is the principal name of a TLS client.

use std::fmt::Write as _;

use rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::{Any, Class, Tag, ToDer as _};
use x509_parser::x509::AttributeTypeAndValue;

/// The attribute types that RFC 2253 names. Any other type is printed as its OID.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// Returns the subject as Java's `X500Principal.getName()` prints it (RFC 2253), for example
/// `CN=alice,OU=Sales+UID=7,O=Mill\, Inc.`. Returns `None` if the certificate is malformed.
pub fn subject_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let certificate = crate::x509::parse(certificate).ok()?;
    let mut names = Vec::new();
    for name in certificate.subject().iter_rdn() {
        let attributes: Option<Vec<String>> = name.iter().map(attribute).collect();
        names.push(attributes?.join("+"));
    }
    names.reverse();
    Some(names.join(","))
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let oid = attribute.attr_type().to_id_string();
    let value = attribute.attr_value();
    let keyword = KEYWORDS
        .iter()
        .find(|(known, _)| *known == oid)
        .map(|(_, keyword)| *keyword);
    if let (Some(keyword), Some(text)) = (keyword, decode(value)) {
        return Some(format!("{keyword}={}", escape(&text)));
    }
    let mut text = format!("{}=#", keyword.unwrap_or(&oid));
    for byte in value.to_der_vec().ok()? {
        write!(text, "{byte:02x}").ok()?;
    }
    Some(text)
}

/// Decodes a string value. Decoding is never lossy, so that different names stay different.
fn decode(value: &Any<'_>) -> Option<String> {
    if value.class() != Class::Universal || value.header.is_constructed() {
        return None;
    }
    match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::GeneralString => {
            String::from_utf8(value.data.to_vec()).ok()
        }
        Tag::T61String => Some(value.data.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (units, []) = value.data.as_chunks() else {
                return None;
            };
            let units = units.iter().copied().map(u16::from_be_bytes);
            char::decode_utf16(units).map(Result::ok).collect()
        }
        _ => None,
    }
}

fn escape(text: &str) -> String {
    const PADDING: [char; 2] = [' ', '\r'];
    let start = text.len() - text.trim_start_matches(PADDING).len();
    let end = text.trim_end_matches(PADDING).len();
    let mut escaped = String::new();
    for (index, character) in text.char_indices() {
        if character == '\0' {
            escaped.push_str("\\00");
            continue;
        }
        if ",=+<>#;\"\\".contains(character) || !(start..end).contains(&index) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}
