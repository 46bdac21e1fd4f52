//! The routes for reading, searching and tailing a topic.
//!
//! Each request drives one [`Scan`]. A read collects the records into one JSON response. A search
//! or a tail streams them as server-sent events, mixed with progress events. The id of a progress
//! event is the scan's cursor, so a client that reconnects to a tail resumes from there.

use crate::auth::Caller;
use crate::error::Result;
use crate::http::{Input, Operation, Output, PathParams, Query, Routes};
use crate::records::{Progress, RecordView, Scan, ScanKind, ScanQuery};
use axum::Json;
use axum::http::HeaderMap;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use schemars::JsonSchema;
use serde::Serialize;
use std::time::{Duration, Instant};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// Keeps proxies from closing a tail that has no new records.
const IDLE_PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub fn add_routes(routes: &mut Routes) {
    routes.get("/records", read, "Read records from an offset or a time");
    let summary = "Produce a record from the form in which a read returns it";
    routes.post("/records", super::produce::produce, summary);
    let summary = "Write records again, to a topic or to the source of each dead letter";
    routes.post("/replay", super::replay::replay, summary);
    let summary = "Generate an example from the topic's latest schema";
    routes.get("/example", super::example::example, summary);
    let events = "The events are `record`, `progress`, `done` and `error`";
    routes.get("/search", search, &format!("Search records. {events}"));
    routes.get("/tail", tail, "Follow new records. `Last-Event-ID` resumes");
}

#[derive(Serialize, JsonSchema)]
struct RecordPage {
    records: Vec<RecordView>,
    #[serde(flatten)]
    progress: Progress,
}

/// A response of server-sent events.
struct EventStream(BoxStream<'static, Result<Event, axum::Error>>);

impl IntoResponse for EventStream {
    fn into_response(self) -> Response {
        // nginx would otherwise hold events back.
        ([("x-accel-buffering", "no")], Sse::new(self.0)).into_response()
    }
}

impl Output for EventStream {
    fn describe(operation: &mut Operation) {
        operation.response::<String>("200", &["text/event-stream"]);
    }
}

impl Input for HeaderMap {}

async fn read(
    caller: Caller,
    path: PathParams,
    Query(query): Query<ScanQuery>,
) -> Result<Json<RecordPage>> {
    let mut scan = Scan::open(caller, path.text("topic"), &query, ScanKind::Read).await?;
    let mut records = Vec::new();
    while !scan.is_done() {
        records.extend(scan.step().await?);
    }
    let progress = scan.progress();
    Ok(Json(RecordPage { records, progress }))
}

async fn search(
    caller: Caller,
    path: PathParams,
    Query(query): Query<ScanQuery>,
) -> Result<EventStream> {
    open_stream(caller, path.text("topic"), &query, ScanKind::Search).await
}

async fn tail(
    caller: Caller,
    path: PathParams,
    headers: HeaderMap,
    Query(mut query): Query<ScanQuery>,
) -> Result<EventStream> {
    query.check_for_tail()?;
    let last_id = headers.get("last-event-id").and_then(|id| id.to_str().ok());
    query.cursor = last_id.map(str::to_owned).or(query.cursor);
    open_stream(caller, path.text("topic"), &query, ScanKind::Tail).await
}

/// Starts a scan and streams its results. The scan advances only while the client reads, and is
/// dropped when the client disconnects.
async fn open_stream(
    caller: Caller,
    topic: &str,
    query: &ScanQuery,
    kind: ScanKind,
) -> Result<EventStream> {
    let stop = caller.gateway.stop.clone();
    let scan = Scan::open(caller, topic, query, kind).await?;
    let first = progress_event(&scan);

    let steps = stream::unfold(
        Some((scan.pause(), Instant::now())),
        move |state| async move {
            let (paused, mut reported_at) = state?;
            let mut scan = paused.await?;
            let records = match scan.step().await {
                Ok(records) => records,
                Err(error) => return Some(((vec![event("error", &error.body())], None), None)),
            };
            let mut events = Vec::from_iter(records.iter().map(|record| event("record", record)));
            let interval = match kind {
                // A client that resumes from the last id then gets few records twice.
                ScanKind::Tail if !records.is_empty() => Duration::ZERO,
                ScanKind::Tail => IDLE_PROGRESS_INTERVAL,
                _ => PROGRESS_INTERVAL,
            };
            if scan.is_done() || reported_at.elapsed() >= interval {
                events.push(progress_event(&scan));
                reported_at = Instant::now();
            }
            Some((
                (events, scan.take_memory()),
                (!scan.is_done()).then(|| (scan.pause(), reported_at)),
            ))
        },
    );

    // The reservation of a step lives as long as the stream of its events.
    let events = steps.flat_map(|(events, memory)| {
        stream::iter(events).inspect(move |_| {
            let _held = &memory;
        })
    });
    let events = stream::iter([first]).chain(events);
    Ok(EventStream(
        events.take_until(stop.cancelled_owned()).boxed(),
    ))
}

fn event(name: &str, data: &impl Serialize) -> Result<Event, axum::Error> {
    Event::default().event(name).json_data(data)
}

fn progress_event(scan: &Scan) -> Result<Event, axum::Error> {
    let name = if scan.is_done() { "done" } else { "progress" };
    let progress = scan.progress();
    Ok(event(name, &progress)?.id(&progress.cursor))
}
