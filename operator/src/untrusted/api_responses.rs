//! Replaces the parts of the API server's responses that the operator cannot afford to parse.
//!
//! Kubernetes stores objects that are nested too deeply for `serde_json`, that have times beyond
//! the range of `jiff`, or that need hundreds of megabytes once they are parsed. A list is parsed
//! as a whole, so one such object would hide all objects of its kind.
//!
//! - An excessive `spec` or `status` of a custom resource becomes a string. The object is then
//!   reported as `Unreadable`, so the operator never acts on a part of a spec.
//! - Excessive `managedFields` become empty, as they are after a restore from a backup.
//! - A time that is out of range becomes the Unix epoch.

use super::json::{measure, string_end};
use axum::http::Uri;
use futures_util::stream;
use http_body_util::BodyExt as _;
use jiff::Timestamp;
use kube::client::Body;

/// Half of the limit of `serde_json`, and several times the depth of any valid spec.
const MAX_DEPTH: usize = 64;
const MAX_PARSED_BYTES: usize = 4 << 20;
const UNREADABLE: &str = r#""(too large, or nested too deeply)""#;
const EPOCH: &str = r#""1970-01-01T00:00:00Z""#;

/// Returns the body of the response to a request for `uri`, with the replacements.
pub fn sanitize_body(uri: &Uri, body: Body) -> axum::body::Body {
    let is_custom = uri.path().starts_with("/apis/millrace.dev/");
    let mut parameters = uri.query().unwrap_or_default().split('&');
    let is_watch = parameters.any(|parameter| parameter == "watch=true");
    // A watch has one document in each line, and any other response is one document.
    let documents = stream::try_unfold(Some((body, Vec::new())), move |state| async move {
        let Some((mut body, mut buffer)) = state else {
            return Ok::<_, kube::Error>(None);
        };
        while let Some(frame) = body.frame().await {
            let data = frame?.into_data().unwrap_or_default();
            if is_watch && let Some(end) = data.iter().rposition(|byte| *byte == b'\n') {
                let (lines, rest) = data.split_at(end + 1);
                buffer.extend_from_slice(lines);
                return Ok(Some((
                    sanitize(buffer, is_custom),
                    Some((body, rest.to_vec())),
                )));
            }
            buffer.extend_from_slice(&data);
        }
        Ok(Some((sanitize(buffer, is_custom), None)))
    });
    axum::body::Body::from_stream(documents)
}

fn sanitize(buffer: Vec<u8>, is_custom: bool) -> Vec<u8> {
    let json = buffer.as_slice();
    let mut output = Vec::new();
    let mut copied = 0;
    let mut position = 0;
    // The keys of the enclosing maps and lists, and the key of the next value.
    let mut parents: Vec<&[u8]> = Vec::new();
    let mut key: &[u8] = b"";

    while position < json.len() {
        let start = position;
        let mut replacement = None;
        position += 1;
        match json[start] {
            b'"' => {
                position = string_end(json, position);
                let text = json.get(start + 1..position - 1).unwrap_or_default();
                if json.get(position) == Some(&b':') {
                    key = text;
                } else if is_time_field(&parents, key) && !is_valid_time(text) {
                    replacement = Some(EPOCH);
                }
            }
            b'{' | b'[' => {
                if let Some(substitute) = substitute_for(key, json[start], is_custom) {
                    let extent = measure(&json[start..]);
                    position = start + extent.text_bytes;
                    // Kubernetes does not validate the managed fields of a template.
                    let is_unchecked = parents.contains(&&b"spec"[..]);
                    if is_unchecked
                        || extent.depth > MAX_DEPTH
                        || extent.parsed_bytes > MAX_PARSED_BYTES
                    {
                        replacement = Some(substitute);
                    } else if key == b"managedFields" {
                        // The entries have times. A bad time in a spec or a status affects only
                        // its own object.
                        position = start + 1;
                        parents.push(key);
                    }
                } else {
                    parents.push(key);
                }
                key = b"";
            }
            b'}' | b']' => {
                parents.pop();
                key = b"";
            }
            _ => {}
        }

        if let Some(replacement) = replacement {
            output.extend_from_slice(&json[copied..start]);
            output.extend_from_slice(replacement.as_bytes());
            copied = position;
        }
    }

    if copied == 0 {
        return buffer;
    }
    output.extend_from_slice(&json[copied..]);
    output
}

/// Returns the replacement for a map or a list, in case it is excessive.
fn substitute_for(key: &[u8], bracket: u8, is_custom: bool) -> Option<&'static str> {
    match (key, bracket) {
        (b"spec" | b"status", b'{') if is_custom => Some(UNREADABLE),
        (b"managedFields", b'[') => Some("[]"),
        _ => None,
    }
}

/// Recognizes the times of built-in kinds by their names, except in maps whose keys users choose.
fn is_time_field(parents: &[&[u8]], key: &[u8]) -> bool {
    let is_time = matches!(key, b"time" | b"startedAt" | b"finishedAt")
        || key.ends_with(b"Time")
        || key.ends_with(b"Timestamp");
    is_time
        && !matches!(
            parents.last().copied(),
            Some(
                b"annotations" | b"labels" | b"data" | b"binaryData" | b"selector" | b"matchLabels"
            )
        )
}

fn is_valid_time(text: &[u8]) -> bool {
    str::from_utf8(text).is_ok_and(|text| text.parse::<Timestamp>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::{Request, Response};

    fn sanitized(json: &str, is_custom: bool) -> String {
        String::from_utf8(sanitize(json.into(), is_custom)).expect("text")
    }

    #[test]
    fn values_that_users_choose_are_unchanged() {
        let json = r#"{"metadata":{"annotations":{"time":"\"{[\\"}},"data":{"endTime":"YQ=="},
            "spec":{"config":{"time":"9999-12-31T23:59:59Z"}}}"#;
        for end in 0..=json.len() {
            assert_eq!(sanitized(&json[..end], true), json[..end]);
        }
    }

    #[test]
    fn unparsable_parts_are_replaced() {
        let nested = r#"{"spec":{"a":{"\u0024serde_json::private::RawValue":"["}},"b":1}"#;
        assert_eq!(
            sanitized(nested, true),
            format!(r#"{{"spec":{UNREADABLE},"b":1}}"#)
        );
        let template = r#"{"spec":{"metadata":{"managedFields":[{"fieldsV1":1e999}]}}}"#;
        assert_eq!(
            sanitized(template, false),
            r#"{"spec":{"metadata":{"managedFields":[]}}}"#
        );
    }

    #[tokio::test]
    async fn documents_can_be_split_anywhere() -> anyhow::Result<()> {
        let lines = |time| format!("{{\"time\":{time}}}\n").repeat(3);
        for (size, uri) in (1..80).zip(["/?&watch=true", "/", "/?watch=true"].iter().cycle()) {
            let server = tower::service_fn(move |_| async move {
                let text = lines(r#""10000-01-01T00:00:00Z""#);
                let chunks = text
                    .as_bytes()
                    .chunks(size)
                    .map(|chunk| anyhow::Ok(chunk.to_vec()));
                let chunks = stream::iter(Vec::from_iter(chunks));
                anyhow::Ok(Response::new(axum::body::Body::from_stream(chunks)))
            });
            let response = kube::Client::new(server, "kafka")
                .send(Request::new(Body::empty()))
                .await?;
            let body = sanitize_body(&uri.parse()?, response.into_body());
            assert_eq!(body.collect().await?.to_bytes(), lines(EPOCH));
        }
        Ok(())
    }
}
