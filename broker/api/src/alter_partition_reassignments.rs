//! AlterPartitionReassignments: which brokers have the replicas of a partition. What is asked for is written down at once and done in the
//! background: new replicas are filled first, then they vote, then the old ones go.

use super::refusal::Refused;
use super::{Call, Reply, code, text};
use millrace_metadata::{Command, Image, Partition, check_assignment};
use futures_util::future::join_all;
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use millrace_wire::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use millrace_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// How long a new partition may take to be made, and a reassignment that is given up to be gone.
const PATIENCE: Duration = Duration::from_secs(10);

pub async fn handle(
    call: &Call,
    request: AlterPartitionReassignmentsRequest,
) -> Reply<AlterPartitionReassignmentsResponse> {
    let mut response = AlterPartitionReassignmentsResponse::default();
    if request.topics.is_empty() {
        return Reply::Answer(response);
    }
    let may_change_factor = request.allow_replication_factor_change;
    response.allow_replication_factor_change = may_change_factor;
    response.error_message = None;
    let deadline = call.deadline(request.timeout_ms);
    let topics = request.topics.into_iter();
    let answers = topics.map(|topic| of_topic(call, topic, may_change_factor, deadline));
    response.responses = join_all(answers).await;
    Reply::Answer(response)
}

async fn of_topic(
    call: &Call,
    asked: ReassignableTopic,
    may_change_factor: bool,
    deadline: Instant,
) -> ReassignableTopicResponse {
    let answer = async |one: &ReassignablePartition| {
        let mut answer = ReassignablePartitionResponse::default();
        answer.partition_index = one.partition_index;
        answer.error_message = None;
        let done = of_partition(call, &asked.name, one, may_change_factor, deadline).await;
        if let Err(refused) = done {
            answer.error_code = code(refused.code);
            answer.error_message = Some(refused.message)
                .filter(|words| !words.is_empty())
                .map(text);
        }
        answer
    };
    let mut response = ReassignableTopicResponse::default();
    response.partitions = join_all(asked.partitions.iter().map(answer)).await;
    response.name = asked.name.clone();
    response
}

async fn of_partition(
    call: &Call,
    topic: &str,
    asked: &ReassignablePartition,
    may_change_factor: bool,
    deadline: Instant,
) -> Result<(), Refused> {
    let image = call.broker.metadata.image();
    let partition = find(&image, topic, asked.partition_index)?;
    let replicas = wanted(
        &image,
        partition,
        asked.replicas.as_deref(),
        may_change_factor,
    )?;
    let id = image.topic(topic).map(|topic| topic.id).unwrap_or_default();
    let command = Command::Reassign {
        id,
        partition: asked.partition_index.unsigned_abs(),
        replicas,
    };
    let gives_up = asked.replicas.is_none();
    let index = asked.partition_index;
    wait(call, &id, index, deadline, Partition::can_be_reassigned).await;
    call.broker.change(command, deadline).await?;
    if gives_up {
        // In Kafka that is so at once.
        let is_settled = |partition: &Partition| !partition.is_reassigned();
        wait(call, &id, index, deadline, is_settled).await;
    }
    Ok(())
}

/// Returns when a partition is gone or `is_so`. Who waits for a replica that is not there goes on all the same.
async fn wait(
    call: &Call,
    id: &Uuid,
    index: i32,
    deadline: Instant,
    is_so: impl Fn(&Partition) -> bool,
) {
    let is_over = |image: &Arc<Image>| {
        let partitions = image.topic_by_id(id).map(|topic| &topic.partitions);
        let partition = partitions.and_then(|all| all.get(usize::try_from(index).ok()?));
        partition.is_none_or(&is_so)
    };
    let mut images = call.broker.metadata.watch();
    let deadline = deadline.min(Instant::now() + PATIENCE);
    let _ = tokio::time::timeout_at(deadline, images.wait_for(is_over)).await;
}

fn find<'a>(image: &'a Image, topic: &str, index: i32) -> Result<&'a Partition, Refused> {
    let unknown = |why: String| Refused::new(ErrorCode::UnknownTopicOrPartition, why);
    let known = image
        .topic(topic)
        .ok_or_else(|| unknown(format!("Unable to find a topic named {topic}.")))?;
    usize::try_from(index)
        .ok()
        .and_then(|index| known.partitions.get(index))
        .ok_or_else(|| unknown(format!("Unable to find partition {topic}:{index}.")))
}

/// Where the replicas are to be; `None` gives up what is under way.
fn wanted(
    image: &Image,
    partition: &Partition,
    replicas: Option<&[BrokerId]>,
    may_change_factor: bool,
) -> Result<Option<Vec<i32>>, Refused> {
    let Some(replicas) = replicas else {
        // Kafka has no words for it here.
        let none = || Refused::new(ErrorCode::NoReassignmentInProgress, "");
        let is_under_way = !partition.adding.is_empty();
        return is_under_way.then_some(None).ok_or_else(none);
    };
    let wanted: Vec<i32> = replicas.iter().map(|id| id.0).collect();
    check_assignment(image, &wanted).map_err(|refusal| {
        Refused::new(ErrorCode::InvalidReplicaAssignment, refusal.to_string())
    })?;
    let (before, after) = (partition.before().len(), wanted.len());
    if before != after && !may_change_factor {
        let why = format!("The replication factor is changed from {before} to {after}");
        return Err(Refused::new(ErrorCode::InvalidReplicationFactor, why));
    }
    Ok(Some(wanted))
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_metadata::Broker;
    use millrace_common::ports::GroupId;

    #[test]
    fn replicas_go_to_brokers_that_are_known_and_as_many_as_there_were() {
        let mut image = Image::default();
        for id in [1, 2] {
            let broker = Broker {
                id,
                endpoints: Vec::new(),
                rack: None,
                peer: None,
                metadata_replica: 1,
                metadata_directory: uuid::Uuid::nil(),
            };
            image.brokers.insert(id, broker.into());
        }
        let partition = Partition {
            peers: vec![1],
            last_peer: 1,
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: true,
            group: GroupId(1),
            replicas: vec![1],
            made: vec![1],
        };
        let asked = |replicas: Option<&[i32]>, may_change_factor: bool| {
            let replicas: Option<Vec<BrokerId>> =
                replicas.map(|ids| ids.iter().map(|id| BrokerId(*id)).collect());
            wanted(&image, &partition, replicas.as_deref(), may_change_factor)
                .map_err(|refused| refused.code)
        };
        assert_eq!(asked(Some(&[2]), false), Ok(Some(vec![2])));
        assert_eq!(asked(Some(&[2, 1]), true), Ok(Some(vec![2, 1])));
        let invalid = Err(ErrorCode::InvalidReplicaAssignment);
        for replicas in [&[][..], &[1, 1], &[3], &[-1]] {
            assert_eq!(asked(Some(replicas), true), invalid, "{replicas:?}");
        }
        let factor = Err(ErrorCode::InvalidReplicationFactor);
        assert_eq!(asked(Some(&[1, 2]), false), factor);
        assert_eq!(asked(None, true), Err(ErrorCode::NoReassignmentInProgress));
    }
}
