//! Removes the finalizers when the operator is uninstalled, so that deleting a KafkaTopic or its
//! namespace does not hang.

use super::finalizer;
use crate::api::KafkaTopic;
use crate::scope::WatchScope;
use kube::api::{Api, ListParams};

/// The number of objects per list response.
const PAGE_SIZE: u32 = 500;

/// Removes the finalizer from all KafkaTopics, and returns how many had it. Their topics remain in
/// Kafka.
pub async fn release(scope: &WatchScope) -> Result<usize, kube::Error> {
    let topics: Api<KafkaTopic> = scope.api();
    let mut page = ListParams::default().limit(PAGE_SIZE);
    let mut released = 0;
    loop {
        let listed = match topics.list_metadata(&page).await {
            // The CRD has been deleted, and all KafkaTopics with it.
            Err(kube::Error::Api(status)) if status.is_not_found() => return Ok(released),
            listed => listed?,
        };
        for topic in listed
            .items
            .iter()
            .filter(|topic| finalizer::is_present(*topic))
        {
            match finalizer::set_present(&scope.client, topic, false).await {
                Ok(()) => released += 1,
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                Err(error) => return Err(error),
            }
        }
        match listed.metadata.continue_ {
            Some(token) if !token.is_empty() => page = page.continue_token(&token),
            _ => return Ok(released),
        }
    }
}
