//! Requests to the REST API of a job's JobManager.

use super::decide::JobState;
use super::objects::JOB_ID;
use crate::api::conditions::whole_seconds;
use crate::api::stream::{Checkpoint, Progress};
use crate::http::{Endpoint, Error, escape};
use crate::workload::root_cause;
use axum::http::Method;
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

const LAG: &str = "pendingRecords";
const LATE: &str = "numLateRecordsDropped";
const READ: &str = "numRecordsRead";
const SKIPPED: &str = "numMalformedRecordsSkipped";
const WATERMARK: &str = "currentInputWatermark";
/// Keeps the request line within Flink's limit.
const METRICS_PER_REQUEST: usize = 10;

pub struct JobManager(pub Endpoint);

#[derive(Deserialize)]
struct Job {
    state: String,
    vertices: Vec<Vertex>,
}

#[derive(Deserialize)]
struct Vertex {
    id: String,
    status: String,
}

/// A metric, aggregated over the subtasks of a vertex.
#[derive(Deserialize)]
struct Metric {
    id: String,
    #[serde(default)]
    min: f64,
    #[serde(default)]
    sum: f64,
}

impl JobManager {
    pub async fn state(&self) -> Result<JobState, Error> {
        let job = match self.job().await {
            Err(Error::Status {
                status: 404 | 503, ..
            }) => return Ok(JobState::Starting(None)),
            job => job?,
        };
        let is_up = |vertex: &Vertex| matches!(vertex.status.as_str(), "RUNNING" | "FINISHED");
        Ok(match (job.state.as_str(), job.vertices.iter().all(is_up)) {
            ("FINISHED", _) => JobState::Finished,
            ("RUNNING", true) => JobState::Running {
                last_checkpoint: self.last_checkpoint().await?.map(|it| it.time.0),
            },
            ("FAILED" | "CANCELED", _) => JobState::Failed(
                self.last_failure()
                    .await?
                    .unwrap_or_else(|| "the job was canceled".to_owned()),
            ),
            _ => {
                (self.last_failure().await?).map_or(JobState::Starting(None), JobState::Restarting)
            }
        })
    }

    /// Asks a running job to stop with a savepoint. Repeating the request with the same
    /// `trigger_id`, which is 32 hexadecimal digits, has no effect. Returns the cause if the
    /// savepoint has failed.
    pub async fn stop(
        &self,
        state: &JobState,
        directory: &str,
        trigger_id: &str,
    ) -> Result<Option<String>, Error> {
        let result_path = format!("/jobs/{JOB_ID}/savepoints/{trigger_id}");
        let read_result = self.0.get::<Value>(&result_path);
        let status = match state {
            JobState::Running { .. } => read_result.await,
            // A JobManager with an unread result does not exit until it is killed at the end of
            // its grace period.
            JobState::Finished => return read_result.await.map(|_| None),
            _ => return Ok(None),
        };
        if !matches!(status, Err(Error::Status { status: 404, .. })) {
            return Ok(status?["operation"]["failure-cause"]["stack-trace"]
                .as_str()
                .map(root_cause));
        }
        let body = json!({
            "targetDirectory": directory,
            "formatType": "NATIVE",
            "triggerId": trigger_id,
        });
        let path = format!("/jobs/{JOB_ID}/stop");
        self.0
            .call::<Value>(Method::POST, &path, Some(&body))
            .await?;
        Ok(None)
    }

    pub async fn progress(&self, now: Timestamp) -> Result<Progress, Error> {
        let mut metrics = Vec::new();
        for vertex in self.job().await?.vertices {
            metrics.extend(self.metrics(&vertex).await?);
        }
        let named = |name: &'static str| {
            metrics
                .iter()
                .filter(move |it| operator_metric(it) == Some(name))
        };
        let sum = |name| named(name).map(|metric| metric.sum as i64).sum();
        // An operator without event time reports the smallest number, which is no timestamp.
        let watermarks =
            named(WATERMARK).filter_map(|it| Timestamp::from_millisecond(it.min as i64).ok());
        let restarts: Value = self
            .0
            .get(&format!("/jobs/{JOB_ID}/metrics?get=numRestarts"))
            .await?;
        Ok(Progress {
            observed_at: Some(whole_seconds(now)),
            last_checkpoint: self.last_checkpoint().await?,
            watermark: watermarks.min().map(whole_seconds),
            lag: sum(LAG),
            records_read: sum(READ),
            late_rows: sum(LATE),
            skipped_records: sum(SKIPPED),
            restarts: restarts[0]["value"]
                .as_str()
                .and_then(|it| it.parse().ok())
                .unwrap_or(0),
        })
    }

    async fn job(&self) -> Result<Job, Error> {
        self.0.get(&format!("/jobs/{JOB_ID}")).await
    }

    async fn metrics(&self, vertex: &Vertex) -> Result<Vec<Metric>, Error> {
        let path = format!(
            "/jobs/{JOB_ID}/vertices/{}/subtasks/metrics",
            escape(&vertex.id)
        );
        let mut names: Vec<Metric> = self.0.get(&path).await?;
        names.retain(|it| {
            matches!(
                operator_metric(it),
                Some(LAG | LATE | READ | SKIPPED | WATERMARK)
            )
        });
        let mut metrics = Vec::new();
        for chunk in names.chunks(METRICS_PER_REQUEST) {
            let ids = Vec::from_iter(chunk.iter().map(|it| escape(&it.id))).join(",");
            metrics.extend(
                self.0
                    .get::<Vec<Metric>>(&format!("{path}?agg=min,sum&get={ids}"))
                    .await?,
            );
        }
        Ok(metrics)
    }

    async fn last_checkpoint(&self) -> Result<Option<Checkpoint>, Error> {
        let all: Value = self.0.get(&format!("/jobs/{JOB_ID}/checkpoints")).await?;
        let latest = &all["latest"]["completed"];
        let time = latest["latest_ack_timestamp"].as_i64();
        let time = time.and_then(|ms| Timestamp::from_millisecond(ms).ok());
        Ok(time.map(|time| Checkpoint {
            id: latest["id"].as_i64().unwrap_or_default(),
            time: whole_seconds(time),
            size_bytes: latest["state_size"].as_i64().unwrap_or_default(),
        }))
    }

    async fn last_failure(&self) -> Result<Option<String>, Error> {
        let all: Value = self
            .0
            .get(&format!("/jobs/{JOB_ID}/exceptions?maxExceptions=1"))
            .await?;
        Ok(all["exceptionHistory"]["entries"][0]["stacktrace"]
            .as_str()
            .map(root_cause))
    }
}

/// Returns the name of a metric that belongs to an operator, and not to a whole task.
fn operator_metric(metric: &Metric) -> Option<&str> {
    Some(metric.id.rsplit_once('.')?.1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;
    use std::sync::mpsc;
    use tokio::net::TcpListener;

    const RUNNING: JobState = JobState::Running {
        last_checkpoint: None,
    };

    /// Stops a job on a fake JobManager that has this result of a savepoint, or none. Returns the
    /// methods of the requests that the JobManager received, and the reported failure.
    async fn stop(state: JobState, result: Option<Value>) -> (Vec<Method>, Option<String>) {
        let (requests, received) = mpsc::channel();
        let respond = move |method: Method| async move {
            requests.send(method.clone()).expect("the test is running");
            match (method, result) {
                (Method::GET, None) => (StatusCode::NOT_FOUND, String::new()),
                (_, result) => (StatusCode::OK, json!({ "operation": result }).to_string()),
            }
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("a bound address");
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
        let flink = JobManager(Endpoint::new(address));
        let failure = flink.stop(&state, "s3://state", "0").await;
        (received.try_iter().collect(), failure.expect("a response"))
    }

    #[tokio::test]
    async fn running_job_is_asked_to_stop_once() {
        assert_eq!(
            stop(RUNNING, None).await,
            (vec![Method::GET, Method::POST], None)
        );
        assert_eq!(
            stop(RUNNING, Some(Value::Null)).await,
            (vec![Method::GET], None)
        );
    }

    #[tokio::test]
    async fn failed_savepoint_is_reported() {
        let result = json!({ "failure-cause": { "stack-trace": "no bucket" } });
        assert_eq!(
            stop(RUNNING, Some(result)).await.1.as_deref(),
            Some("no bucket")
        );
    }

    #[tokio::test]
    async fn savepoint_result_is_read_after_the_job_has_finished() {
        let result = json!({ "location": "s3://state/savepoint" });
        assert_eq!(
            stop(JobState::Finished, Some(result)).await,
            (vec![Method::GET], None)
        );
    }
}
