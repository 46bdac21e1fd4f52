//! `millracectl group undo`, which goes back to the offsets that Millrace saved before a reset or a
//! deletion. See docs/guides/undo.md.

use super::group;
use crate::completion;
use crate::output::{self, Value, fields};
use crate::session::Session;
use anyhow::{Context as _, Result, ensure};
use clap::Args;
use millrace_admin::groups::GroupKind;
use millrace_admin::undo::restore_offsets;
use millrace_client::Client;
use millrace_client::admin::{OffsetSave, SaveCause};
use std::collections::BTreeMap;

#[derive(Args)]
pub struct UndoOptions {
    /// The group, which may have been deleted.
    #[arg(add = completion::groups())]
    name: String,
    /// The ID of the save to go back to. The default is the latest save.
    #[arg(long, value_name = "ID")]
    save: Option<i64>,
    /// Show the saves and the new offsets without committing them.
    #[arg(long)]
    dry_run: bool,
}

pub async fn undo(options: UndoOptions, session: &Session) -> Result<()> {
    let kafka = session.kafka().await?;
    let name = &options.name;
    let saves = kafka.describe_saved_offsets(name).await;
    let saves = saves.with_context(|| format!("cannot get the saved offsets of group {name}"))?;
    let save = select(&saves, name, options.save)?;

    // A deleted group has no offsets now, and the undo creates it again.
    let mut committed = BTreeMap::new();
    if let Some(group) = group::find(&kafka, name).await? {
        ensure!(
            options.dry_run || group.members.is_empty(),
            "group {name} has members; stop its consumers first"
        );
        let kind = GroupKind::of(&group.protocol_type);
        ensure!(
            (kind == GroupKind::Share) == save.is_share_group,
            "save {} belongs to an earlier group {name} of another type; delete the present group, \
             and select the save with --save",
            save.id
        );
        committed = kind.offsets(&kafka, name).await?;
    }

    let offsets = save.offsets.iter().map(|(tp, saved)| {
        fields! {
            topic: tp.topic,
            partition: tp.partition,
            old_offset: committed.get(tp).map(|commit| commit.offset),
            new_offset: saved.as_ref().map(|commit| commit.offset),
        }
    });
    let result = fields! {
        name: name,
        save: save.id,
        saves: Value::from_iter(saves.iter().map(save_row)),
        offsets: Value::from_iter(offsets),
    };
    note_omitted_partitions(save);
    if options.dry_run {
        return session.print(&result);
    }

    ensure!(
        !save.offsets.is_empty(),
        "the topics of save {} are deleted, or you may not describe them; undelete them first",
        save.id
    );
    session.preview(&result);
    session.confirm(&format!("reset these offsets of group {name}"))?;
    let restored = restore_offsets(&kafka, name, save).await;
    restored.with_context(|| {
        format!(
            "the undo failed, but some offsets may have changed; repeat it with --save {}",
            save.id
        )
    })?;

    session.print(&result)?;
    note_undo(&kafka, name, saves.first(), session).await;
    Ok(())
}

fn select<'a>(saves: &'a [OffsetSave], group: &str, id: Option<i64>) -> Result<&'a OffsetSave> {
    ensure!(
        !saves.is_empty(),
        "group {group} has no saved offsets; a reset or a deletion saves those that it replaces, \
         for offsets.retention.minutes"
    );
    let found = saves.iter().find(|save| id.is_none_or(|id| id == save.id));
    found.with_context(|| {
        let ids = Vec::from_iter(saves.iter().map(|save| save.id.to_string()));
        format!("group {group} has only the saves {}", ids.join(", "))
    })
}

fn note_omitted_partitions(save: &OffsetSave) {
    if save.omitted_partitions == 0 {
        return;
    }
    let other_reason = if save.is_share_group {
        ", or they had no leader when the save was made"
    } else {
        ""
    };
    output::note(format!(
        "The undo leaves out {} of the save's partitions. Their topic is deleted{other_reason}. \
         After `topic undelete`, repeat the undo with --save {}.",
        save.omitted_partitions, save.id
    ));
}

fn save_row(save: &OffsetSave) -> Value {
    let cause = match save.cause {
        SaveCause::Reset => "reset",
        SaveCause::OffsetsDeleted => "offsets deleted",
        SaveCause::GroupDeleted => "group deleted",
        SaveCause::TopicUndeleted => "topic undeleted",
    };
    fields! {
        id: save.id,
        saved_at: output::time(save.saved_at_ms),
        cause: cause,
        changed_by: save.principal,
        partitions: save.offsets.len(),
    }
}

/// Returns a group's latest save. Apache Kafka has none, and an error must not stop the change
/// that the caller is about to make.
pub async fn latest_save(kafka: &Client, group: &str) -> Option<OffsetSave> {
    let saves = kafka.describe_saved_offsets(group).await.ok()?;
    saves.into_iter().next()
}

/// Prints the command that undoes a change of a group, unless the change has saved nothing.
/// `before` is the latest save from before the change.
pub async fn note_undo(
    kafka: &Client,
    group: &str,
    before: Option<&OffsetSave>,
    session: &Session,
) {
    if let Some(save) = latest_save(kafka, group).await
        && before != Some(&save)
    {
        let command = session.command_line("group undo", group, &format!("--save={}", save.id));
        output::note(format!(
            "The previous offsets of group {group} are saved. To undo:\n  {command}"
        ));
    }
}
