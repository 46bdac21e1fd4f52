//! A PEM parser that also accepts PEM joined into a single line, as it often is in settings.

use base64ct::{Base64, Encoding as _};

const MARK: &str = "-----";

#[derive(Debug)]
pub(super) struct Section {
    /// `CERTIFICATE`, `PRIVATE KEY`, ...
    pub(super) label: String,
    pub(super) der: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    #[error("PEM section {0:?} has no END line")]
    Unterminated(String),
    #[error("PEM section {0:?} is not valid base64")]
    NotBase64(String),
    #[error(
        "the private key uses OpenSSL's legacy encryption; convert it with `openssl pkcs8 -topk8 \
         -in <this file> -out <new file>`"
    )]
    LegacyEncryption,
}

/// Returns all PEM sections in order, skipping any text between them.
pub(super) fn sections(text: &str) -> Result<Vec<Section>, PemError> {
    let mut sections = Vec::new();
    let mut rest = text;
    while let Some((_, after_begin)) = rest.split_once("-----BEGIN ") {
        let unterminated = || PemError::Unterminated(after_begin.chars().take(32).collect());
        let (label, after_begin) = after_begin.split_once(MARK).ok_or_else(unterminated)?;
        let end = format!("-----END {label}{MARK}");
        let (body, after_end) = after_begin.split_once(&end).ok_or_else(unterminated)?;
        if body.contains("ENCRYPTED") {
            return Err(PemError::LegacyEncryption);
        }
        let body: String = body.split_whitespace().collect();
        let der = Base64::decode_vec(&body).map_err(|_| PemError::NotBase64(label.to_owned()))?;
        sections.push(Section {
            label: label.to_owned(),
            der,
        });
        rest = after_end;
    }
    Ok(sections)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Result<Vec<(String, Vec<u8>)>, PemError> {
        let sections = sections(text)?.into_iter();
        Ok(sections
            .map(|section| (section.label, section.der))
            .collect())
    }

    #[test]
    fn pem_joined_into_one_line_is_accepted() {
        let expected = Ok(vec![
            ("CERTIFICATE".to_owned(), b"a mill".to_vec()),
            ("PRIVATE KEY".to_owned(), b"race".to_vec()),
        ]);
        let lines = "subject=CN = x\n-----BEGIN CERTIFICATE-----\r\nYSBt\r\naWxs\r\n-----END \
             CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\ncmFjZQ==\n-----END PRIVATE KEY-----\n";
        assert_eq!(found(lines), expected);
        assert_eq!(found(&lines.replace(['\r', '\n'], " ")), expected);
        assert_eq!(found("no PEM at all"), Ok(Vec::new()));
    }

    #[test]
    fn truncated_or_invalid_pem_is_rejected() {
        let check = |text: &str, expected| assert_eq!(found(text), Err(expected));
        check(
            "-----BEGIN X-----\nYSBt",
            PemError::Unterminated("X-----\nYSBt".to_owned()),
        );
        check(
            "-----BEGIN X-----\n?\n-----END X-----",
            PemError::NotBase64("X".to_owned()),
        );
        check(
            "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nYSBt\n-----END RSA PRIVATE \
             KEY-----",
            PemError::LegacyEncryption,
        );
    }
}
