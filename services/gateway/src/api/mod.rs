//! Millrace's own API below `/api`, for the features that Confluent's APIs lack.
//!
//! `records` reads topics without a consumer group, and `produce` writes what a read has returned.
//! The other modules serve the console. They combine several Kafka requests into the data for a
//! page, and offer actions such as resetting offsets. Where version 3 of the REST Proxy API has
//! another operation, the console uses that instead.

mod attention;
mod clients;
mod cluster;
mod connect;
mod connector_editor;
mod deleted_topics;
mod example;
mod group_list;
mod groups;
mod health;
mod holders;
mod mirror;
mod moves;
mod produce;
mod records;
mod replay;
mod restore_points;
mod saved_offsets;
mod security;
mod session;
mod settings;
mod topics;
mod transactions;

use crate::http::Routes;
use millrace_client::TopicPartition;
use schemars::JsonSchema;
use serde::Serialize;

pub fn add_routes(routes: &mut Routes) {
    records::add_routes(routes.section("Records", "/api/topics/{topic}"));
    session::add_routes(routes.section("Console", "/api"));
    health::add_routes(routes);
    cluster::add_routes(routes);
    restore_points::add_routes(routes);
    topics::add_routes(routes);
    deleted_topics::add_routes(routes);
    moves::add_routes(routes);
    settings::add_routes(routes);
    group_list::add_routes(routes);
    groups::add_routes(routes);
    saved_offsets::add_routes(routes);
    attention::add_routes(routes);
    clients::add_routes(routes);
    transactions::add_routes(routes);
    security::add_routes(routes);
    connect::add_routes(routes);
    holders::add_routes(routes.section("Gateway", "/api"));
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
