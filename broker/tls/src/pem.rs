//! PEM as files have it, and as settings do, where lines may have become one.

use base64ct::{Base64, Encoding as _};

const MARK: &str = "-----";

#[derive(Debug)]
pub(super) struct Section {
    /// `CERTIFICATE`, `PRIVATE KEY`, ...
    pub(super) label: String,
    pub(super) der: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    #[error("it has no end of {0:?}, which begins in it")]
    Endless(String),
    #[error("{0:?} in it is not base64")]
    NotBase64(String),
    #[error(
        "its key is encrypted in OpenSSL's old way; `openssl pkcs8 -topk8 -in <this file> -out <new file>` writes it anew"
    )]
    OldEncryption,
}

/// All of them, in order. What stands between them is passed over.
pub(super) fn sections(text: &str) -> Result<Vec<Section>, Malformed> {
    let mut sections = Vec::new();
    let mut rest = text;
    while let Some((_, begun)) = rest.split_once("-----BEGIN ") {
        let endless = || Malformed::Endless(begun.chars().take(32).collect());
        let (label, begun) = begun.split_once(MARK).ok_or_else(endless)?;
        let end = format!("-----END {label}{MARK}");
        let (body, behind) = begun.split_once(&end).ok_or_else(endless)?;
        if body.contains("ENCRYPTED") {
            return Err(Malformed::OldEncryption);
        }
        let body: String = body.split_whitespace().collect();
        let der = Base64::decode_vec(&body).map_err(|_| Malformed::NotBase64(label.to_owned()))?;
        sections.push(Section {
            label: label.to_owned(),
            der,
        });
        rest = behind;
    }
    Ok(sections)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Result<Vec<(String, Vec<u8>)>, Malformed> {
        let sections = sections(text)?.into_iter();
        Ok(sections.map(|one| (one.label, one.der)).collect())
    }

    #[test]
    fn lines_may_have_become_one() {
        let expected = Ok(vec![
            ("CERTIFICATE".to_owned(), b"a mill".to_vec()),
            ("PRIVATE KEY".to_owned(), b"race".to_vec()),
        ]);
        let lines = "subject=CN = x\n-----BEGIN CERTIFICATE-----\r\nYSBt\r\naWxs\r\n-----END CERTIFICATE-----\n\
                     -----BEGIN PRIVATE KEY-----\ncmFjZQ==\n-----END PRIVATE KEY-----\n";
        assert_eq!(found(lines), expected);
        assert_eq!(found(&lines.replace(['\r', '\n'], " ")), expected);
        assert_eq!(found("no PEM at all"), Ok(Vec::new()));
    }

    #[test]
    fn what_is_cut_or_no_base64_is_refused() {
        let check = |text: &str, expected| assert_eq!(found(text), Err(expected));
        check(
            "-----BEGIN X-----\nYSBt",
            Malformed::Endless("X-----\nYSBt".to_owned()),
        );
        check(
            "-----BEGIN X-----\n?\n-----END X-----",
            Malformed::NotBase64("X".to_owned()),
        );
        check(
            "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nYSBt\n-----END RSA PRIVATE KEY-----",
            Malformed::OldEncryption,
        );
    }
}
