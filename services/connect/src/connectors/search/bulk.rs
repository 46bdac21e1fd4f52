//! Sends bulk requests, and handles the result of each action.

use super::SearchSink;
use super::action::Action;
use super::conflict::{self, ConflictResolver};
use crate::error::{Error, Result, describe};
use crate::sink::Batch;
use bytes::Bytes;
use reqwest::{RequestBuilder, Response, StatusCode, header};
use serde::Deserialize;
use std::collections::{BTreeMap, HashSet};

/// Limits the requests for an action whose document other tasks keep changing.
const MAX_ATTEMPTS: usize = 8;

#[derive(Deserialize)]
struct BulkResponse {
    /// The results in request order. Each map has one entry, whose key is the action's name.
    items: Vec<BTreeMap<String, ActionResult>>,
}

#[derive(Deserialize)]
struct ActionResult {
    status: u16,
    error: Option<serde_json::Value>,
}

impl SearchSink {
    pub(super) async fn execute(&self, mut request: RequestBuilder) -> Result<Response> {
        if let Some(user) = self.config.optional("connection.username") {
            request = request.basic_auth(user, self.config.optional("connection.password"));
        }
        request.send().await.map_err(unreachable)
    }

    /// Sends the actions in `first_body`, and then resends those whose version conflict requires
    /// it.
    pub(super) async fn apply(
        &self,
        batch: &Batch<'_>,
        first_body: Bytes,
        mut actions: Vec<Action<'_>>,
    ) -> Result<()> {
        let keeps_later_document = self.config.text("behavior.on.version.conflict") == "ignore";
        let mut body = first_body.clone();
        for _ in 0..MAX_ATTEMPTS {
            if actions.is_empty() {
                return Ok(());
            }
            let results = self.send(body, actions.len()).await?;

            let mut resolver = ConflictResolver::new(batch, keeps_later_document);
            let mut next_body = Vec::new();
            let mut resent = HashSet::new();
            for (mut action, result) in std::mem::take(&mut actions).into_iter().zip(results) {
                // A resent action must not replace what a later action of this request has written.
                let mut must_resend = result.error.is_none()
                    && !resent.is_empty()
                    && resent.contains(&(action.index.clone(), action.id.clone()));
                if let Some((own, current)) = check_result(batch, &action, result)? {
                    must_resend = resolver.resolve(&mut action, own, current).await?;
                }
                if must_resend {
                    resent.insert((action.index.clone(), action.id.clone()));
                    action.write_header(&mut next_body);
                    next_body.extend_from_slice(&first_body[action.document.clone()]);
                    actions.push(action);
                }
            }
            body = next_body.into();
        }

        actions.first().map_or(Ok(()), |action| {
            Err(Error::retriable(format!(
                "document {} keeps changing",
                action.id
            )))
        })
    }

    /// Sends a bulk request, and returns the result of each of its `count` actions.
    async fn send(&self, body: Bytes, count: usize) -> Result<Vec<ActionResult>> {
        let (client, url) = self.connection.as_ref().expect("the sink is open");
        let request = client
            .post(url.clone())
            .header(header::CONTENT_TYPE, "application/x-ndjson")
            .body(body);
        let response = self.execute(request).await?;
        let status = response.status();
        let body = response.bytes().await.map_err(unreachable)?;
        if !status.is_success() {
            return Err(failure(
                status.as_u16(),
                &String::from_utf8_lossy(&body[..body.len().min(1000)]),
            ));
        }
        let response = serde_json::from_slice::<BulkResponse>(&body).ok();
        let items = response.into_iter().flat_map(|response| response.items);
        Some(Vec::from_iter(items.flat_map(BTreeMap::into_values)))
            .filter(|results| results.len() == count)
            .ok_or_else(|| Error::fatal("the server's response is not that of the bulk API"))
    }
}

/// Handles an action's error. For a conflict, returns the action's version and the document's.
fn check_result(
    batch: &Batch<'_>,
    action: &Action<'_>,
    result: ActionResult,
) -> Result<Option<(u64, u64)>> {
    // Deleting a missing document is no error.
    let Some(error) = result.error else {
        return Ok(None);
    };
    match (StatusCode::from_u16(result.status), error["type"].as_str()) {
        (Ok(StatusCode::CONFLICT), _) if action.version.is_some() => {
            let current = conflict::current_version(&error).ok_or_else(|| {
                Error::fatal(format!(
                    "the conflict does not name the document's version: {error}"
                ))
            })?;
            Ok(action.version.zip(Some(current)))
        }
        (Ok(StatusCode::NOT_FOUND), Some("index_not_found_exception"))
            if action.name == "delete" =>
        {
            Ok(None)
        }
        (Ok(StatusCode::BAD_REQUEST), Some(kind))
            if kind.contains("pars")
                || kind.contains("mapper")
                || kind.contains("mapping")
                || kind == "illegal_argument_exception" =>
        {
            batch
                .reject(action.origin, &error.to_string())
                .map(|()| None)
        }
        _ => Err(failure(result.status, &error.to_string())),
    }
}

pub(super) fn unreachable(error: reqwest::Error) -> Error {
    Error::retriable(describe(&error))
}

pub(super) fn failure(status: u16, details: &str) -> Error {
    let message = format!("the server responded with status {status}: {details}");
    match StatusCode::from_u16(status) {
        Ok(StatusCode::REQUEST_TIMEOUT | StatusCode::CONFLICT | StatusCode::TOO_MANY_REQUESTS) => {
            Error::Retriable(message)
        }
        Ok(status) if status >= StatusCode::INTERNAL_SERVER_ERROR => Error::Retriable(message),
        _ => Error::Fatal(message),
    }
}
