//! Lets the console list, describe and abort transactions (KIP-664).
//!
//! To abort a transaction, the gateway fences its producer by initializing the same transactional
//! id. The coordinator then aborts the open transaction, as it does when a producer restarts.

use super::PartitionRef;
use super::health::ask_brokers;
use crate::auth::Caller;
use crate::error::Result;
use crate::http::{NoContent, PathParams, Routes};
use axum::Json;
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeMap;

pub fn add_routes(routes: &mut Routes) {
    routes.get("/transactions", list, "List the transactional ids");
    routes.get("/transactions/{name}", describe, "Describe a transaction");
    let summary = "Abort a transaction by fencing its producer";
    routes.post("/transactions/{name}/abort", abort, summary);
}

#[derive(Serialize, JsonSchema)]
struct TransactionSummary {
    id: String,
    state: String,
    coordinator: i32,
    producer_id: i64,
}

#[derive(Serialize, JsonSchema)]
struct TransactionDetails {
    #[serde(flatten)]
    summary: TransactionSummary,
    producer_epoch: i16,
    timeout_ms: i32,
    start_time_ms: Option<i64>,
    partitions: Vec<PartitionRef>,
}

async fn list(caller: Caller) -> Result<Json<Vec<TransactionSummary>>> {
    let kafka = caller.kafka();
    let health = caller.session.health().await;
    let mut listed = BTreeMap::new();
    for (_, found) in ask_brokers(&caller, &health, |id| kafka.list_transactions_on(id)).await? {
        for transaction in found? {
            listed.insert(transaction.transactional_id.clone(), transaction);
        }
    }
    let summaries = listed.into_values().map(|transaction| TransactionSummary {
        id: transaction.transactional_id,
        state: transaction.state,
        coordinator: transaction.coordinator,
        producer_id: transaction.producer_id,
    });
    Ok(Json(summaries.collect()))
}

async fn describe(caller: Caller, path: PathParams) -> Result<Json<TransactionDetails>> {
    let id = path.text("name").to_owned();
    let transaction = caller.kafka().describe_transaction(&id).await?;
    Ok(Json(TransactionDetails {
        summary: TransactionSummary {
            id,
            state: transaction.state,
            coordinator: transaction.coordinator,
            producer_id: transaction.producer.producer_id,
        },
        producer_epoch: transaction.producer.epoch,
        timeout_ms: transaction.timeout_ms,
        start_time_ms: transaction.start_time_ms,
        partitions: transaction
            .partitions
            .iter()
            .map(PartitionRef::from)
            .collect(),
    }))
}

async fn abort(caller: Caller, path: PathParams) -> Result<NoContent> {
    millrace_admin::transactions::abort(caller.kafka(), path.text("name")).await?;
    Ok(NoContent)
}
