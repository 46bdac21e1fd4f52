//! Keys and certificates of the listener that brokers reach each other at, where it speaks TLS: `ssl.*`, and
//! `listener.name.<listener>.ssl.*`, which wins.

use super::Problem;
use super::derived::Reader;
use super::layers::Given;
use super::listeners::Protocol;
use super::table;
use std::fmt;
use std::path::PathBuf;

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

/// What one listener shows, and whom it believes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    /// In capitals, for messages.
    pub listener: String,
    /// A private key and the certificates for it, that of this broker first.
    pub keystore: Pem,
    pub key_password: Option<Password>,
    /// Certificates of authorities.
    pub truststore: Pem,
    /// Whether a certificate must be for the host at which its broker is found.
    pub checks_hosts: bool,
}

/// Where PEM is.
#[derive(Clone, PartialEq, Eq)]
pub enum Pem {
    File(PathBuf),
    /// It may hold a key.
    Text(String),
}

impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Pem::File(path) => write!(f, "File({path:?})"),
            Pem::Text(_) => f.write_str("Text"),
        }
    }
}

/// Never shown.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

/// `None` where brokers do not speak TLS, or what is wrong has been reported.
pub(super) fn derive(
    reader: &mut Reader<'_>,
    listener: Option<&String>,
    protocol: Protocol,
) -> Option<TlsSettings> {
    let had = reader.errors_count();
    refuse_in_vain(reader, listener, protocol);
    if protocol == Protocol::Plaintext {
        return None;
    }
    let mut of = OfListener {
        reader,
        listener: listener?.clone(),
    };
    let keystore = of.keystore();
    let truststore = of.truststore();
    let checks_hosts = of.checks_hosts();
    of.check_client_auth();
    let settings = TlsSettings {
        keystore: keystore?,
        key_password: of.text(KEY_PASSWORD).map(Password),
        truststore: truststore?,
        checks_hosts,
        listener: of.listener,
    };
    (reader.errors_count() == had).then_some(settings)
}

/// What is given for a listener that speaks no TLS protects nothing.
fn refuse_in_vain(reader: &mut Reader<'_>, listener: Option<&String>, protocol: Protocol) {
    let what = "no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that";
    if protocol == Protocol::Plaintext {
        for name in ALL {
            let is_default = |given: &Given| {
                let row = table::broker_setting(name);
                row.and_then(|row| row.default_value()).as_ref() == Some(&given.value)
            };
            if reader.given(name).is_some_and(|given| !is_default(given)) {
                reader.wrong(name, what.to_owned());
            }
        }
    }
    for ((of, name), given) in reader.given_to_listeners() {
        let is_served = protocol == Protocol::Ssl && listener == Some(of);
        if !is_served {
            reader.report(Problem {
                origin: Some(given.origin.clone()),
                setting: full_name(of, name),
                what: match protocol {
                    Protocol::Plaintext => what.to_owned(),
                    Protocol::Ssl => format!(
                        "TLS is served between brokers only so far, at listener {}; leave it out",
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

struct OfListener<'a, 'b> {
    reader: &'a mut Reader<'b>,
    listener: String,
}

impl OfListener<'_, '_> {
    fn own(&self, name: &'static str) -> Option<&Given> {
        let key = (self.listener.clone(), name);
        self.reader.given_to_listeners().get(&key)
    }

    /// The listener's own, or that of all. `None` if it is not set.
    fn text(&self, name: &'static str) -> Option<String> {
        if let Some(own) = self.own(name) {
            return Some(own.value.to_string());
        }
        let row = table::broker_setting(name)?;
        (self.reader.given(name).is_some() || row.default.is_some()).then(|| self.reader.text(name))
    }

    fn wrong(&mut self, name: &'static str, what: String) {
        match self.own(name) {
            None => self.reader.wrong(name, what),
            Some(own) => {
                let problem = Problem {
                    origin: Some(own.origin.clone()),
                    setting: full_name(&self.listener, name),
                    what,
                };
                self.reader.report(problem);
            }
        }
    }

    fn missing(&mut self, name: &'static str, what: &str) {
        self.reader.report(Problem {
            origin: None,
            setting: name.to_owned(),
            what: format!("missing; {what}"),
        });
    }

    fn keystore(&mut self) -> Option<Pem> {
        let location = self.text(LOCATION);
        let file = location.as_deref().unwrap_or("keystore.jks");
        self.check_type(TYPE, |kind| {
            let to_pkcs12 = format!(
                "`keytool -importkeystore -srckeystore {file} -destkeystore keystore.p12 -deststoretype PKCS12`, then "
            );
            let (first, from) = match kind.eq_ignore_ascii_case("PKCS12") {
                true => ("", file),
                false => (to_pkcs12.as_str(), "keystore.p12"),
            };
            format!("{first}`openssl pkcs12 -in {from} -nodes -out keystore.pem`")
        })?;
        match (location, self.text(CHAIN), self.text(KEY)) {
            (Some(file), None, None) => Some(Pem::File(file.into())),
            (None, Some(chain), Some(key)) => Some(Pem::Text(format!("{key}\n{chain}"))),
            (None, None, None) => {
                let what = "brokers that speak TLS to each other each show a certificate: name a PEM file with the key and the certificate of this one";
                self.missing(LOCATION, what);
                None
            }
            (Some(_), _, _) => {
                let what = format!("{CHAIN} and {KEY} say it, too; keep the file or these");
                self.wrong(LOCATION, what);
                None
            }
            (None, chain, _) => {
                let (there, missing) = match chain {
                    Some(_) => (CHAIN, KEY),
                    None => (KEY, CHAIN),
                };
                self.wrong(there, format!("{missing} is missing; both are needed"));
                None
            }
        }
    }

    fn truststore(&mut self) -> Option<Pem> {
        let location = self.text(TRUST_LOCATION);
        let file = location.as_deref().unwrap_or("truststore.jks");
        self.check_type(TRUST_TYPE, |_| {
            format!("`keytool -list -rfc -keystore {file} > truststore.pem`")
        })?;
        match (location, self.text(TRUSTED)) {
            (Some(file), None) => Some(Pem::File(file.into())),
            (None, Some(text)) => Some(Pem::Text(text)),
            (None, None) => {
                let what = "name a PEM file with the certificate of the authority that signs those of the brokers";
                self.missing(TRUST_LOCATION, what);
                None
            }
            (Some(_), Some(_)) => {
                let what = format!("{TRUSTED} says it, too; keep one of them");
                self.wrong(TRUST_LOCATION, what);
                None
            }
        }
    }

    fn check_type(&mut self, name: &'static str, command: impl Fn(&str) -> String) -> Option<()> {
        let kind = self.text(name).unwrap_or_default();
        if kind.eq_ignore_ascii_case("PEM") {
            return Some(());
        }
        let what = format!(
            "only PEM is read; write {name}=PEM, and convert another file by {}",
            command(&kind)
        );
        self.wrong(name, what);
        None
    }

    fn checks_hosts(&mut self) -> bool {
        let algorithm = self.text(IDENTIFICATION).unwrap_or_default();
        if !algorithm.is_empty() && !algorithm.eq_ignore_ascii_case("https") {
            let what = "there is https, which is the default; empty leaves names unchecked";
            self.wrong(IDENTIFICATION, what.to_owned());
        }
        !algorithm.is_empty()
    }

    /// It is not the default of Kafka, and the only way here.
    fn check_client_auth(&mut self) {
        let is_given = self.own(CLIENT_AUTH).is_some() || self.reader.given(CLIENT_AUTH).is_some();
        if is_given && self.text(CLIENT_AUTH).as_deref() != Some("required") {
            let what =
                "brokers always show each other certificates; write required, or leave it out";
            self.wrong(CLIENT_AUTH, what.to_owned());
        }
    }
}
