//! Determines the changes of a reset, without making them.

use super::internal_topics::is_internal;
use super::options::{StreamsResetArgs, topic_list};
use crate::Output;
use crate::consumer_groups::GroupCommandError;
use crate::consumer_groups::offsets::{
    Offsets, absolute_offsets, clamp_to_log, fetch_offsets, read_plan,
};
use millrace_admin::groups;
use millrace_client::admin::{MemberRef, OffsetSpec, STREAMS_GROUP_TYPE};
use millrace_client::{Client, TopicPartition};
use std::collections::BTreeSet;
use std::path::Path;

pub struct ApplicationReset {
    /// The group members that `--force` removes.
    pub members: Vec<MemberRef>,
    pub input_offsets: Offsets,
    pub intermediate_offsets: Offsets,
    pub internal_topics: Vec<String>,
    /// Input and intermediate topics that do not exist.
    pub missing_topics: Vec<String>,
}

pub struct Planner<'a> {
    pub client: &'a Client,
    pub args: &'a StreamsResetArgs,
    /// The application ID, which is also the name of its consumer group.
    pub application: &'a str,
    /// Where `--shift-by` starts in a partition that has no committed offset.
    pub default_position: OffsetSpec,
}

impl Planner<'_> {
    pub async fn plan(&self, out: &mut Output) -> Result<ApplicationReset, GroupCommandError> {
        let members = self.members_to_remove().await?;
        let inputs = topic_list(&self.args.input_topics);
        let intermediates = topic_list(&self.args.intermediate_topics);
        let mut missing = &inputs | &intermediates;
        let mut input_partitions = BTreeSet::new();
        let mut intermediate_partitions = BTreeSet::new();
        let mut internal_topics = Vec::new();
        for topic in &self.client.list_topics().await? {
            let name = topic.name.as_str();
            missing.retain(|other| *other != name);
            let ids = topic.partitions.iter().map(|partition| partition.id);
            let partitions = ids.map(|id| TopicPartition::new(name, id));
            if inputs.contains(name) {
                input_partitions.extend(partitions);
            } else if intermediates.contains(name) {
                intermediate_partitions.extend(partitions);
            } else if is_internal(self.application, name) {
                internal_topics.push(name.to_owned());
            }
        }
        let ends = fetch_offsets(self.client, &intermediate_partitions, OffsetSpec::Latest).await?;
        Ok(ApplicationReset {
            members,
            internal_topics: self.topics_to_delete(internal_topics)?,
            input_offsets: self.input_offsets(&input_partitions, out).await?,
            intermediate_offsets: ends,
            missing_topics: missing.into_iter().map(str::to_owned).collect(),
        })
    }

    async fn members_to_remove(&self) -> Result<Vec<MemberRef>, GroupCommandError> {
        let Some(group) = groups::find(self.client, self.application).await? else {
            return Ok(Vec::new());
        };

        let members = group.members;
        if !members.is_empty() && group.protocol_type == STREAMS_GROUP_TYPE {
            return Err(GroupCommandError::Failed(format!(
                "streams group {} still has members, which --force cannot remove. Stop every \
                 instance of the application, and then wait until the group is empty",
                self.application
            )));
        }
        if !members.is_empty() && !self.args.force {
            let ids: Vec<&str> = members.iter().map(|member| member.id.as_str()).collect();
            return Err(GroupCommandError::Failed(format!(
                "group {} still has members: {}. Stop every instance of the application, and \
                 then wait until the sessions expire or add --force",
                self.application,
                ids.join(", ")
            )));
        }

        let references = members.into_iter().map(|member| match member.instance_id {
            Some(instance) => MemberRef::Instance(instance),
            None => MemberRef::Id(member.id),
        });
        Ok(references.collect())
    }

    /// Narrows the application's internal topics down to `--internal-topics`.
    fn topics_to_delete(&self, internal: Vec<String>) -> Result<Vec<String>, GroupCommandError> {
        let selected = topic_list(&self.args.internal_topics);
        if selected.is_empty() {
            return Ok(internal);
        }
        let selected: Vec<String> = selected.into_iter().map(str::to_owned).collect();
        if let Some(topic) = selected.iter().find(|&topic| !internal.contains(topic)) {
            return Err(GroupCommandError::Failed(format!(
                "invalid value '{topic}' for --internal-topics: expected any of [{}]",
                internal.join(", ")
            )));
        }
        Ok(selected)
    }

    async fn input_offsets(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        out: &mut Output,
    ) -> Result<Offsets, GroupCommandError> {
        if partitions.is_empty() {
            return Ok(Offsets::new());
        }
        if let Some(offsets) =
            absolute_offsets(self.client, &self.args.target, partitions, out).await?
        {
            return Ok(offsets);
        }
        if let Some(shift) = self.args.target.shift_by {
            return self.shifted_offsets(partitions, shift).await;
        }
        if let Some(path) = self.args.target.from_file.as_deref() {
            return self.offsets_from_file(partitions, path).await;
        }
        fetch_offsets(self.client, partitions, OffsetSpec::Earliest).await
    }

    async fn shifted_offsets(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        shift: i64,
    ) -> Result<Offsets, GroupCommandError> {
        let client = self.client;
        let group = self.application;
        let committed = client.list_group_offsets(group, None).await?;
        let mut offsets = fetch_offsets(client, partitions, self.default_position).await?;
        for (tp, offset) in &mut offsets {
            let position = committed.get(tp).map_or(*offset, |current| current.offset);
            *offset = position.saturating_add(shift);
        }
        clamp_to_log(client, offsets).await
    }

    /// Rows for other partitions than `partitions` are ignored.
    async fn offsets_from_file(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        path: &Path,
    ) -> Result<Offsets, GroupCommandError> {
        let mut plan = read_plan(path, Some(self.application))?;
        let mut offsets = plan.remove(self.application).unwrap_or_default();
        if let Some(tp) = partitions.iter().find(|&tp| !offsets.contains_key(tp)) {
            return Err(GroupCommandError::Failed(format!(
                "{} has no row for the input partition {tp}",
                path.display()
            )));
        }
        offsets.retain(|tp, _| partitions.contains(tp));
        clamp_to_log(self.client, offsets).await
    }
}
