//! TLS settings for the inter-broker listener. `listener.name.<listener>.ssl.*` takes precedence
//! over `ssl.*`.

use super::ConfigProblem;
use super::derived::SettingsReader;
use super::layers::StaticValue;
use super::listeners::SecurityProtocol;
use super::table;
use millrace_tls::{
    ClientAuth, KeyStoreSettings, Password, StoreSource, TlsProtocols, TlsSettings,
    TrustStoreSettings,
};

const TYPE: &str = "ssl.keystore.type";
const LOCATION: &str = "ssl.keystore.location";
const CHAIN: &str = "ssl.keystore.certificate.chain";
const KEY: &str = "ssl.keystore.key";
const KEY_PASSWORD: &str = "ssl.key.password";
const TRUST_TYPE: &str = "ssl.truststore.type";
const TRUST_LOCATION: &str = "ssl.truststore.location";
const TRUSTED: &str = "ssl.truststore.certificates";
const CLIENT_AUTH: &str = "ssl.client.auth";
const IDENTIFICATION: &str = "ssl.endpoint.identification.algorithm";

const ALL: [&str; 10] = [
    TYPE,
    LOCATION,
    CHAIN,
    KEY,
    KEY_PASSWORD,
    TRUST_TYPE,
    TRUST_LOCATION,
    TRUSTED,
    CLIENT_AUTH,
    IDENTIFICATION,
];

/// Derives the TLS settings. Returns `None` if TLS is disabled or if errors were reported.
pub(super) fn derive(
    reader: &mut SettingsReader<'_>,
    listener: Option<&String>,
    protocol: SecurityProtocol,
) -> Option<TlsSettings> {
    let errors_before = reader.error_count();
    reject_unused_settings(reader, listener, protocol);
    if protocol == SecurityProtocol::Plaintext {
        return None;
    }
    let mut listener_settings = ListenerSettings {
        reader,
        listener: listener?.clone(),
    };
    let keystore = listener_settings.keystore();
    let truststore = listener_settings.truststore();
    let verifies_hostnames = listener_settings.verifies_hostnames();
    listener_settings.check_client_auth();
    let settings = TlsSettings {
        keystore: KeyStoreSettings {
            source: keystore?,
            password: None,
            key_password: listener_settings.text(KEY_PASSWORD).map(Password),
        },
        truststore: Some(TrustStoreSettings {
            source: truststore?,
            password: None,
        }),
        client_auth: ClientAuth::Required,
        protocols: TlsProtocols::tls13_only(),
        verifies_hostnames,
        listener: listener_settings.listener,
    };
    (reader.error_count() == errors_before).then_some(settings)
}

/// Rejects TLS settings for listeners that do not use TLS, where they would protect nothing.
fn reject_unused_settings(
    reader: &mut SettingsReader<'_>,
    listener: Option<&String>,
    protocol: SecurityProtocol,
) {
    let message = "no listener uses TLS, which is currently supported only between brokers; remove \
         this setting, or map the first of controller.listener.names to SSL in \
         listener.security.protocol.map";
    if protocol == SecurityProtocol::Plaintext {
        for name in ALL {
            let is_default = |given: &StaticValue| {
                let row = table::broker_setting(name);
                row.and_then(|row| row.default_value()).as_ref() == Some(&given.value)
            };
            if reader
                .static_value(name)
                .is_some_and(|given| !is_default(given))
            {
                reader.report_invalid(name, message.to_owned());
            }
        }
    }
    for ((listener_name, name), given) in reader.listener_values() {
        let uses_tls = protocol == SecurityProtocol::Ssl && listener == Some(listener_name);
        if !uses_tls {
            reader.report(ConfigProblem {
                origin: Some(given.origin.clone()),
                setting: full_name(listener_name, name),
                message: match protocol {
                    SecurityProtocol::Plaintext => message.to_owned(),
                    SecurityProtocol::Ssl => format!(
                        "TLS is currently supported only between brokers, on listener {}; remove \
                         this setting",
                        listener.map_or("", String::as_str)
                    ),
                },
            });
        }
    }
}

fn full_name(listener: &str, name: &str) -> String {
    format!("listener.name.{}.{name}", listener.to_lowercase())
}

struct ListenerSettings<'a, 'b> {
    reader: &'a mut SettingsReader<'b>,
    listener: String,
}

impl ListenerSettings<'_, '_> {
    fn listener_value(&self, name: &'static str) -> Option<&StaticValue> {
        let key = (self.listener.clone(), name);
        self.reader.listener_values().get(&key)
    }

    /// Returns the listener's own value, or else the broker-wide value, or `None` if neither is
    /// set.
    fn text(&self, name: &'static str) -> Option<String> {
        if let Some(listener_value) = self.listener_value(name) {
            return Some(listener_value.value.to_string());
        }
        let row = table::broker_setting(name)?;
        (self.reader.static_value(name).is_some() || row.default.is_some())
            .then(|| self.reader.text(name))
    }

    fn report_invalid(&mut self, name: &'static str, message: String) {
        match self.listener_value(name) {
            None => self.reader.report_invalid(name, message),
            Some(listener_value) => {
                let problem = ConfigProblem {
                    origin: Some(listener_value.origin.clone()),
                    setting: full_name(&self.listener, name),
                    message,
                };
                self.reader.report(problem);
            }
        }
    }

    fn report_missing(&mut self, name: &'static str, message: &str) {
        self.reader.report(ConfigProblem {
            origin: None,
            setting: name.to_owned(),
            message: format!("missing; {message}"),
        });
    }

    fn keystore(&mut self) -> Option<StoreSource> {
        let location = self.text(LOCATION);
        let file = location.as_deref().unwrap_or("keystore.jks");
        self.check_type(TYPE, |kind| {
            let to_pkcs12 = format!(
                "`keytool -importkeystore -srckeystore {file} -destkeystore keystore.p12 \
                 -deststoretype PKCS12`, then "
            );
            let (first, from) = match kind.eq_ignore_ascii_case("PKCS12") {
                true => ("", file),
                false => (to_pkcs12.as_str(), "keystore.p12"),
            };
            format!("{first}`openssl pkcs12 -in {from} -nodes -out keystore.pem`")
        })?;
        match (location, self.text(CHAIN), self.text(KEY)) {
            (Some(file), None, None) => Some(StoreSource::File(file.into())),
            (None, Some(chain), Some(key)) => Some(StoreSource::Text(format!("{key}\n{chain}"))),
            (None, None, None) => {
                let message = "inter-broker TLS needs a certificate for each broker: set this to a \
                     PEM file with this broker's key and certificate";
                self.report_missing(LOCATION, message);
                None
            }
            (Some(_), _, _) => {
                let message = format!(
                    "conflicts with {CHAIN} and {KEY}; use either the file or the inline values"
                );
                self.report_invalid(LOCATION, message);
                None
            }
            (None, chain, _) => {
                let (present, missing) = match chain {
                    Some(_) => (CHAIN, KEY),
                    None => (KEY, CHAIN),
                };
                self.report_invalid(present, format!("{missing} is missing; both are needed"));
                None
            }
        }
    }

    fn truststore(&mut self) -> Option<StoreSource> {
        let location = self.text(TRUST_LOCATION);
        let file = location.as_deref().unwrap_or("truststore.jks");
        self.check_type(TRUST_TYPE, |_| {
            format!("`keytool -list -rfc -keystore {file} > truststore.pem`")
        })?;
        match (location, self.text(TRUSTED)) {
            (Some(file), None) => Some(StoreSource::File(file.into())),
            (None, Some(text)) => Some(StoreSource::Text(text)),
            (None, None) => {
                let message = "set this to a PEM file with the certificate of the CA that signs \
                     the broker certificates";
                self.report_missing(TRUST_LOCATION, message);
                None
            }
            (Some(_), Some(_)) => {
                let message = format!("conflicts with {TRUSTED}; set only one of them");
                self.report_invalid(TRUST_LOCATION, message);
                None
            }
        }
    }

    fn check_type(&mut self, name: &'static str, command: impl Fn(&str) -> String) -> Option<()> {
        let kind = self.text(name).unwrap_or_default();
        if kind.eq_ignore_ascii_case("PEM") {
            return Some(());
        }
        let message = format!(
            "only PEM is supported; set {name}=PEM and convert the file with {}",
            command(&kind)
        );
        self.report_invalid(name, message);
        None
    }

    fn verifies_hostnames(&mut self) -> bool {
        let algorithm = self.text(IDENTIFICATION).unwrap_or_default();
        if !algorithm.is_empty() && !algorithm.eq_ignore_ascii_case("https") {
            let message =
                "expected https (the default), or an empty value to disable hostname verification";
            self.report_invalid(IDENTIFICATION, message.to_owned());
        }
        !algorithm.is_empty()
    }

    /// Checks `ssl.client.auth`. Unlike in Kafka, client certificates are always required.
    fn check_client_auth(&mut self) {
        let is_given = self.listener_value(CLIENT_AUTH).is_some()
            || self.reader.static_value(CLIENT_AUTH).is_some();
        if is_given && self.text(CLIENT_AUTH).as_deref() != Some("required") {
            let message = "brokers always require certificates from each other; use required, or \
                 remove this setting";
            self.report_invalid(CLIENT_AUTH, message.to_owned());
        }
    }
}
