//! The Kafka producer settings that this client supports.
//!
//! [`ProducerConfig::apply`] reads them under the Java producer's names, and checks how they
//! combine. Transactions need idempotence, which needs `acks=all`, retries, and at most five
//! requests in flight.

use crate::Error;
use crate::properties::Properties;
use millrace_wire::Compression;
use std::time::Duration;

/// The acknowledgment that a producer asks for (`acks`): no response, a response after the leader's
/// write, or a response after replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    None,
    Leader,
    All,
}

impl Acks {
    pub fn parse(text: &str) -> Result<Acks, Error> {
        match text.trim() {
            "0" => Ok(Acks::None),
            "1" => Ok(Acks::Leader),
            "-1" | "all" => Ok(Acks::All),
            other => Err(Error::Invalid(format!(
                "acks={other}: expected 0, 1 or all"
            ))),
        }
    }

    pub fn code(self) -> i16 {
        match self {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        }
    }
}

/// The settings that control a producer's batching, memory, retries and delivery guarantees.
#[derive(Clone, Debug)]
pub struct ProducerConfig {
    pub acks: Acks,
    pub compression: Compression,
    /// The uncompressed size at which a batch is closed (`batch.size`).
    pub batch_bytes: usize,
    /// How long a batch waits for more records (`linger.ms`).
    pub linger: Duration,
    /// The limit on the total size of pending records, at which `send` waits (`buffer.memory`).
    pub buffer_bytes: usize,
    pub max_request_bytes: usize,
    /// How long `send` may wait, and how long a request to a coordinator is retried
    /// (`max.block.ms`).
    pub max_block: Duration,
    /// The time limit from `send` to the final result, including retries (`delivery.timeout.ms`).
    pub delivery_timeout: Duration,
    /// How long the broker may take to replicate (the Produce request's `timeout_ms`).
    pub ack_timeout: Duration,
    pub retries: u32,
    pub max_in_flight: usize,
    pub idempotence: bool,
    /// Required by [`TransactionalProducer`](super::TransactionalProducer), and rejected by
    /// [`Producer`](super::Producer).
    pub transactional_id: Option<String>,
    /// How long a transaction may stay open before the coordinator aborts it
    /// (`transaction.timeout.ms`).
    pub transaction_timeout: Duration,
    /// Whether a broker may create a missing topic. Kafka's producer always allows that.
    pub allow_auto_create: bool,
}

impl Default for ProducerConfig {
    fn default() -> ProducerConfig {
        ProducerConfig {
            acks: Acks::All,
            compression: Compression::None,
            batch_bytes: 16_384,
            linger: Duration::from_millis(5),
            buffer_bytes: 32 << 20,
            max_request_bytes: 1 << 20,
            max_block: Duration::from_secs(60),
            delivery_timeout: Duration::from_secs(120),
            ack_timeout: Duration::from_secs(30),
            retries: i32::MAX as u32,
            max_in_flight: 5,
            idempotence: true,
            transactional_id: None,
            transaction_timeout: Duration::from_secs(60),
            allow_auto_create: true,
        }
    }
}

impl ProducerConfig {
    /// Applies producer settings. As in Kafka, a setting that conflicts with idempotence disables
    /// it, unless idempotence was enabled explicitly, in which case the conflict is an error.
    pub fn apply(&mut self, properties: &Properties) -> Result<(), Error> {
        if let Some(acks) = properties.get("acks") {
            self.acks = Acks::parse(acks)?;
        }
        if let Some(name) = properties.get("compression.type") {
            self.compression = parse_compression(name)?;
        }

        let duration = |name: &str, field: &mut Duration| -> Result<(), Error> {
            if let Some(ms) = properties.number::<u64>(name)? {
                *field = Duration::from_millis(ms);
            }
            Ok(())
        };
        duration("linger.ms", &mut self.linger)?;
        duration("max.block.ms", &mut self.max_block)?;
        duration("delivery.timeout.ms", &mut self.delivery_timeout)?;
        duration("request.timeout.ms", &mut self.ack_timeout)?;
        duration("transaction.timeout.ms", &mut self.transaction_timeout)?;

        let size = |name: &str, field: &mut usize| -> Result<(), Error> {
            if let Some(size) = properties.number::<usize>(name)? {
                *field = size;
            }
            Ok(())
        };
        size("batch.size", &mut self.batch_bytes)?;
        size("buffer.memory", &mut self.buffer_bytes)?;
        size("max.request.size", &mut self.max_request_bytes)?;
        size(
            "max.in.flight.requests.per.connection",
            &mut self.max_in_flight,
        )?;

        if let Some(retries) = properties.number::<u32>("retries")? {
            self.retries = retries;
        }
        if let Some(id) = properties.get("transactional.id") {
            self.transactional_id = Some(id.trim().to_owned());
        }
        match properties.boolean("enable.idempotence")? {
            Some(enabled) => self.idempotence = enabled,
            None => self.idempotence = self.idempotence && self.idempotence_conflict().is_none(),
        }
        self.validate()
    }

    /// Disables idempotence if another setting conflicts with it.
    pub fn without_conflicts(mut self) -> ProducerConfig {
        self.idempotence = self.idempotence && self.idempotence_conflict().is_none();
        self
    }

    fn idempotence_conflict(&self) -> Option<&'static str> {
        if self.acks != Acks::All {
            return Some("enable.idempotence=true requires acks=all");
        }
        if self.retries == 0 {
            return Some("enable.idempotence=true requires retries to be at least 1");
        }
        (self.max_in_flight > 5).then_some(
            "enable.idempotence=true requires max.in.flight.requests.per.connection to be at most \
             5",
        )
    }

    pub(crate) fn validate(&self) -> Result<(), Error> {
        if self.idempotence
            && let Some(conflict) = self.idempotence_conflict()
        {
            return Err(Error::Invalid(conflict.to_owned()));
        }
        if self.transactional_id.as_deref() == Some("") {
            return Err(Error::Invalid(
                "transactional.id must not be empty".to_owned(),
            ));
        }
        if self.transactional_id.is_some() && !self.idempotence {
            let conflict = self
                .idempotence_conflict()
                .map(|conflict| format!(", and {conflict}"));
            return Err(Error::Invalid(format!(
                "transactional.id requires enable.idempotence=true{}",
                conflict.unwrap_or_default()
            )));
        }
        if self.max_in_flight == 0 || self.max_request_bytes == 0 || self.buffer_bytes == 0 {
            return Err(Error::Invalid(
                "max.in.flight.requests.per.connection, max.request.size and buffer.memory must be at least 1".to_owned(),
            ));
        }
        Ok(())
    }
}

pub fn parse_compression(name: &str) -> Result<Compression, Error> {
    let known = [
        Compression::None,
        Compression::Gzip,
        Compression::Snappy,
        Compression::Lz4,
        Compression::Zstd,
    ];
    known
        .into_iter()
        .find(|codec| codec.name() == name.trim())
        .ok_or_else(|| {
            Error::Invalid(format!(
                "compression.type={name}: expected none, gzip, snappy, lz4 or zstd"
            ))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(text: &str) -> Result<ProducerConfig, Error> {
        let mut config = ProducerConfig::default();
        config.apply(&Properties::parse(text)).map(|()| config)
    }

    #[test]
    fn conflicting_settings_disable_idempotence_unless_explicitly_enabled() {
        assert!(applied("linger.ms=0").expect("fine").idempotence);
        assert!(!applied("acks=1").expect("fine").idempotence);
        assert!(
            !applied("max.in.flight.requests.per.connection=6")
                .expect("fine")
                .idempotence
        );
        assert!(applied("acks=1\nenable.idempotence=true").is_err());
        assert!(applied("retries=0\nenable.idempotence=true").is_err());
    }

    #[test]
    fn transactions_require_an_id_and_idempotence() {
        let config = applied("transactional.id=t\ntransaction.timeout.ms=7").expect("fine");
        assert_eq!(config.transactional_id.as_deref(), Some("t"));
        assert_eq!(config.transaction_timeout, Duration::from_millis(7));
        assert!(applied("transactional.id=").is_err());
        assert!(applied("transactional.id=t\nacks=1").is_err());
        assert!(applied("transactional.id=t\nenable.idempotence=false").is_err());
    }

    #[test]
    fn unknown_values_are_rejected() {
        assert!(applied("acks=2").is_err());
        assert!(applied("compression.type=brotli").is_err());
        assert_eq!(
            applied("compression.type=lz4").expect("lz4").compression,
            Compression::Lz4
        );
    }
}
