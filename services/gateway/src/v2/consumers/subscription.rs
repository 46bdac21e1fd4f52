//! Charges the memory and the work of an instance's topics, pattern or partitions to its caller.

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::pools;
use millrace_client::Error;
use millrace_client::consumer::TopicSubscription;
use millrace_limits::{Pattern, Reservation, Syntax, WorkBudget};

/// A consumer copies each name into its metadata, its requests and its last error for the topic.
const COPIES_OF_NAME: usize = 8;
const ENTRY_BYTES: usize = 512;

fn reserve(caller: &Caller, bytes: usize) -> Result<Reservation> {
    let pool = &caller.gateway.pools.subscriptions;
    pools::reserve(
        pool,
        caller.holder(),
        bytes,
        "bytes of subscriptions and assignments",
    )
}

/// Reserves the memory for some topics or partitions, given the lengths of their names.
pub fn reserve_names(caller: &Caller, lengths: impl Iterator<Item = usize>) -> Result<Reservation> {
    reserve(
        caller,
        lengths
            .map(|length| ENTRY_BYTES + COPIES_OF_NAME * length)
            .sum(),
    )
}

/// Returns a subscription to a pattern, which is compiled and matched in the work pool.
pub async fn to_pattern(
    caller: &Caller,
    source: String,
) -> Result<(TopicSubscription, Reservation)> {
    let work = caller.gateway.work.clone();
    let holder = caller.holder().clone();
    let pattern = caller
        .work(move || Pattern::new(&source, Syntax::Java))
        .await
        .map_err(|error| ApiError::invalid("topic_pattern", error))?;
    let memory = reserve(caller, pattern.memory_bytes())?;
    let subscription = TopicSubscription::Selected(Box::new(move |topics| {
        let work = work.clone();
        let holder = holder.clone();
        let pattern = pattern.clone();
        Box::pin(async move { work.run(&holder, move || select(&pattern, topics)).await.0 })
    }));
    Ok((subscription, memory))
}

fn select(pattern: &Pattern, topics: Vec<String>) -> Result<Vec<String>, Error> {
    let budget = WorkBudget::new(Pattern::SCAN_STEPS);
    let mut selected = Vec::new();
    let too_slow = |_| Error::Invalid("topic_pattern: it is too complex for so many topics".into());
    for topic in topics {
        if pattern.matches(&topic, &budget).map_err(too_slow)? {
            selected.push(topic);
        }
    }
    Ok(selected)
}
