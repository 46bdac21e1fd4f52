//! A source and a sink for AMQP 1.0, the protocol of most JMS brokers. Both deliver at least once.
//!
//! In AMQP, a connection carries sessions, and a session carries *links*, each of which transfers
//! messages in one direction. Every task has one of each. This module holds the common settings and
//! opens the connection and the session, to which `source` or `sink` attaches its link. In these
//! modules, "the broker" is the AMQP broker.

mod sink;
mod source;
mod value;

pub use sink::AmqpSink;
pub use source::AmqpSource;

use crate::error::{Error, Result};
use crate::settings::{Config, Kind, Setting, SettingError};
use fe2o3_amqp::connection::{ConnectionHandle, OpenError};
use fe2o3_amqp::sasl_profile::SaslProfile;
use fe2o3_amqp::session::SessionHandle;
use fe2o3_amqp::types::primitives::Symbol;
use fe2o3_amqp::types::sasl::SaslCode;
use fe2o3_amqp::{Connection, Session};
use percent_encoding::percent_decode_str;
use reqwest::Url;
use rustls::pki_types::ServerName;
use std::fmt::Debug;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

const URL: Setting = Setting::required(
    "amqp.url",
    Kind::Text,
    "`amqp://HOST:PORT`, or `amqps://HOST:PORT` for TLS.",
)
.alias("java.naming.provider.url");
const USER: Setting =
    Setting::optional("amqp.username", Kind::Text, "", "The user for SASL PLAIN.")
        .alias("java.naming.security.principal");
const PASSWORD: Setting =
    Setting::optional("amqp.password", Kind::Password, "", "That user's password.")
        .alias("java.naming.security.credentials");
const TRUSTSTORE: Setting = Setting::optional(
    "ssl.truststore.location",
    Kind::Text,
    "",
    "The CAs to trust, as a file or as PEM text. Defaults to the system's.",
);
const TRUSTSTORE_PASSWORD: Setting = Setting::optional(
    "ssl.truststore.password",
    Kind::Password,
    "",
    "The password of that file.",
);
const DESTINATION: Setting = Setting::required(
    "jms.destination.name",
    Kind::Text,
    "The address of the queue or topic.",
);
const DESTINATION_TYPE: Setting = Setting::optional(
    "jms.destination.type",
    Kind::Choice(&["queue", "topic"]),
    "queue",
    "The kind of destination.",
);

/// A broker that sends nothing for this long counts as lost.
const IDLE_TIMEOUT_MS: u32 = 60_000;

/// An AMQP session and its connection, which must both stay open while a link is in use.
struct Endpoint {
    session: SessionHandle<()>,
    _connection: ConnectionHandle<()>,
}

/// Checks the settings of the connection, and returns its URL.
fn parse_url(config: &Config) -> Result<Url, SettingError> {
    let url = Url::parse(config.text(URL.name))
        .ok()
        .filter(|url| matches!(url.scheme(), "amqp" | "amqps") && url.has_host());
    let invalid =
        |message| SettingError::new(config.given_as(URL.name).unwrap_or(URL.name), message);
    let url = url.ok_or_else(|| invalid("expected a URL such as amqp://localhost:5672"))?;
    if url.query().is_some() || !matches!(url.path(), "" | "/") {
        return Err(invalid("a path or options in the URL are not supported"));
    }
    let differs = |in_url: &str, setting: Setting| {
        !in_url.is_empty() && percent_decode_str(in_url).ne(config.text(setting.name).bytes())
    };
    if differs(url.username(), USER) || differs(url.password().unwrap_or_default(), PASSWORD) {
        return Err(invalid(
            "a login in the URL is not used; give it in amqp.username and amqp.password",
        ));
    }
    config.forbid_unless(
        url.scheme() == "amqps",
        &[TRUSTSTORE.name],
        "the URL uses amqps",
    )?;
    config.forbid_without(TRUSTSTORE.name, TRUSTSTORE_PASSWORD.name)?;
    config.forbid_without(USER.name, PASSWORD.name)?;
    Ok(url)
}

/// Tells a JMS broker whether the address is a queue or a topic.
fn capabilities(config: &Config) -> Vec<Symbol> {
    vec![config.text(DESTINATION_TYPE.name).into()]
}

async fn connect(config: &Config) -> Result<Endpoint> {
    let url = parse_url(config).map_err(Error::fatal)?;
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let uses_tls = url.scheme() == "amqps";
    let port = url.port().unwrap_or(if uses_tls { 5671 } else { 5672 });

    let unreachable = |error| Error::retriable(format!("cannot connect to {host}:{port}: {error}"));
    let stream = TcpStream::connect((host, port))
        .await
        .map_err(unreachable)?;
    stream.set_nodelay(true).map_err(unreachable)?;

    let profile = config
        .optional(USER.name)
        .map_or(SaslProfile::Anonymous, |user| SaslProfile::Plain {
            username: user.to_owned(),
            password: config.text(PASSWORD.name).to_owned(),
        });
    // With the link's name, the container's ID identifies a durable subscription.
    let builder = Connection::builder()
        .container_id(format!("connect-{}", config.text("name")))
        .hostname(host)
        .idle_time_out(IDLE_TIMEOUT_MS)
        .sasl_profile(profile);

    let opened = if uses_tls {
        let tls = super::tls_config(
            config.optional(TRUSTSTORE.name),
            config.optional(TRUSTSTORE_PASSWORD.name),
            true,
        )?;
        let name = ServerName::try_from(host.to_owned()).map_err(Error::fatal)?;
        builder
            .open_with_stream(
                TlsConnector::from(tls)
                    .connect(name, stream)
                    .await
                    .map_err(unreachable)?,
            )
            .await
    } else {
        builder.open_with_stream(stream).await
    };
    let mut connection = opened.map_err(|error| match error {
        OpenError::SaslError {
            code: SaslCode::Auth,
            ..
        } => Error::fatal(format!(
            "{host}:{port} rejected amqp.username or amqp.password"
        )),
        error => link_error(error),
    })?;

    let session = Session::begin(&mut connection).await.map_err(link_error)?;
    Ok(Endpoint {
        session,
        _connection: connection,
    })
}

/// Converts an error of the AMQP library to a retriable error. It uses the debug output, because
/// the library's messages omit the broker's description.
fn link_error(error: impl Debug) -> Error {
    Error::retriable(format!("AMQP: {error:?}"))
}
