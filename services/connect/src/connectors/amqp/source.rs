//! The AMQP source, which copies the messages of a queue or a durable subscription to a topic.
//!
//! The source stores no offsets. It accepts messages only after they are in Kafka, so the broker
//! redelivers the others after a failure. A message's body becomes the value, its group ID or else
//! its correlation ID becomes the key, and its application properties become headers.

use super::value::convert;
use super::{
    DESTINATION, DESTINATION_TYPE, Endpoint, PASSWORD, TRUSTSTORE, TRUSTSTORE_PASSWORD, URL, USER,
    link_error,
};
use crate::connectors::{PluginDescription, hex_digits};
use crate::data::{Data, Record, Type, Value};
use crate::error::Result;
use crate::file_access::FileAccess;
use crate::offsets::SourceOffset;
use crate::settings::{Config, Kind, Setting, SettingError, fixed};
use crate::source::{Source, SourceRecord};
use async_trait::async_trait;
use bytes::Bytes;
use fe2o3_amqp::Receiver;
use fe2o3_amqp::link::RecvError;
use fe2o3_amqp::link::delivery::DeliveryInfo;
use fe2o3_amqp::link::receiver::CreditMode;
use fe2o3_amqp::types::messaging::{
    self, Body, Message, MessageId, TerminusDurability, TerminusExpiryPolicy,
};
use fe2o3_amqp::types::primitives::Value as AmqpValue;
use std::time::Duration;

const SETTINGS: &[Setting] = &[
    URL,
    USER,
    PASSWORD,
    TRUSTSTORE,
    TRUSTSTORE_PASSWORD,
    DESTINATION,
    DESTINATION_TYPE,
    Setting::optional(
        "jms.subscription.name",
        Kind::Text,
        "millrace",
        "The name of the durable subscription to a topic.",
    ),
    Setting::required("kafka.topic", Kind::Text, "The topic to write.").alias("topic"),
    Setting::optional(
        "batch.size",
        Kind::Number(1, 10_000),
        "1000",
        "The most messages that are not yet acknowledged.",
    ),
];

const IDLE_INTERVAL: Duration = Duration::from_millis(500);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a batch waits for its next message.
const LINGER: Duration = Duration::from_millis(2);

/// One task of the AMQP source, with its receiving link once it has connected.
pub struct AmqpSource {
    config: Config,
    link: Option<(Receiver, Endpoint)>,
    /// The deliveries that have been polled, but not yet accepted.
    unsettled: Vec<DeliveryInfo>,
}

#[async_trait(?Send)]
impl Source for AmqpSource {
    fn describe() -> PluginDescription {
        PluginDescription {
            fixed: fixed::AMQP_SOURCE,
            ..PluginDescription::new("dev.millrace.connect.AmqpSourceConnector", SETTINGS)
        }
    }

    fn new(config: &Config, _files: &FileAccess) -> Result<AmqpSource, SettingError> {
        super::parse_url(config)?;
        let is_topic = config.text(DESTINATION_TYPE.name) == "topic";
        config.forbid_unless(
            is_topic,
            &["jms.subscription.name"],
            "jms.destination.type=topic",
        )?;
        if is_topic && config.number("tasks.max") > 1 {
            return Err(SettingError::new(
                "tasks.max",
                "must be 1 for a topic, whose subscription has one consumer",
            ));
        }
        Ok(AmqpSource {
            config: config.clone(),
            link: None,
            unsettled: Vec::new(),
        })
    }

    async fn open(&mut self, _: Vec<SourceOffset>) -> Result<()> {
        let config = &self.config;
        let mut endpoint = super::connect(config).await?;
        let mut source = messaging::Source::builder()
            .address(config.text(DESTINATION.name))
            .capabilities(super::capabilities(config));
        if config.text(DESTINATION_TYPE.name) == "topic" {
            source = source
                .durable(TerminusDurability::UnsettledState)
                .expiry_policy(TerminusExpiryPolicy::Never);
        }
        let builder = Receiver::builder()
            .name(config.text("jms.subscription.name"))
            .source(source.build())
            .auto_accept(false)
            .credit_mode(CreditMode::Auto(config.number("batch.size") as u32));
        self.link = Some((
            builder
                .attach(&mut endpoint.session)
                .await
                .map_err(link_error)?,
            endpoint,
        ));
        Ok(())
    }

    async fn poll(&mut self) -> Result<Vec<SourceRecord>> {
        let (receiver, _) = self.link.as_mut().expect("the source is open");
        let mut records = Vec::new();
        while records.len() < self.config.number("batch.size") {
            let wait = if records.is_empty() {
                IDLE_INTERVAL
            } else {
                LINGER
            };
            let Ok(received) = tokio::time::timeout(wait, receiver.recv::<Body<AmqpValue>>()).await
            else {
                break;
            };
            let (delivery, message) = match received {
                Ok(delivery) => {
                    let (delivery, message) = delivery.into_parts();
                    (delivery, Ok(message))
                }
                Err(RecvError::MessageDecode(error)) => (error.info, Err(error.source.to_string())),
                Err(error) => return Err(link_error(error)),
            };
            self.unsettled.push(delivery);
            let id = message
                .as_ref()
                .ok()
                .and_then(|message| message.properties.as_ref()?.message_id.clone());
            records.push(SourceRecord {
                origin: format!(
                    "with the message ID {}",
                    id.map_or_else(|| "(none)".to_owned(), id_text)
                ),
                record: message.map(|message| to_record(self.config.text("kafka.topic"), message)),
            });
        }
        Ok(records)
    }

    async fn acknowledge(&mut self, count: usize) -> Result<Vec<SourceOffset>> {
        let (receiver, _) = self.link.as_ref().expect("the source is open");
        receiver
            .accept_all(self.unsettled.drain(..count))
            .await
            .map_err(link_error)?;
        Ok(Vec::new())
    }

    /// Dropping the receiver would close its link, which deletes a durable subscription. Ending the
    /// session first only suspends it.
    async fn close(&mut self) {
        if let Some((receiver, mut endpoint)) = self.link.take() {
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, endpoint.session.end()).await;
            drop((endpoint, receiver));
        }
    }
}

fn to_record(topic: &str, message: Message<Body<AmqpValue>>) -> Record {
    let value = match message.body {
        Body::Empty => Value::Null,
        Body::Value(value) => convert(value.0),
        Body::Data(sections) => Value::Bytes(
            sections
                .into_iter()
                .flat_map(|section| section.0.into_vec())
                .collect(),
        ),
        Body::Sequence(sections) => convert(AmqpValue::List(
            sections.into_iter().flat_map(|section| section.0).collect(),
        )),
    };

    let mut headers = Vec::new();
    for (name, value) in message
        .application_properties
        .into_iter()
        .flat_map(|properties| properties.0)
    {
        let value = Some(convert(value.into())).filter(|value| *value != Value::Null);
        headers.push((
            Bytes::from(name),
            value.map(|value| value.to_bytes().into_owned().into()),
        ));
    }

    let properties = message.properties.unwrap_or_default();
    headers.extend(
        properties
            .message_id
            .map(|id| ("JMSMessageID".into(), Some(id_text(id).into()))),
    );

    let correlation_id = properties.correlation_id.map(|id| match id {
        MessageId::Binary(bytes) => Value::Bytes(bytes.into_vec().into()),
        other => Value::Text(id_text(other)),
    });
    let key = match properties.group_id {
        Some(group_id) => {
            let header = correlation_id.map(|id| id.to_bytes().into_owned().into());
            headers.extend(header.map(|id| ("JMSCorrelationID".into(), Some(id))));
            Value::Text(group_id)
        }
        None => correlation_id.unwrap_or_default(),
    };

    Record {
        topic: topic.into(),
        key: to_data(key),
        value: to_data(value),
        headers: headers.into_iter().collect(),
        ..Record::default()
    }
}

fn to_data(value: Value) -> Data {
    match value {
        Value::Text(_) => Data::typed(Type::String, value),
        Value::Bytes(_) => Data::typed(Type::Bytes, value),
        _ => Data::schemaless(value),
    }
}

fn id_text(id: MessageId) -> String {
    match id {
        MessageId::String(text) => text,
        MessageId::Ulong(number) => number.to_string(),
        MessageId::Uuid(id) => format!("{id:x}"),
        MessageId::Binary(bytes) => hex_digits(&bytes).collect(),
    }
}
