//! Protection against requests that another web site makes through a user's browser.
//!
//! A page on another site can make a browser send requests to a server, with the user's cookie or
//! from inside the user's network. Browsers label such requests with `Sec-Fetch-Site` or `Origin`.
//! With DNS rebinding they appear to be same-origin, but their `Host` is the attacker's name.
//!
//! Every listener that changes anything needs both checks. `RestGuardExtension` in
//! `services/connect-jvm` applies the same rules to Apache Kafka Connect.

use axum::Router;
use axum::extract::Request;
use axum::http::HeaderMap;
use axum::http::header::{self, AsHeaderName};
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use std::net::IpAddr;

/// Domains that do not exist in the public DNS, such as those of Kubernetes Services.
const PRIVATE_DOMAINS: [&str; 3] = [".svc", ".cluster.local", ".internal"];

/// The values of `Host` that a listener accepts. Rebinding needs a name that the attacker controls,
/// so IP addresses and `localhost` are always accepted.
#[derive(Clone, Debug)]
pub struct AllowedHosts {
    /// Further host names without ports, or `*` for all.
    pub names: Vec<String>,
    /// Also accepts names without a dot and names in private domains, by which other containers and
    /// pods reach the listener.
    pub allows_private_names: bool,
    /// The setting that a rejection points to.
    pub setting: &'static str,
}

impl AllowedHosts {
    /// Prevents DNS rebinding. The error is a message for the client.
    pub fn check(&self, headers: &HeaderMap) -> Result<(), String> {
        let host = headers
            .get(header::HOST)
            .map_or("localhost", |value| value.to_str().unwrap_or_default());
        let name = match host.rsplit_once(':') {
            Some((name, port)) if !port.ends_with(']') => name,
            _ => host,
        };
        let is_named = |other: &str| other == "*" || other.eq_ignore_ascii_case(name);
        let is_allowed = is_named("localhost")
            || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || self.names.iter().any(|other| is_named(other))
            || (self.allows_private_names && is_private(name));
        let denial = || format!("Host: {name} is not in {}", self.setting);
        is_allowed.ok_or_else(denial)
    }

    /// Checks the host and the origin of requests to the routes that `router` has so far. `reject`
    /// turns a message into the API's response with status 403.
    pub fn protect<S: Clone + Send + Sync + 'static>(
        self,
        router: Router<S>,
        reject: fn(String) -> Response,
    ) -> Router<S> {
        router.layer(from_fn(move |request: Request, next: Next| {
            let headers = request.headers();
            let checked = self.check(headers).and_then(|()| check_origin(headers));
            async move {
                match checked {
                    Ok(()) => next.run(request).await,
                    Err(message) => reject(message),
                }
            }
        }))
    }
}

fn is_private(name: &str) -> bool {
    let relative = name.trim_end_matches('.');
    (!name.is_empty() && !name.contains('.'))
        || PRIVATE_DOMAINS
            .iter()
            .any(|domain| relative.ends_with(domain))
}

/// Prevents cross-site request forgery. A request without `Sec-Fetch-Site`, `Origin` or `Referer`
/// is accepted, because clients other than browsers do not send them.
pub fn check_origin(headers: &HeaderMap) -> Result<(), String> {
    let origin = headers.get(header::ORIGIN).or(headers.get(header::REFERER));
    let is_same_origin = match (first_item(headers, "sec-fetch-site"), origin) {
        (Some(site), _) => matches!(site, "same-origin" | "none"),
        // Browsers send `Sec-Fetch-Site` only over HTTPS and to localhost.
        (None, Some(origin)) => {
            let origin = origin.to_str().ok().and_then(|url| url.split_once("://"));
            let host = origin.and_then(|(_, rest)| rest.split('/').next());
            host.is_some_and(|host| host.eq_ignore_ascii_case(public_host(headers)))
        }
        (None, None) => true,
    };
    let denial = || "cross-site requests are not allowed".to_owned();
    is_same_origin.ok_or_else(denial)
}

/// Returns the first item of a header that may hold a list.
pub fn first_item(headers: &HeaderMap, name: impl AsHeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()?.split(',').next()
}

/// Returns the host and port that the client used, also behind a proxy.
pub fn public_host(headers: &HeaderMap) -> &str {
    let host = first_item(headers, "x-forwarded-host").or(first_item(headers, header::HOST));
    host.unwrap_or("localhost")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_names_are_accepted_only_if_listed() {
        for (host, expected) in [
            ("localhost:8083", [true, true]),
            ("10.0.0.1:8083", [true, true]),
            ("[::1]", [true, true]),
            ("Connect.example:443", [true, true]),
            ("connect:8083", [false, true]),
            ("connect.kafka.svc:8083", [false, true]),
            ("connect.kafka.svc.cluster.local.", [false, true]),
            ("connect.svc.attacker.example", [false, false]),
            ("127.0.0.1.attacker.example:8083", [false, false]),
        ] {
            let headers = HeaderMap::from_iter([(header::HOST, host.parse().expect("a header"))]);
            let accepted = [false, true].map(|allows_private_names| {
                let names = vec!["connect.example".to_owned()];
                let hosts = AllowedHosts {
                    names,
                    allows_private_names,
                    setting: "hosts",
                };
                hosts.check(&headers).is_ok()
            });
            assert_eq!(accepted, expected, "{host}");
        }
    }
}
