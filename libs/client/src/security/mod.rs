//! How a client secures its connections: with TLS, with SASL, with both or with neither.
//!
//! [`ClientConfig::apply`](crate::ClientConfig::apply) reads that choice from Kafka's client
//! settings. A program can also set it directly:
//!
//! ```
//! use millrace_client::ClientConfig;
//! use millrace_client::security::{SaslLogin, ScramMechanism, Security};
//!
//! let login = SaslLogin::scram(ScramMechanism::Sha512, "alice", "secret");
//! let config = ClientConfig::new(Vec::new()).with_security(Security::default().with_sasl(login));
//! assert_eq!(config.security.protocol(), "SASL_PLAINTEXT");
//! ```

mod sasl_settings;
#[cfg(test)]
mod tests;
mod tls_settings;

pub use millrace_sasl::scram::ScramMechanism;
pub use millrace_tls::{ClientTlsSettings, Password};
pub use tls_settings::parse as parse_tls_settings;

use crate::Error;
use crate::properties::Properties;
use millrace_sasl::Mechanism;
use millrace_sasl::kerberos::KerberosLogin;
use millrace_sasl::oauth::{Extensions, TokenSource};
use std::fmt;
use std::sync::Arc;

/// The TLS and SASL settings of a client's connections. The default is `PLAINTEXT`, which uses
/// neither. Clones share the TLS configuration and the cached OAuth token.
#[derive(Clone, Default)]
pub struct Security {
    tls: Option<Arc<rustls::ClientConfig>>,
    sasl: Option<SaslLogin>,
}

impl Security {
    /// Returns `None` if `security.protocol` is not set. As in Kafka, the `ssl.*` and `sasl.*`
    /// settings are ignored unless the protocol needs them.
    pub fn from_properties(properties: &Properties) -> Result<Option<Security>, Error> {
        let Some(protocol) = properties.get("security.protocol") else {
            return Ok(None);
        };
        let (uses_tls, uses_sasl) = match protocol.trim().to_ascii_uppercase().as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => {
                return Err(Error::Invalid(format!(
                    "security.protocol={protocol}: expected PLAINTEXT, SSL, SASL_PLAINTEXT or \
                     SASL_SSL"
                )));
            }
        };
        let mut security = Security::default();
        if uses_sasl {
            security = security.with_sasl(sasl_settings::parse(properties)?);
        }
        if uses_tls {
            security = security.with_tls(&tls_settings::parse(properties)?)?;
        }
        Ok(Some(security))
    }

    /// Reads the keystore and the truststore once, with blocking I/O.
    pub fn with_tls(mut self, settings: &ClientTlsSettings) -> Result<Security, Error> {
        let config = millrace_tls::client_config(settings);
        self.tls = Some(config.map_err(|error| Error::Invalid(error.to_string()))?);
        Ok(self)
    }

    pub fn with_sasl(mut self, login: SaslLogin) -> Security {
        self.sasl = Some(login);
        self
    }

    /// The value of `security.protocol`.
    pub fn protocol(&self) -> &'static str {
        match (&self.sasl, &self.tls) {
            (None, None) => "PLAINTEXT",
            (None, Some(_)) => "SSL",
            (Some(_), None) => "SASL_PLAINTEXT",
            (Some(_), Some(_)) => "SASL_SSL",
        }
    }

    pub(crate) fn tls(&self) -> Option<&Arc<rustls::ClientConfig>> {
        self.tls.as_ref()
    }

    pub(crate) fn sasl(&self) -> Option<&SaslLogin> {
        self.sasl.as_ref()
    }
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Security")
            .field("protocol", &self.protocol())
            .field("sasl", &self.sasl)
            .finish()
    }
}

/// A SASL mechanism and its credentials.
#[derive(Clone)]
pub enum SaslLogin {
    Plain {
        user: String,
        password: Password,
    },
    Scram {
        mechanism: ScramMechanism,
        user: String,
        password: Password,
    },
    /// SCRAM with a delegation token, whose secret is in base64.
    DelegationToken {
        mechanism: ScramMechanism,
        id: String,
        secret: Password,
    },
    OAuthBearer {
        tokens: Arc<TokenSource>,
        extensions: Extensions,
    },
    /// OAUTHBEARER with a token that the program obtains itself. Each login uses the latest one.
    Token(tokio::sync::watch::Receiver<Password>),
    Kerberos(KerberosLogin),
}

impl SaslLogin {
    pub fn plain(user: &str, password: &str) -> SaslLogin {
        SaslLogin::Plain {
            user: user.to_owned(),
            password: Password(password.to_owned()),
        }
    }

    pub fn scram(mechanism: ScramMechanism, user: &str, password: &str) -> SaslLogin {
        SaslLogin::Scram {
            mechanism,
            user: user.to_owned(),
            password: Password(password.to_owned()),
        }
    }

    pub fn mechanism(&self) -> Mechanism {
        match self {
            SaslLogin::Plain { .. } => Mechanism::Plain,
            SaslLogin::Scram { mechanism, .. } | SaslLogin::DelegationToken { mechanism, .. } => {
                Mechanism::from(*mechanism)
            }
            SaslLogin::OAuthBearer { .. } | SaslLogin::Token(_) => Mechanism::OAuthBearer,
            SaslLogin::Kerberos(_) => Mechanism::Gssapi,
        }
    }
}

impl fmt::Debug for SaslLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.mechanism().name())
    }
}

/// Returns a setting without surrounding white space, as Kafka does, unless it is absent or empty.
fn setting<'a>(properties: &'a Properties, name: &str) -> Option<&'a str> {
    properties
        .get(name)
        .map(str::trim)
        .filter(|value| !value.is_empty())
}

/// Rejects a setting that names a Java class, unless this client has that class's behavior.
fn check_class(properties: &Properties, name: &str, supported: &[&str]) -> Result<(), Error> {
    let Some(class) = setting(properties, name) else {
        return Ok(());
    };
    let simple_name = class
        .strip_prefix("org.apache.kafka.")
        .and_then(|rest| rest.rsplit('.').next());
    if simple_name.is_some_and(|name| supported.contains(&name)) {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "{name}={class} is not supported, because this client cannot load Java classes; remove the \
         setting"
    )))
}
