//! Exchanges reports between brokers: one request to each connected broker for each collection.
//! Reports can list a hundred thousand partitions, so they are encoded and merged on blocking
//! threads.

use super::{BrokerReport, ClusterReport, ImpactReporter};
use bytes::Bytes;
use futures_util::future::join_all;
use millrace_metadata::BrokerId;
use millrace_rpc::{Body, Request, json, kinds};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

/// Bounds the load that the callers of one broker's admin port can put on all brokers.
const MIN_COLLECTION_INTERVAL: Duration = Duration::from_millis(100);

/// How long a broker may take to send its report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a collection is kept for the requests that waited for it. It has an entry for every
/// partition of the cluster, so it should not stay in memory.
const COLLECTION_RETENTION: Duration = Duration::from_secs(10);

/// Asks a broker for its report. The body is empty.
pub(crate) struct ReportRequest;

/// A [`BrokerReport`] as JSON, which the caller decodes on a blocking thread.
pub(crate) struct EncodedReport(Bytes);

impl Request for ReportRequest {
    const KIND: u16 = kinds::RESTART_IMPACT;
    type Response = EncodedReport;
}

impl Body for ReportRequest {
    fn encode(&self) -> Bytes {
        Bytes::new()
    }

    fn decode(_from: BrokerId, _body: Bytes) -> Option<ReportRequest> {
        Some(ReportRequest)
    }
}

impl Body for EncodedReport {
    fn encode(&self) -> Bytes {
        self.0.clone()
    }

    fn decode(_from: BrokerId, body: Bytes) -> Option<EncodedReport> {
        Some(EncodedReport(body))
    }
}

impl ImpactReporter {
    /// Returns reports on all groups, which were requested after `since`. Requests that wait at the
    /// same time thus share one collection, and a flood of them cannot starve another caller.
    pub async fn reports_since(&self, since: Instant) -> Arc<ClusterReport> {
        let latest = self.latest.lock().clone();
        match latest {
            Some((began, reports)) if began > since => return reports,
            Some((began, _)) => tokio::time::sleep_until(began + MIN_COLLECTION_INTERVAL).await,
            None => {}
        }
        let began = Instant::now();
        let reports = Arc::new(self.collect_reports().await);
        *self.latest.lock() = Some((began, reports.clone()));
        let latest = Arc::downgrade(&self.latest);
        tokio::spawn(async move {
            tokio::time::sleep(COLLECTION_RETENTION).await;
            if let Some(latest) = latest.upgrade() {
                latest.lock().take_if(|(stored, _)| *stored == began);
            }
        });
        reports
    }

    async fn collect_reports(&self) -> ClusterReport {
        let me = self.context.me;
        let peers = &self.context.peers;
        let others = self.liveness.connected_ids();
        let fetch_report = async |broker: BrokerId| {
            let response = peers.call(broker, &ReportRequest, REPORT_TIMEOUT);
            Some((broker, response.await.ok()?))
        };
        let (own, others) = tokio::join!(
            self.report(),
            join_all(others.into_iter().map(fetch_report))
        );
        let merge = move || {
            let reports = others
                .into_iter()
                .flatten()
                .filter_map(|(broker, encoded)| {
                    let mut report = json::decode::<BrokerReport>(broker, &encoded.0)?;
                    report.expand();
                    Some((broker, report))
                });
            ClusterReport::new(reports.chain([(me, own)]).collect())
        };
        // This fails only when the runtime shuts down. Without reports, nothing counts as safe.
        spawn_blocking(merge).await.unwrap_or_default()
    }

    /// Returns this broker's response to a [`ReportRequest`].
    pub(crate) async fn encoded_report(&self) -> Option<EncodedReport> {
        let mut report = self.report().await;
        let encoding = spawn_blocking(move || {
            report.combine();
            EncodedReport(json::encode(&report))
        });
        encoding.await.ok()
    }
}
