//! Tracks whether the response with an instance's last records has been sent.
//!
//! The response asks for permission before it sends its last byte. If its connection closes first,
//! or the instance has stopped waiting, the client cannot have a complete response. The instance
//! then returns to the first of those records, so that it neither skips nor commits them.

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use millrace_client::TopicPartition;
use millrace_client::consumer::ConsumerRecord;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::oneshot;

/// The instance's side of a response that is being sent.
pub struct PendingDelivery {
    /// The offset of the response's first record in each partition.
    pub first_offsets: BTreeMap<TopicPartition, i64>,
    completion: oneshot::Receiver<()>,
}

/// The response's side. Dropping it before the last byte fails the delivery.
pub struct DeliveryReceipt(oneshot::Sender<()>);

impl PendingDelivery {
    pub fn new(records: &[ConsumerRecord]) -> (PendingDelivery, DeliveryReceipt) {
        let mut first_offsets = BTreeMap::new();
        for run in records.chunk_by(|a, b| (&a.topic, a.partition) == (&b.topic, b.partition)) {
            let partition = TopicPartition::new(run[0].topic.clone(), run[0].partition);
            first_offsets.entry(partition).or_insert(run[0].offset);
        }
        let (sender, completion) = oneshot::channel();
        let delivery = PendingDelivery {
            first_offsets,
            completion,
        };
        (delivery, DeliveryReceipt(sender))
    }

    pub fn is_complete(&self) -> bool {
        !self.completion.is_empty()
    }

    /// Returns whether the response completes within `timeout`. If not, it never will.
    pub async fn wait(&mut self, timeout: Duration) -> bool {
        if let Ok(result) = tokio::time::timeout(timeout, &mut self.completion).await {
            return result.is_ok();
        }
        self.completion.close();
        self.completion.try_recv().is_ok()
    }
}

impl DeliveryReceipt {
    /// Splits a body into two chunks. The HTTP server takes the second one only after it has written
    /// nearly all of the first to the socket.
    pub fn track(self, mut body: Bytes) -> impl Stream<Item = Result<Bytes, &'static str>> {
        let last_byte = body.split_off(body.len().saturating_sub(1));
        stream::iter([Ok(body)]).chain(stream::once(async move {
            match self.0.send(()) {
                Ok(()) => Ok(last_byte),
                Err(()) => Err("the instance has taken the records back"),
            }
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn response_is_complete_if_and_only_if_it_counts_as_delivered() {
        for chunks_before_timeout in 0..=2 {
            let (mut delivery, receipt) = PendingDelivery::new(&[]);
            let mut body = Box::pin(receipt.track("[]".into()));
            let mut chunks: Vec<_> = body.by_ref().take(chunks_before_timeout).collect().await;
            let is_delivered = delivery.wait(Duration::ZERO).await;
            chunks.extend(body.collect::<Vec<_>>().await);
            assert_eq!(is_delivered, chunks_before_timeout == 2);
            assert_eq!(is_delivered, chunks.iter().all(Result::is_ok));
        }
    }
}
