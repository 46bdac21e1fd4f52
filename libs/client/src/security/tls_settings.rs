//! Reads Kafka's `ssl.*` client settings. The store types are ignored, because the format of a
//! store is detected from its content.

use super::{check_class, setting};
use crate::Error;
use crate::properties::Properties;
use millrace_tls::{
    ClientTlsSettings, KeyStoreSettings, Password, StoreSource, TlsProtocols, TrustStoreSettings,
};

/// Reads the `ssl.*` settings, without opening the stores.
pub fn parse(properties: &Properties) -> Result<ClientTlsSettings, Error> {
    check_class(
        properties,
        "ssl.engine.factory.class",
        &["DefaultSslEngineFactory"],
    )?;
    let password = |name| setting(properties, name).map(|text| Password(text.to_owned()));
    Ok(ClientTlsSettings {
        keystore: keystore(properties)?.map(|source| KeyStoreSettings {
            source,
            password: password("ssl.keystore.password"),
            key_password: password("ssl.key.password"),
        }),
        truststore: truststore(properties)?.map(|source| TrustStoreSettings {
            source,
            password: password("ssl.truststore.password"),
        }),
        protocols: protocols(properties)?,
        verifies_hostnames: verifies_hostnames(properties)?,
    })
}

fn keystore(properties: &Properties) -> Result<Option<StoreSource>, Error> {
    let names = [
        "ssl.keystore.location",
        "ssl.keystore.key",
        "ssl.keystore.certificate.chain",
    ];
    match names.map(|name| setting(properties, name)) {
        [None, None, None] => Ok(None),
        [Some(path), None, None] => Ok(Some(StoreSource::File(path.into()))),
        [None, Some(key), Some(chain)] => Ok(Some(StoreSource::Text(format!("{key}\n{chain}")))),
        _ => Err(Error::Invalid(
            "set either ssl.keystore.location, or both ssl.keystore.key and \
             ssl.keystore.certificate.chain"
                .to_owned(),
        )),
    }
}

fn truststore(properties: &Properties) -> Result<Option<StoreSource>, Error> {
    let names = ["ssl.truststore.location", "ssl.truststore.certificates"];
    match names.map(|name| setting(properties, name)) {
        [None, None] => Ok(None),
        [Some(path), None] => Ok(Some(StoreSource::File(path.into()))),
        [None, Some(text)] => Ok(Some(StoreSource::Text(text.to_owned()))),
        [Some(_), Some(_)] => Err(Error::Invalid(
            "set only one of ssl.truststore.location and ssl.truststore.certificates".to_owned(),
        )),
    }
}

fn protocols(properties: &Properties) -> Result<TlsProtocols, Error> {
    let list = |name| -> Vec<String> {
        let items = setting(properties, name)
            .into_iter()
            .flat_map(|text| text.split(','));
        items.map(|item| item.trim().to_owned()).collect()
    };
    let mut versions = list("ssl.enabled.protocols");
    if versions.is_empty() && setting(properties, "ssl.protocol") == Some("TLSv1.2") {
        versions = list("ssl.protocol");
    }
    let parsed = TlsProtocols::parse(&versions, &list("ssl.cipher.suites"));
    let (protocols, skipped) = parsed.map_err(Error::Invalid)?;
    if !skipped.is_empty() {
        tracing::debug!(
            ?skipped,
            "ignoring unsupported TLS versions and cipher suites"
        );
    }
    Ok(protocols)
}

fn verifies_hostnames(properties: &Properties) -> Result<bool, Error> {
    const NAME: &str = "ssl.endpoint.identification.algorithm";
    match properties.get(NAME).map(str::trim) {
        None => Ok(true),
        Some("") => Ok(false),
        Some(value) if value.eq_ignore_ascii_case("https") => Ok(true),
        Some(value) => Err(Error::Invalid(format!(
            "{NAME}={value}: expected https, or an empty value to skip host name verification"
        ))),
    }
}
