//! Runs the whole operator, with its watches and its lease, against a fake API server.
//!
//! A test edits objects as a user or Kubernetes would, lets time pass, and checks the result. The
//! clock is paused, so minutes of polling and backoff take no real time. Kafka requests go to a
//! broker in this process, or are refused.
//!
//! Tests script the brokers' admin port. Other pods never respond to HTTP requests, so behavior
//! that needs Flink or Kafka Connect is tested in `e2e/kubernetes`.

mod adoption;
mod api_errors;
mod canary;
mod certificates;
mod cluster;
mod drift;
mod forged_ownership;
mod handover;
mod harness;
mod history;
mod hostile_input;
mod job_names;
mod lease;
mod ledger_limits;
mod lost_nodes;
mod many_topics;
mod mirror;
mod namespaces;
mod object_metadata;
mod orphans;
mod readiness;
mod restore;
mod revocation;
mod rollouts;
mod routes;
mod sasl_mechanisms;
mod scheduling;
mod schema;
mod services;
mod stream_handover;
mod stream_state;
mod tiered_storage;
mod topic;
mod topic_and_user_edits;
mod topic_ownership;
mod undeletion;
mod upgrade;
mod user;
mod volume_growth;
mod volumes;
mod waiting_changes;
mod workload_pods;
mod workloads;
mod zones;
