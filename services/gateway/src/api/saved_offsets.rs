//! Lists a group's saves, and sets its offsets back to one of them.
//!
//! A *save* holds the offsets that one reset or deletion has replaced. The coordinator keeps it
//! even after the group is deleted, and restoring it then creates the group again.

use super::PartitionRef;
use super::groups::require_no_members;
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{NoContent, PathParams, Routes};
use axum::Json;
use millrace_admin::groups::{self, GroupKind};
use millrace_admin::undo::restore_offsets;
use millrace_client::Client;
use millrace_client::admin::{OffsetSave, SaveCause};
use schemars::JsonSchema;
use serde::Serialize;

pub fn add_routes(routes: &mut Routes) {
    routes.get(
        "/groups/{group}/saves",
        list,
        "List the offsets that a group had before its resets and deletions",
    );
    routes.post(
        "/groups/{group}/saves/{save_id}/restore",
        restore,
        "Set a group's offsets back to those of a save",
    );
}

#[derive(Serialize, JsonSchema)]
struct SaveList {
    /// False with Apache Kafka, which saves no offsets.
    is_supported: bool,
    /// The latest save comes first.
    saves: Vec<SaveDetails>,
}

#[derive(Serialize, JsonSchema)]
struct SaveDetails {
    id: i64,
    cause: SavedBefore,
    /// The principal that made the change.
    principal: String,
    saved_at_ms: i64,
    is_share_group: bool,
    /// Topics that are deleted, or that the caller may not describe, are left out.
    offsets: Vec<SavedOffset>,
    /// The number of partitions that `offsets` lacks, because their topic can be undeleted, or
    /// because their leader did not report a share group's start offset.
    omitted_partitions: u32,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum SavedBefore {
    Reset,
    OffsetsDeleted,
    GroupDeleted,
    TopicUndeleted,
}

#[derive(Serialize, JsonSchema)]
struct SavedOffset {
    #[serde(flatten)]
    partition: PartitionRef,
    /// Null if the group had no offset in the partition.
    offset: Option<i64>,
}

impl From<OffsetSave> for SaveDetails {
    fn from(save: OffsetSave) -> SaveDetails {
        let offsets = save.offsets.iter().map(|(partition, saved)| SavedOffset {
            partition: PartitionRef::from(partition),
            offset: saved.as_ref().map(|saved| saved.offset),
        });
        SaveDetails {
            id: save.id,
            cause: match save.cause {
                SaveCause::Reset => SavedBefore::Reset,
                SaveCause::OffsetsDeleted => SavedBefore::OffsetsDeleted,
                SaveCause::GroupDeleted => SavedBefore::GroupDeleted,
                SaveCause::TopicUndeleted => SavedBefore::TopicUndeleted,
            },
            offsets: offsets.collect(),
            omitted_partitions: save.omitted_partitions,
            principal: save.principal,
            saved_at_ms: save.saved_at_ms,
            is_share_group: save.is_share_group,
        }
    }
}

/// Returns `None` with Apache Kafka.
async fn fetch_saves(kafka: &Client, group: &str) -> Result<Option<Vec<OffsetSave>>> {
    if !kafka.is_millrace().await? {
        return Ok(None);
    }
    Ok(Some(kafka.describe_saved_offsets(group).await?))
}

async fn list(caller: Caller, path: PathParams) -> Result<Json<SaveList>> {
    let saves = fetch_saves(caller.kafka(), path.text("group")).await?;
    Ok(Json(SaveList {
        is_supported: saves.is_some(),
        saves: saves.into_iter().flatten().map(Into::into).collect(),
    }))
}

async fn restore(caller: Caller, path: PathParams) -> Result<NoContent> {
    let kafka = caller.kafka();
    let name = path.text("group");
    let id = path.text("save_id");

    let saves = fetch_saves(kafka, name).await?.unwrap_or_default();
    let Some(save) = saves.iter().find(|save| save.id.to_string() == id) else {
        return Err(ApiError::NotFound(format!("group {name} has no save {id}")));
    };
    if save.offsets.is_empty() {
        return Err(ApiError::Conflict(format!(
            "all topics of save {id} are deleted, or you may not describe them"
        )));
    }

    // After a deletion, the group may be absent, or a group of another type may have its name.
    if let Some(group) = groups::find(kafka, name).await? {
        require_no_members(&group)?;
        let is_share_group = GroupKind::of(&group.protocol_type) == GroupKind::Share;
        if is_share_group != save.is_share_group {
            return Err(ApiError::Conflict(format!(
                "save {id} belongs to another type of group; delete group {name} first"
            )));
        }
    }

    restore_offsets(kafka, name, save).await?;
    Ok(NoContent)
}
