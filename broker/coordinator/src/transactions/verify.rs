//! The partition leader's request to the coordinator before a producer's first transactional write.
//! See [`millrace_partition::verification`].

use super::rpc::Request;
use super::{TRANSACTION_STATE_TOPIC, TransactionCoordinators};
use crate::peers::leader_of;
use millrace_group::placement::partition_of;
use millrace_limits::Holder;
use millrace_metadata::Topic;
use millrace_replica::PartitionHandle;
use millrace_transaction::{Name, Partitions, ProducerEpoch, Protocol, Rejection, TopicIds};
use millrace_wire::ErrorCode;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a write waits for a coordinator that is moving or loading, and how often it retries.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(1);
const MIN_RETRY_BACKOFF: Duration = Duration::from_millis(10);
const MAX_RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The transaction that a Produce or TxnOffsetCommit request claims to belong to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionalWrite {
    pub transactional_id: Name,
    pub producer: ProducerEpoch,
    pub protocol: Protocol,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct VerifyRequest {
    write: TransactionalWrite,
    partitions: Partitions,
    topic_ids: TopicIds,
    /// The producer's principal, and whether it is an administrator. Absent if it has no name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<(Name, bool)>,
}

impl VerifyRequest {
    fn new(holder: &Holder, write: TransactionalWrite) -> VerifyRequest {
        let name = holder.name();
        let owner = (!name.is_empty()).then(|| (name.clone(), holder.is_administrator()));
        VerifyRequest {
            write,
            partitions: Partitions::new(),
            topic_ids: TopicIds::new(),
            owner,
        }
    }

    fn add(&mut self, topic: &Topic, index: i32) {
        let name = Name::from(&*topic.name);
        // An internal topic is never kept, and AddOffsetsToTxn adds it without an ID.
        if !topic.is_internal() {
            self.topic_ids
                .entry(name.clone())
                .or_default()
                .insert(topic.id);
        }
        self.partitions.entry(name).or_default().insert(index);
    }

    fn holder(&self) -> Holder {
        match self.owner.clone() {
            Some((name, false)) => Holder::tenant(name),
            Some((name, true)) => Holder::administrator(name),
            None => Holder::administrator(Name::default()),
        }
    }
}

/// The coordinator's log position and the partitions that are not in the transaction, or an error
/// code.
type VerifyResponse = Result<(i64, Partitions), i16>;

impl TransactionCoordinators {
    /// Verifies (V1) or adds (V2) those of the local leaders that the producer has not written to
    /// in this transaction. Returns one result for each. `COORDINATOR_NOT_AVAILABLE` stands for
    /// every error after which the write may be retried.
    pub async fn verify(
        self: &Arc<Self>,
        holder: &Holder,
        write: &TransactionalWrite,
        leaders: &[(&Topic, i32, &PartitionHandle)],
    ) -> Vec<Result<(), ErrorCode>> {
        let ProducerEpoch { id, epoch } = write.producer;
        let retriable = Err(ErrorCode::CoordinatorNotAvailable);
        let mut results = vec![retriable; leaders.len()];
        let deadline = Instant::now() + VERIFY_TIMEOUT;
        let mut backoff = MIN_RETRY_BACKOFF;

        loop {
            let mut pending = Vec::new();
            let mut request = VerifyRequest::new(holder, write.clone());
            for ((topic, index, handle), result) in leaders.iter().zip(&mut results) {
                let verifications = handle.view().verifications();
                if verifications.is_verified(id, epoch) {
                    *result = Ok(());
                } else if *result == retriable && !self.awaits_check(handle, id) {
                    pending.push((&*topic.name, index, verifications.begin(id, epoch), result));
                    request.add(topic, *index);
                }
            }

            if !pending.is_empty() {
                let response = self.send_verify(request).await;
                for (topic, index, verification, result) in pending {
                    *result = match &response {
                        Err(code) => Err(*code),
                        Ok((_, missing))
                            if missing
                                .get(topic)
                                .is_some_and(|indexes| indexes.contains(index)) =>
                        {
                            Err(ErrorCode::TransactionAbortable)
                        }
                        Ok((position, _)) if verification.confirm(*position) => Ok(()),
                        Ok(_) => retriable,
                    };
                }
            }

            if !results.contains(&retriable) || Instant::now() >= deadline {
                return results;
            }
            tokio::time::sleep(backoff).await;
            backoff = MAX_RETRY_BACKOFF.min(2 * backoff);
        }
    }

    async fn send_verify(
        self: &Arc<Self>,
        request: VerifyRequest,
    ) -> Result<(i64, Partitions), ErrorCode> {
        let unavailable = ErrorCode::CoordinatorNotAvailable;
        let hosted = self.replicas.hosted();
        let topic = hosted.topic(TRANSACTION_STATE_TOPIC).ok_or(unavailable)?;
        let partition = partition_of(&request.write.transactional_id, topic.partitions.len());
        let (broker, _) = leader_of(&self.replicas, topic, partition).ok_or(unavailable)?;
        let response = if broker == self.replicas.cluster().me() {
            self.handle_verify(&request).await
        } else {
            let pool = self.budgets.verifications.to(broker);
            let holder = request.holder();
            let _reservation = tokio::time::timeout(VERIFY_TIMEOUT, pool.reserve(&holder, 1))
                .await
                .map_err(|_| unavailable)?;
            self.call(broker, Request::Verify(request))
                .await
                .ok_or(unavailable)?
        };
        response.map_err(|code| match ErrorCode::from(code) {
            ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
            code if code.is_retriable() => unavailable,
            code => code,
        })
    }

    pub(super) async fn handle_verify(self: &Arc<Self>, request: &VerifyRequest) -> VerifyResponse {
        let VerifyRequest {
            write,
            partitions,
            topic_ids,
            ..
        } = request;
        let id = &*write.transactional_id;
        let producer = write.producer;
        let result = match write.protocol {
            Protocol::V1 => {
                self.request(id, |transactions, step| {
                    let missing = transactions.verify(id, producer, partitions)?;
                    step.topic_ids.clone_from(topic_ids);
                    transactions.add_topic_ids(step, id);
                    Ok((transactions.log_end(), missing))
                })
                .await
            }
            Protocol::V2 => self
                .add_partitions(&request.holder(), id, producer, partitions, topic_ids)
                .await
                .map(|position| (position, Partitions::new())),
        };
        result.map_err(|rejection: Rejection| rejection.code().code())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn request_carries_its_holder_and_omits_an_empty_owner() {
        for holder in [
            Holder::tenant("a"),
            Holder::administrator("a"),
            Holder::administrator(""),
        ] {
            let write = TransactionalWrite {
                transactional_id: "id".into(),
                producer: ProducerEpoch { id: 1, epoch: 0 },
                protocol: Protocol::V2,
            };
            let request = VerifyRequest::new(&holder, write);
            let json = serde_json::to_string(&request).unwrap();
            assert_eq!(json.contains("owner"), !holder.name().is_empty());
            let received = serde_json::from_str::<VerifyRequest>(&json)
                .unwrap()
                .holder();
            assert_eq!(received.name(), holder.name());
            assert_eq!(received.is_administrator(), holder.is_administrator());
        }
    }
}
