//! Runs the whole operator, with its watches and its lease, against a fake API server.
//!
//! A test edits objects as a user or Kubernetes would, lets time pass, and checks the result. The
//! clock is paused, so minutes of polling and backoff take no real time. Kafka requests go to a
//! broker in this process, or are refused.
//!
//! Pods never respond to HTTP requests. Behavior that needs a broker's admin port, Flink or Kafka
//! Connect is tested in `e2e/kubernetes`.

mod api_errors;
mod cluster;
mod harness;
mod lease;
mod orphans;
mod topic;
mod user;
mod volumes;
mod workloads;
