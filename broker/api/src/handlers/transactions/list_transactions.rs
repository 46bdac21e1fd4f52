//! ListTransactions: lists the transactional IDs that this broker coordinates (KIP-664, KIP-994,
//! KIP-1152).

use crate::request::work::Executor;
use crate::{Reply, RequestContext, code, text};
use futures_util::future::try_join_all;
use millrace_limits::{Pattern, Syntax, WorkBudget};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_process::clock;
use millrace_transaction::{Transaction, TransactionState as State};
use millrace_wire::ErrorCode;
use millrace_wire::messages::list_transactions_response::TransactionState;
use millrace_wire::messages::{
    ListTransactionsRequest, ListTransactionsResponse, ProducerId, TransactionalId,
};
use std::collections::HashSet;

/// Valid filters for states that Kafka has only briefly, and Millrace never.
const TRANSIENT_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

pub async fn handle(
    ctx: &RequestContext,
    request: ListTransactionsRequest,
) -> Reply<ListTransactionsResponse> {
    // The response is at most about as large as the state that it lists.
    if let Err(error) = ctx.reserve_response(ctx.broker.transactions.bytes()).await {
        return error.into();
    }
    let mut response = ListTransactionsResponse::default();
    match list(ctx, &request).await {
        Ok(listed) => response.transaction_states = listed,
        Err(error) => response.error_code = code(error),
    }
    let is_known = |name: &str| {
        State::ALL.map(State::name).contains(&name) || TRANSIENT_STATES.contains(&name)
    };
    response.unknown_state_filters = request.state_filters;
    response
        .unknown_state_filters
        .retain(|name| !is_known(name));
    Reply::Response(response)
}

async fn list(
    ctx: &RequestContext,
    request: &ListTransactionsRequest,
) -> Result<Vec<TransactionState>, ErrorCode> {
    let pattern = request
        .transactional_id_pattern
        .as_deref()
        .filter(|it| !it.is_empty())
        .map(|source| Pattern::new(source, Syntax::Re2))
        .transpose();
    ctx.charge_elapsed();
    let pattern = pattern.map_err(|_| ErrorCode::InvalidRegularExpression)?;

    let states: HashSet<&str> = request.state_filters.iter().map(|it| it.as_str()).collect();
    let producers: HashSet<i64> = request.producer_id_filters.iter().map(|it| it.0).collect();
    let now_ms = clock::now_ms();
    let is_match = |transaction: &Transaction| {
        (states.is_empty() || states.contains(transaction.state.name()))
            && (producers.is_empty() || producers.contains(&transaction.producer.id))
            && (request.duration_filter < 0
                || now_ms - transaction.start_ms > request.duration_filter)
    };

    let coordinators = ctx.broker.transactions.all().await?;
    let reads = coordinators.iter().map(|coordinator| {
        coordinator.read(|transactions| {
            transactions
                .iter()
                .filter(|(_, it)| is_match(it))
                .map(|(id, it)| (id.clone(), it.producer.id, it.state))
                .collect::<Vec<_>>()
        })
    });
    // The client sends this request to every broker, so it can only retry here.
    let listed = try_join_all(reads)
        .await
        .map_err(|_| ErrorCode::CoordinatorLoadInProgress)?;

    ctx.move_to(Executor::RequestPool).await;
    let budget = WorkBudget::new(Pattern::SCAN_STEPS);
    let mut matching = Vec::new();
    for entry in listed.into_iter().flatten() {
        // The IDs that are hidden from the caller must not use up its budget.
        if !ctx.may(Operation::Describe, ResourceType::TransactionalId, &entry.0) {
            continue;
        }
        let is_match = pattern
            .as_ref()
            .map_or(Ok(true), |pattern| pattern.matches(&entry.0, &budget));
        if is_match.or(Err(ErrorCode::InvalidRegularExpression))? {
            matching.push(entry);
        }
    }

    let entries = matching.into_iter().map(|(id, producer_id, state)| {
        TransactionState::default()
            .with_transactional_id(TransactionalId(text(&*id)))
            .with_producer_id(ProducerId(producer_id))
            .with_transaction_state(text(state.name()))
    });
    Ok(entries.collect())
}
