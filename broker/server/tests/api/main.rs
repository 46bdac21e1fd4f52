//! Tests of the Kafka APIs, over a real socket.

#![allow(clippy::unwrap_used)]

mod admin_http;
mod administration;
mod client;
mod cluster;
mod configs;
mod consume;
mod consumer_groups;
mod coordinator_topics;
mod directories;
mod epochs;
mod group_configs;
mod groups;
mod harness;
mod lockout;
mod mirrors;
mod names;
mod produce;
mod producers;
mod quotas;
mod records;
mod security;
mod share_delivery;
mod share_groups;
mod streams_groups;
mod telemetry;
mod throttling;
mod topics;
mod transactions;
mod versions;
