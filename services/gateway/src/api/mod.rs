//! Millrace's own API below `/api`: reading records without a consumer group, and the summaries
//! and actions that the console needs beyond version 3.

mod cluster;
mod connect;
mod groups;
mod records;
mod security;
mod session;
mod topics;
mod transactions;

use crate::http::Routes;
use millrace_client::TopicPartition;
use schemars::JsonSchema;
use serde::Serialize;

pub fn add_routes(routes: &mut Routes) {
    records::add_routes(routes.section("Records", "/api/topics/{topic}"));
    session::add_routes(routes.section("Console", "/api"));
    cluster::add_routes(routes);
    topics::add_routes(routes);
    groups::add_routes(routes);
    transactions::add_routes(routes);
    security::add_routes(routes);
    connect::add_routes(routes);
}

#[derive(Serialize, JsonSchema)]
struct PartitionRef {
    topic: String,
    partition: i32,
}

impl From<&TopicPartition> for PartitionRef {
    fn from(tp: &TopicPartition) -> PartitionRef {
        PartitionRef {
            topic: tp.topic.to_string(),
            partition: tp.partition,
        }
    }
}
