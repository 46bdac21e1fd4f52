//! The ISR check's queries to the raft workers. Each worker has at most one query pending, and its
//! response is used however late it arrives. An overloaded worker therefore delays only the ISRs of
//! its own partitions, and a hung worker accumulates no queries.

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use millrace_common::ports::RaftGroupId;
use millrace_raft::RaftStatus;
use millrace_replica::Engine;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The statuses of the groups that one worker leads.
pub(super) struct WorkerResponse<T> {
    pub worker: usize,
    /// The value that was passed to [`StatusQueries::start`] with this query.
    pub round: T,
    pub statuses: Vec<(RaftGroupId, RaftStatus)>,
}

pub(super) struct StatusQueries<T> {
    pending_workers: BTreeSet<usize>,
    responses: FuturesUnordered<BoxFuture<'static, WorkerResponse<T>>>,
}

impl<T: Clone + Send + 'static> StatusQueries<T> {
    pub fn new() -> Self {
        StatusQueries {
            pending_workers: BTreeSet::new(),
            responses: FuturesUnordered::new(),
        }
    }

    /// Queries the workers that have no query pending. See [`Engine::query_awake_leaders`].
    pub fn start(&mut self, engine: &Engine, quiesced: &Arc<[RaftGroupId]>, round: &T) {
        for (worker, response) in engine.query_awake_leaders(quiesced, &self.pending_workers) {
            self.pending_workers.insert(worker);
            let round = round.clone();
            self.responses.push(Box::pin(async move {
                // A worker that has stopped leads nothing.
                let statuses = response.await.unwrap_or_default();
                WorkerResponse {
                    worker,
                    round,
                    statuses,
                }
            }));
        }
    }

    /// Returns the next response, or `None` if no query is pending. Cancelling it loses nothing.
    pub async fn next_response(&mut self) -> Option<WorkerResponse<T>> {
        let response = self.responses.next().await?;
        self.pending_workers.remove(&response.worker);
        Some(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_partition::TopicConfig;
    use millrace_replica::test_util::{
        TIMEOUT, hang_worker, is_leader, options, runtime, wait_until,
    };

    /// Waits for all pending responses, and returns the round of each status in them.
    fn reported_rounds(queries: &mut StatusQueries<u32>) -> Vec<u32> {
        let mut rounds = Vec::new();
        let receive = async {
            while let Some(response) = queries.next_response().await {
                rounds.extend(response.statuses.iter().map(|_| response.round));
            }
        };
        runtime()
            .block_on(async { tokio::time::timeout(TIMEOUT, receive).await })
            .expect("every worker responds");
        rounds
    }

    #[test]
    fn overloaded_worker_gets_one_query_and_its_late_response_is_used() {
        let dir = tempfile::tempdir().expect("dir");
        let config = TopicConfig::default();
        let engine = Engine::open(&options(&[dir.path()]), &|_| config.clone()).expect("open");
        let handles = engine.create(&[(RaftGroupId(1), config)]).expect("create");
        wait_until("a leader", || is_leader(&handles[0]));
        let groups: Arc<[RaftGroupId]> = Arc::new([RaftGroupId(1)]);
        let mut queries = StatusQueries::<u32>::new();
        let hang = hang_worker(&handles[0]);
        for round in 1..=3 {
            queries.start(&engine, &groups, &round);
        }
        drop(hang);
        assert_eq!(reported_rounds(&mut queries), [1]);
        queries.start(&engine, &groups, &4);
        assert_eq!(reported_rounds(&mut queries), [4]);
    }
}
