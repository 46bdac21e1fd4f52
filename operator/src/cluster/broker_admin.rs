//! Requests to the brokers' admin port.

use crate::api::cluster::RollBlocker;
use crate::http::Endpoint;
pub use crate::http::Error;
use crate::objects::names::ADMIN_PORT;
use serde::Deserialize;
use std::net::{IpAddr, SocketAddr};

/// A broker's assessment of restarting a set of brokers at the same time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestartImpact {
    /// The brokers that can restart together. Each is included if it is safe in combination with
    /// the ones included before it.
    #[serde(rename = "together")]
    pub restartable: Vec<i32>,
    /// Why the other brokers must wait.
    #[serde(default)]
    pub blocked_by: Vec<RollBlocker>,
    /// Partitions that are unavailable whenever their broker is down, so waiting would not help.
    #[serde(default)]
    pub unavailable: Vec<RollBlocker>,
    /// The brokers that are currently down.
    #[serde(default)]
    pub down: Vec<i32>,
    #[serde(default)]
    pub metadata_leader: Option<i32>,
}

/// Asks the broker at `address` which of `brokers` can restart now. `brokers` is in priority order.
pub async fn restart_impact(address: IpAddr, brokers: &[i32]) -> Result<RestartImpact, Error> {
    let ids: Vec<String> = brokers.iter().map(ToString::to_string).collect();
    let path = format!("/restart-impact?brokers={}", ids.join(","));
    Endpoint::new(SocketAddr::new(address, ADMIN_PORT))
        .get(&path)
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_impact_includes_blockers() {
        let body = r#"{"safe": false, "together": [2], "blockedBy": [{"broker": 1, "topic": "orders", "partition": 3, "reason": "1 of 3 replicas would be left"}],
            "blockedByCount": 1, "unavailable": [], "unavailableCount": 0, "down": [], "metadataLeader": null}"#;
        let impact: RestartImpact = serde_json::from_str(body).expect("an impact");
        assert_eq!(impact.restartable, [2]);
        assert_eq!(impact.blocked_by[0].topic.as_deref(), Some("orders"));
    }
}
