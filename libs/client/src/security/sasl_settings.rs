//! Builds a [`SaslLogin`] from Kafka's `sasl.*` client settings.
//!
//! `sasl.mechanism` selects the mechanism. PLAIN and SCRAM take the user and the password from
//! `sasl.jaas.config`, and OAUTHBEARER gets its tokens from a URL. A login class or a callback
//! handler is accepted only if it is one of Kafka's own whose behavior this client implements.

use super::{SaslLogin, check_class, setting, tls_settings};
use crate::Error;
use crate::properties::Properties;
use millrace_sasl::kerberos::{self, KerberosLogin};
use millrace_sasl::oauth::{ClientCredentials, Extensions, TokenSource, TokenSourceSettings};
use millrace_sasl::{Mechanism, jaas};
use millrace_tls::Password;
use std::sync::Arc;
use std::time::Duration;

const MECHANISMS: &str = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI";
const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// The default of both `sasl.login.connect.timeout.ms` and `sasl.login.read.timeout.ms`.
const DEFAULT_LOGIN_TIMEOUT_MS: u32 = 10_000;

pub(super) fn parse(properties: &Properties) -> Result<SaslLogin, Error> {
    let mechanism = mechanism(properties)?;
    check_class(
        properties,
        "sasl.login.class",
        &["DefaultLogin", "OAuthBearerRefreshingLogin"],
    )?;
    let handlers = [
        "SaslClientCallbackHandler",
        "OAuthBearerSaslClientCallbackHandler",
    ];
    check_class(properties, "sasl.client.callback.handler.class", &handlers)?;
    let handlers = ["OAuthBearerLoginCallbackHandler"];
    check_class(properties, "sasl.login.callback.handler.class", &handlers)?;
    let options = jaas_options(properties)?;
    if mechanism == Mechanism::Gssapi {
        return kerberos_login(properties, &options);
    }
    if mechanism == Mechanism::OAuthBearer {
        return oauth(properties, &options);
    }
    let (Some(user), Some(password)) = (options.get("username"), options.get("password")) else {
        return Err(Error::Invalid(format!(
            "sasl.mechanism={mechanism} needs sasl.jaas.config with the options username and \
             password; separate JAAS files are not read"
        )));
    };
    let is_token =
        setting(&options, "tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    Ok(match mechanism.scram() {
        Some(mechanism) if is_token => SaslLogin::DelegationToken {
            mechanism,
            id: user.to_owned(),
            secret: Password(password.to_owned()),
        },
        Some(mechanism) => SaslLogin::scram(mechanism, user, password),
        None => SaslLogin::plain(user, password),
    })
}

fn mechanism(properties: &Properties) -> Result<Mechanism, Error> {
    let name = setting(properties, "sasl.mechanism").unwrap_or(Mechanism::Gssapi.name());
    Mechanism::from_name(name)
        .ok_or_else(|| Error::Invalid(format!("sasl.mechanism={name}: expected {MECHANISMS}")))
}

fn kerberos_login(properties: &Properties, options: &Properties) -> Result<SaslLogin, Error> {
    let service =
        setting(options, "serviceName").or(setting(properties, "sasl.kerberos.service.name"));
    let (Some(service), Some(_)) = (service, setting(properties, "sasl.jaas.config")) else {
        return Err(Error::Invalid(
            "GSSAPI (Kerberos), the default of sasl.mechanism, needs sasl.kerberos.service.name \
             and sasl.jaas.config; separate JAAS files are not read"
                .to_owned(),
        ));
    };

    // MIT Kerberos prefers the ticket cache to the keytab, and stores new tickets in that cache.
    let has_private_cache =
        std::env::var("KRB5CCNAME").is_ok_and(|name| name.starts_with("MEMORY:"));
    if let Some(path) = setting(options, "keyTab")
        && setting(options, "useTicketCache") != Some("true")
        && !has_private_cache
    {
        return Err(Error::Invalid(format!(
            "to log in with only the keyTab of sasl.jaas.config, set the environment variables \
             KRB5_CLIENT_KTNAME={path} KRB5CCNAME=MEMORY:tickets"
        )));
    }

    // To ignore one of these files could mean to log in as another user.
    for (option, variable) in [
        ("keyTab", "KRB5_CLIENT_KTNAME"),
        ("ticketCache", "KRB5CCNAME"),
    ] {
        let current = std::env::var(variable).unwrap_or_default();
        if let Some(path) = setting(options, option)
            && path.trim_start_matches("FILE:") != current.trim_start_matches("FILE:")
        {
            return Err(Error::Invalid(format!(
                "sasl.jaas.config has the option {option}, but MIT Kerberos takes that path only \
                 from the environment; also set {variable}={path}"
            )));
        }
    }

    kerberos::library().map_err(|error| Error::Invalid(error.message))?;
    Ok(SaslLogin::Kerberos(KerberosLogin {
        service: service.to_owned(),
        principal: setting(options, "principal").map(str::to_owned),
    }))
}

/// Returns the options of the login module. Its class does not matter, because the mechanism
/// determines what the options mean.
fn jaas_options(properties: &Properties) -> Result<Properties, Error> {
    let mut options = Properties::default();
    if let Some(text) = setting(properties, "sasl.jaas.config") {
        let module = jaas::parse(text)
            .map_err(|error| Error::Invalid(format!("sasl.jaas.config: {error}")))?;
        for (name, value) in module.options {
            options.set(name, value);
        }
    }
    Ok(options)
}

fn oauth(properties: &Properties, options: &Properties) -> Result<SaslLogin, Error> {
    let retrievers = [
        "DefaultJwtRetriever",
        "ClientCredentialsJwtRetriever",
        "FileJwtRetriever",
    ];
    check_class(
        properties,
        "sasl.oauthbearer.jwt.retriever.class",
        &retrievers,
    )?;
    let Some(url) = setting(properties, TOKEN_URL) else {
        return Err(Error::Invalid(format!(
            "sasl.mechanism=OAUTHBEARER needs {TOKEN_URL}; unsecured tokens are not supported"
        )));
    };

    let timeout = |name| -> Result<Duration, Error> {
        let ms = properties.number(name)?.unwrap_or(DEFAULT_LOGIN_TIMEOUT_MS);
        Ok(Duration::from_millis(ms.into()))
    };
    let settings = TokenSourceSettings {
        url: url.to_owned(),
        credentials: client_credentials(properties, options)?,
        timeout: timeout("sasl.login.connect.timeout.ms")? + timeout("sasl.login.read.timeout.ms")?,
        // As in Kafka, the TLS settings for the identity provider are options of the login module.
        tls: tls_settings::parse(options)?,
    };
    let tokens = TokenSource::new(&settings)
        .map_err(|error| Error::Invalid(format!("{TOKEN_URL}: {error}")))?;

    let mut extensions = Extensions::default();
    for (option, value) in options.iter() {
        if let Some(name) = option.strip_prefix("extension_") {
            let inserted = extensions.insert(name, value);
            inserted.map_err(|error| Error::Invalid(format!("sasl.jaas.config: {error}")))?;
        }
    }

    Ok(SaslLogin::OAuthBearer {
        tokens: Arc::new(tokens),
        extensions,
    })
}

/// Returns the OAuth client's ID and secret, if both are set. The settings of KIP-1139 take
/// precedence over the older options of the login module.
fn client_credentials(
    properties: &Properties,
    options: &Properties,
) -> Result<Option<ClientCredentials>, Error> {
    let value = |name: &str, option| {
        let value = setting(properties, &format!("sasl.oauthbearer.{name}"));
        value.or(setting(options, option)).map(str::to_owned)
    };
    let encodes_header = properties.boolean("sasl.oauthbearer.header.urlencode")?;
    let id = value("client.credentials.client.id", "clientId");
    let secret = value("client.credentials.client.secret", "clientSecret");
    Ok(id.zip(secret).map(|(client_id, secret)| ClientCredentials {
        client_id,
        client_secret: Password(secret),
        scope: value("scope", "scope"),
        encodes_header: encodes_header.unwrap_or(false),
    }))
}
