//! Reads a range of one partition as an ordinary consumer does, so that a comparison shares no
//! code with the copier.

use crate::Error;
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::{
    Consumer, ConsumerConfig, ConsumerRecord, Isolation, OffsetReset, StartPosition,
};
use millrace_client::{Client, Error as ClientError, TopicPartition};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

/// A fetch at the end of a partition delays the other requests on its connection for this long.
const FETCH_WAIT: Duration = Duration::from_millis(10);

/// One partition on either the source or the target.
#[derive(Clone, Copy)]
pub struct Log<'a> {
    pub client: &'a Client,
    pub partition: &'a TopicPartition,
    /// Attributes an error to the log's cluster.
    pub to_error: fn(ClientError) -> Error,
}

impl<'a> Log<'a> {
    pub async fn start(self) -> Result<i64, Error> {
        self.offset(OffsetSpec::Earliest, Isolation::ReadUncommitted)
            .await
    }

    pub async fn end(self, isolation: Isolation) -> Result<i64, Error> {
        self.offset(OffsetSpec::Latest, isolation).await
    }

    async fn offset(self, spec: OffsetSpec, isolation: Isolation) -> Result<i64, Error> {
        let query = [(self.partition.clone(), spec)];
        let results = self.client.list_offsets(&query, isolation).await;
        let found = results.and_then(|results| results[self.partition].clone());
        Ok(found.map_err(self.to_error)?.offset)
    }

    pub fn read(self, range: Range<i64>, isolation: Isolation) -> RangeReader<'a> {
        let config = ConsumerConfig {
            isolation,
            reset: OffsetReset::None,
            fetch_max_wait: FETCH_WAIT,
            max_poll_records: usize::MAX,
            allow_auto_create: false,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(self.client.clone(), config);
        consumer.assign([(self.partition.clone(), StartPosition::Earliest)]);
        consumer.seek(self.partition, range.start);
        RangeReader {
            log: self,
            consumer,
            unread: range,
            records: VecDeque::new(),
        }
    }
}

/// The records in a range of offsets, in order.
pub struct RangeReader<'a> {
    log: Log<'a>,
    consumer: Consumer,
    unread: Range<i64>,
    records: VecDeque<ConsumerRecord>,
}

impl RangeReader<'_> {
    /// Returns the offset of the next record, or `None` at the end of the range.
    pub async fn next_offset(&mut self) -> Result<Option<i64>, Error> {
        while self.records.is_empty() && !self.unread.is_empty() {
            self.fetch().await.map_err(self.log.to_error)?;
        }
        Ok(self.records.front().map(|record| record.offset))
    }

    /// Takes the next record if it has this offset.
    pub fn take_at(&mut self, offset: i64) -> Option<ConsumerRecord> {
        if self.records.front()?.offset != offset {
            return None;
        }
        self.records.pop_front()
    }

    async fn fetch(&mut self) -> Result<(), ClientError> {
        let timeout = self.log.client.config().api_timeout;
        let mut records = self.consumer.poll_progress(timeout).await?;
        let position = self.consumer.consumed_offsets()[self.log.partition];
        if position == self.unread.start {
            return Err(ClientError::TimedOut {
                operation: format!("reading offset {position}"),
                after: timeout,
            });
        }

        records.retain(|record| record.offset < self.unread.end);
        self.records = records.into();
        self.unread.start = position;
        Ok(())
    }
}
