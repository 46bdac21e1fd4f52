//! Provides `millrace_delivery` with the broker's current config and with the creation of topics.

use crate::Broker;
use crate::handlers::topics::creation::REPLICA_WAIT_TIMEOUT;
use futures_util::future::BoxFuture;
use millrace_config::BrokerConfig;
use millrace_delivery::DeadLetterHost;
use millrace_metadata::{MetadataCommand, NewTopic, Requester};
use millrace_serving::ApiError;
use std::sync::Arc;
use tokio::time::Instant;

impl DeadLetterHost for Broker {
    fn config(&self) -> Arc<BrokerConfig> {
        Broker::config(self)
    }

    fn create_topic(
        &self,
        requester: Requester,
        topic: NewTopic,
    ) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let name = topic.name.clone();
            let deadline = Instant::now() + REPLICA_WAIT_TIMEOUT;
            self.change_metadata(&requester, MetadataCommand::CreateTopic(topic), deadline)
                .await?;
            self.await_created([&*name], deadline).await;
            Ok(())
        })
    }
}
