//! The enabled TLS versions and cipher suites.

use rustls::crypto::{CryptoProvider, ring};
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};

static VERSIONS: [(&str, &SupportedProtocolVersion); 2] =
    [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)];

/// TLS versions and cipher suites. The default is TLS 1.2 and 1.3 with all supported suites.
#[derive(Clone, Debug, PartialEq)]
pub struct TlsProtocols {
    /// Never empty. Each suite belongs to one version, so the suites determine the versions.
    suites: Vec<SupportedCipherSuite>,
}

impl Eq for TlsProtocols {}

impl Default for TlsProtocols {
    fn default() -> Self {
        TlsProtocols {
            suites: provider().cipher_suites,
        }
    }
}

impl TlsProtocols {
    /// Returns the protocols of inter-broker connections.
    pub fn tls13_only() -> Self {
        let mut protocols = TlsProtocols::default();
        protocols.suites.retain(|suite| suite.version() == &TLS13);
        protocols
    }

    /// Parses `ssl.enabled.protocols` and `ssl.cipher.suites`. An empty list enables everything
    /// that is supported. Unsupported names are skipped and returned.
    pub fn parse(versions: &[String], suites: &[String]) -> Result<(Self, Vec<String>), String> {
        let mut skipped = Vec::new();
        let versions = select(versions, &VERSIONS, &mut skipped);
        if versions.is_empty() {
            return Err(
                "ssl.enabled.protocols has no supported version; use TLSv1.2 or TLSv1.3".to_owned(),
            );
        }
        let mut supported: Vec<_> = provider()
            .cipher_suites
            .into_iter()
            .map(|suite| (iana_name(suite), suite))
            .collect();
        let mut suites = select(suites, &supported, &mut skipped);
        suites.retain(|suite| versions.contains(&suite.version()));
        if suites.is_empty() {
            supported.retain(|(_, suite)| versions.contains(&suite.version()));
            let names: Vec<String> = supported.into_iter().map(|(name, _)| name).collect();
            return Err(format!(
                "ssl.cipher.suites has no supported suite for the versions in \
                 ssl.enabled.protocols; use any of {}",
                names.join(", ")
            ));
        }
        Ok((TlsProtocols { suites }, skipped))
    }

    pub(crate) fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let versions = VERSIONS.iter().map(|(_, version)| *version);
        versions
            .filter(|version| self.suites.iter().any(|suite| suite.version() == *version))
            .collect()
    }

    pub(crate) fn provider(&self) -> CryptoProvider {
        CryptoProvider {
            cipher_suites: self.suites.clone(),
            ..provider()
        }
    }
}

/// Returns the supported values that `names` lists, in its order, or all of them if it is empty.
fn select<T: Copy + PartialEq>(
    names: &[String],
    supported: &[(impl AsRef<str>, T)],
    skipped: &mut Vec<String>,
) -> Vec<T> {
    if names.is_empty() {
        return supported.iter().map(|(_, value)| *value).collect();
    }
    let mut selected = Vec::new();
    for name in names {
        match supported.iter().find(|(known, _)| known.as_ref() == name) {
            Some((_, value)) if selected.contains(value) => {}
            Some((_, value)) => selected.push(*value),
            None => skipped.push(name.clone()),
        }
    }
    selected
}

/// `rustls` prefixes the TLS 1.3 suites with `TLS13_`, where IANA and Java use `TLS_`.
fn iana_name(suite: SupportedCipherSuite) -> String {
    let name = suite.suite().as_str().unwrap_or_default();
    name.replace("TLS13_", "TLS_")
}

#[expect(
    deprecated,
    reason = "`ring` has no post-quantum key exchange; `aws-lc-rs` does, but takes three times as \
         long to build"
)]
pub(crate) fn provider() -> CryptoProvider {
    ring::default_provider()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(versions: &str, suites: &str) -> Result<(TlsProtocols, Vec<String>), String> {
        let list = |text: &str| {
            text.split_whitespace()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        TlsProtocols::parse(&list(versions), &list(suites))
    }

    #[test]
    fn unsupported_names_are_skipped_and_returned() {
        let cbc = "TLS_RSA_WITH_AES_128_CBC_SHA";
        let suites = format!("{cbc} TLS_AES_256_GCM_SHA384");
        let (protocols, skipped) = parse("TLSv1.1 TLSv1.2 TLSv1.3", &suites).expect("one suite");
        assert_eq!(skipped, ["TLSv1.1", cbc]);
        assert_eq!(protocols.suites.len(), 1);
        assert_eq!(protocols.versions(), [&TLS13]);
        assert_eq!(parse("", ""), Ok((TlsProtocols::default(), Vec::new())));
    }

    #[test]
    fn settings_that_leave_nothing_usable_are_rejected() {
        let error = parse("TLSv1", "").expect_err("no version");
        assert!(error.starts_with("ssl.enabled.protocols"), "{error}");
        let error = parse("TLSv1.2", "TLS_AES_256_GCM_SHA384").expect_err("a TLS 1.3 suite");
        assert!(error.contains("ECDHE_RSA_WITH_AES_128_GCM"), "{error}");
    }
}
