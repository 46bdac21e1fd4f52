//! The AMQP sink, which sends each record as a durable message to a queue or a topic.
//!
//! The sink sends a whole batch, and then waits for the broker's outcome for each message. A
//! message that the broker rejects as malformed or too large is a bad record. After any other
//! failure, the task reconnects and sends the records again, which can create duplicates.

use super::{
    DESTINATION, DESTINATION_TYPE, Endpoint, PASSWORD, TRUSTSTORE, TRUSTSTORE_PASSWORD, URL, USER,
    link_error,
};
use crate::connectors::{PluginDescription, render};
use crate::data::{Record, Value};
use crate::error::Result;
use crate::file_access::FileAccess;
use crate::settings::{Config, Kind, Setting, SettingError, fixed};
use crate::sink::{Batch, Batching, Offsets, Partitions, Sink, SinkRecord};
use async_trait::async_trait;
use fe2o3_amqp::Sender;
use fe2o3_amqp::types::definitions::{AmqpError, ErrorCondition, LinkError};
use fe2o3_amqp::types::messaging::{
    self, AmqpValue, ApplicationProperties, Body, Header, Message, MessageId, Outcome, Properties,
    Rejected, Target,
};
use fe2o3_amqp::types::primitives::{Binary, SimpleValue};
use futures_util::FutureExt as _;

const SETTINGS: &[Setting] = &[
    URL,
    USER,
    PASSWORD,
    TRUSTSTORE,
    TRUSTSTORE_PASSWORD,
    DESTINATION,
    DESTINATION_TYPE,
    Setting::optional(
        "jms.forward.kafka.key",
        Kind::Boolean,
        "true",
        "Whether the key becomes the correlation ID.",
    ),
    Setting::optional(
        "jms.forward.kafka.headers",
        Kind::Boolean,
        "true",
        "Whether the headers become properties.",
    ),
    Setting::optional(
        "behavior.on.repeated.headers",
        Kind::Choice(&["fail", "last"]),
        "fail",
        "Whether a repeated header name makes a bad record, or only its last value is sent.",
    ),
];

/// One task of the AMQP sink, with its sending link once it has connected.
pub struct AmqpSink {
    config: Config,
    link: Option<(Sender, Endpoint)>,
}

#[async_trait(?Send)]
impl Sink for AmqpSink {
    fn describe() -> PluginDescription {
        PluginDescription {
            fixed: fixed::AMQP_SINK,
            ..PluginDescription::new("dev.millrace.connect.AmqpSinkConnector", SETTINGS)
        }
    }

    fn new(config: &Config, _files: &FileAccess) -> Result<AmqpSink, SettingError> {
        super::parse_url(config)?;
        config.forbid_unless(
            config.boolean("jms.forward.kafka.headers"),
            &["behavior.on.repeated.headers"],
            "jms.forward.kafka.headers=true",
        )?;
        Ok(AmqpSink {
            config: config.clone(),
            link: None,
        })
    }

    fn uses_keys(&self) -> bool {
        self.config.boolean("jms.forward.kafka.key")
    }

    fn batching(&self) -> Batching {
        Batching::immediate(1000)
    }

    async fn open(&mut self, _: &Partitions) -> Result<Offsets> {
        if self.link.is_none() {
            let config = &self.config;
            let mut endpoint = super::connect(config).await?;
            let target = Target::builder()
                .address(config.text(DESTINATION.name))
                .capabilities(super::capabilities(config));
            let builder = Sender::builder()
                .name(config.text("name"))
                .target(target.build());
            self.link = Some((
                builder
                    .attach(&mut endpoint.session)
                    .await
                    .map_err(link_error)?,
                endpoint,
            ));
        }
        Ok(Offsets::new())
    }

    async fn check(&mut self) -> Result<()> {
        let (_, endpoint) = self.link.as_mut().expect("the sink is open");
        match endpoint.session.on_end().now_or_never() {
            Some(ended) => Err(link_error(ended)),
            None => Ok(()),
        }
    }

    async fn write(&mut self, batch: &Batch<'_>) -> Result<()> {
        let (sender, endpoint) = self.link.as_mut().expect("the sink is open");
        // The outcome of a delivery never arrives once the connection is lost.
        tokio::select! {
            biased;
            result = send(&self.config, sender, batch) => result,
            ended = endpoint.session.on_end() => Err(link_error(ended)),
        }
    }
}

async fn send(config: &Config, sender: &mut Sender, batch: &Batch<'_>) -> Result<()> {
    let mut pending = Vec::new();
    for item in batch.records() {
        let SinkRecord { record, origin } = item?;
        match to_message(config, record) {
            Ok(message) => {
                let sent = sender.send_batchable(message).await;
                pending.push((sent.map_err(link_error)?, origin));
            }
            Err(reason) => batch.reject(origin, &reason)?,
        }
    }
    for (outcome, origin) in pending {
        match outcome.await.map_err(link_error)? {
            Outcome::Accepted(_) => {}
            Outcome::Rejected(Rejected { error: Some(error) })
                if is_bad_message(&error.condition) =>
            {
                batch.reject(origin, &error.to_string())?
            }
            // For example, the queue is full.
            other => return Err(link_error(other)),
        }
    }
    Ok(())
}

fn is_bad_message(condition: &ErrorCondition) -> bool {
    use ErrorCondition::{AmqpError as Amqp, LinkError as Link};
    matches!(
        condition,
        Amqp(AmqpError::DecodeError | AmqpError::InvalidField)
            | Link(LinkError::MessageSizeExceeded)
    )
}

/// JMS clients receive bytes as a `BytesMessage`, and any other value as a `TextMessage`.
fn to_message(config: &Config, record: Record) -> Result<Message<Body<String>>, String> {
    let application_properties = to_properties(config, &record)?;
    let body = match render::decode(record.value)? {
        Value::Null => Body::Empty,
        Value::Bytes(bytes) => {
            Body::Data(vec![messaging::Data(Binary::from(bytes.to_vec()))].into())
        }
        other => Body::Value(AmqpValue(other.to_text())),
    };
    let mut properties = Properties {
        creation_time: record.timestamp_ms.map(Into::into),
        ..Properties::default()
    };
    if !record.key.is_null() && config.boolean("jms.forward.kafka.key") {
        let key = render::decode(record.key).map_err(|error| format!("the key: {error}"))?;
        properties.correlation_id = Some(match render::into_text(key) {
            Ok(text) => MessageId::String(text),
            Err(bytes) => MessageId::Binary(bytes.into()),
        });
    }
    Ok(Message::builder()
        .header(Header {
            durable: true,
            ..Header::default()
        })
        .properties(properties)
        .application_properties(application_properties)
        .body(body)
        .build())
}

/// Converts each header to a string property, or to a binary one if its value is not UTF-8.
fn to_properties(config: &Config, record: &Record) -> Result<ApplicationProperties, String> {
    let mut properties = ApplicationProperties::default();
    if !config.boolean("jms.forward.kafka.headers") {
        return Ok(properties);
    }
    for (name, value) in record.headers.iter() {
        let name = str::from_utf8(&name).map_err(|_| {
            format!(
                "the header name \"{}\" is not UTF-8; set jms.forward.kafka.headers=false to send \
                 no headers",
                name.escape_ascii()
            )
        })?;
        let value = match value.map(|bytes| String::from_utf8(bytes.to_vec())) {
            None => SimpleValue::Null,
            Some(Ok(text)) => SimpleValue::String(text),
            Some(Err(error)) => SimpleValue::Binary(error.into_bytes().into()),
        };
        let is_repeated = properties.0.insert(name.to_owned(), value).is_some();
        if is_repeated && config.text("behavior.on.repeated.headers") == "fail" {
            return Err(format!(
                "the header {name} is repeated, but a property has one value; set \
                 behavior.on.repeated.headers=last to send only the last"
            ));
        }
    }
    Ok(properties)
}
