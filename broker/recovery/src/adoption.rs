//! `millrace strays adopt`: an unclean election that one particular stray wins. It also works if
//! the metadata lacks the stray's partition, or if the partition has a majority.

use crate::Recovery;
use crate::plan::{Mode, Obstacle, PartitionRef};
use crate::survey::CopyState;
use millrace_cluster::reconcile::StrayError;
use millrace_common::ports::RaftGroupId;
use millrace_metadata::{MetadataCommand, MetadataError};
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub enum AdoptionError {
    #[error("the stray is corrupt, or has never received any records")]
    Unusable,
    #[error(
        "{0}, and the adoption would delete the partition's other replicas with any records that \
         the stray lacks: keep the stray until you have checked the partition's records, or accept \
         that loss with --force"
    )]
    WouldLoseRecords(String),
    #[error(transparent)]
    Stray(#[from] StrayError),
    #[error(transparent)]
    Blocked(#[from] Obstacle),
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}

impl Recovery {
    /// Continues the stray's partition from the stray, in the topic `name` if one is given. With
    /// `is_forced`, this may discard newer replicas. The caller is responsible for a timeout.
    pub async fn adopt_stray(
        self: &Arc<Self>,
        group: RaftGroupId,
        name: Option<String>,
        is_forced: bool,
    ) -> Result<(), AdoptionError> {
        let image = self.metadata.image();
        let Some(mut adoption) = self.replicas.plan_adoption(&image, group, name)? else {
            return Ok(self.replicas.wait_until_resolved(group).await?);
        };

        let me = self.replicas.cluster().me();
        let mut findings = self.findings(&image, Mode::Running, BTreeSet::new());
        self.survey(&mut findings, image.version, vec![group], false)
            .await;
        let stray = match findings.copy_state(me, group) {
            Some(CopyState::Readable(copy)) if !copy.is_blank() => copy,
            Some(CopyState::Starting) | None => return Err(Obstacle::NoReport(me).into()),
            Some(_) => return Err(AdoptionError::Unusable),
        };

        let target = image
            .topics
            .locate(group)
            .map(|(topic, index)| PartitionRef {
                topic: topic.clone(),
                index: index as u32,
            });
        adoption.election = findings.adoption(group, me, target.as_ref())?;
        let risk = target.and_then(|target| findings.risk_of_adoption(&target, stray));
        if let Some(risk) = risk.filter(|_| !is_forced) {
            return Err(AdoptionError::WouldLoseRecords(risk));
        }

        tracing::warn!(%group, topic = adoption.topic, is_forced, "adopting a stray replica");
        let command = MetadataCommand::AdoptStray(Box::new(adoption));
        self.metadata.submit(command).await?;
        Ok(self.replicas.wait_until_resolved(group).await?)
    }
}
