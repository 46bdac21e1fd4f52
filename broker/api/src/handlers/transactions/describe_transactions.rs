//! DescribeTransactions: reports the producer and latest transaction of transactional IDs (KIP-664).

use crate::{Reply, RequestContext, code, text};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_transaction::Transaction;
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_transactions_response::{TopicData, TransactionState};
use millrace_wire::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ProducerId, TopicName,
};

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeTransactionsRequest,
) -> Reply<DescribeTransactionsResponse> {
    let mut response = DescribeTransactionsResponse::default();
    for id in request.transactional_ids {
        let entry = describe(ctx, &id)
            .await
            .unwrap_or_else(|error| TransactionState::default().with_error_code(code(error)))
            .with_transactional_id(id);
        if let Err(error) = ctx.count_entry(&entry).await {
            return error.into();
        }
        response.transaction_states.push(entry);
    }
    Reply::Response(response)
}

async fn describe(ctx: &RequestContext, id: &str) -> Result<TransactionState, ErrorCode> {
    ctx.authorize(Operation::Describe, ResourceType::TransactionalId, id)?;
    let mut described = ctx
        .broker
        .transactions
        .inspect(id, |transaction| transaction.map(entry))
        .await?
        .ok_or(ErrorCode::TransactionalIdNotFound)?;
    described
        .topics
        .retain(|it| ctx.may(Operation::Describe, ResourceType::Topic, &it.topic));
    Ok(described)
}

fn entry(transaction: &Transaction) -> TransactionState {
    let topics = transaction.partitions.iter().map(|(topic, partitions)| {
        TopicData::default()
            .with_topic(TopicName(text(&**topic)))
            .with_partitions(partitions.iter().copied().collect())
    });
    TransactionState::default()
        .with_transaction_state(text(transaction.state.name()))
        .with_transaction_timeout_ms(transaction.timeout_ms)
        .with_transaction_start_time_ms(transaction.start_ms)
        .with_producer_id(ProducerId(transaction.producer.id))
        .with_producer_epoch(transaction.producer.epoch)
        .with_topics(topics.collect())
}
