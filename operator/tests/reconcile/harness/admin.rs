//! Stands in for the brokers' admin port.

use millrace_operator::clients::AdminResponse;
use millrace_operator::http::Error;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

/// A request to a pod with this address never ends.
pub const SILENT_IP: &str = "192.0.2.1";
/// A request to a pod with this address panics.
pub const PANICKING_IP: &str = "192.0.2.2";
/// A pod with this address knows why its startup fails.
pub const FAILING_IP: &str = "192.0.2.3";

/// The response for each path. At first the partitions are healthy, and all other requests fail.
#[derive(Clone)]
pub struct FakeAdmin(Arc<Mutex<HashMap<&'static str, Result<Value, u16>>>>);

impl Default for FakeAdmin {
    fn default() -> FakeAdmin {
        let admin = FakeAdmin(Arc::default());
        admin.set_partitions("offline", &[]);
        admin
    }
}

impl FakeAdmin {
    /// Sets the body, or the HTTP status of an error.
    pub fn set(&self, path: &'static str, response: Result<Value, u16>) {
        self.0.lock().insert(path, response);
    }

    /// Puts partitions of `orders` in one list of `/cluster-health`, and empties the rest.
    pub fn set_partitions(&self, list: &str, partitions: &[i32]) {
        let mut health =
            json!({ "broker": 0, "metadataLeader": 0, "serving": Vec::from_iter(0..20) });
        health["withStrays"] = json!([]);
        for name in ["offline", "rebuilding", "underReplicated"] {
            let listed = if name == list { partitions } else { &[] };
            let entry =
                |number| json!({ "topic": "orders", "partition": number, "reason": "a fault" });
            health[name] = listed.iter().map(entry).collect();
            health[format!("{name}Count")] = json!(listed.len());
        }
        self.set("/cluster-health", Ok(health));
    }

    /// Sets a field in the current response of `/cluster-health`.
    pub fn set_health_field(&self, name: &str, value: Value) {
        let mut responses = self.0.lock();
        let health = responses.get_mut("/cluster-health").expect("a response");
        health.as_mut().expect("a successful response")[name] = value;
    }

    pub fn set_remote_storage(&self, report: Value) {
        self.set_health_field("remoteStorage", report);
    }

    pub fn get_from(&self, ip: IpAddr, target: &str) -> AdminResponse {
        assert_ne!(ip.to_string(), PANICKING_IP, "an injected panic");
        if ip.to_string() == SILENT_IP {
            return Box::pin(std::future::pending());
        }
        if ip.to_string() == FAILING_IP {
            let status = 503;
            let body = "starting: waiting for the quorum: a fault".to_owned();
            return Box::pin(async move { Err(Error::Status { status, body }) });
        }
        self.get(target)
    }

    pub fn get(&self, target: &str) -> AdminResponse {
        let path = target.split('?').next().unwrap_or_default();
        let response = self.0.lock().get(path).cloned().unwrap_or(Err(503));
        let body = "starting: waiting for the quorum".to_owned();
        Box::pin(async move { response.map_err(|status| Error::Status { status, body }) })
    }
}
