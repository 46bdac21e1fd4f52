//! `kafka-reassign-partitions`: moves partition replicas between brokers and log directories.

mod options;
mod plan;
mod throttle;

use crate::failure::{Failure, describe_error, mark_failed};
use crate::{Output, args, json_file};
use millrace_client::admin::Reassignment;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, TopicPartition};
use options::ReassignArgs;
use plan::{ANY_DIRECTORY, BrokerRacks, ReassignmentPlan, ReplicaAssignment, join};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Delay before retrying a log directory move on a broker that does not have the replica yet.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// How long to wait for a broker's log directories when printing the current assignment. A broker
/// that has just crashed is still listed, and must not keep its replicas from being moved away.
const DIRECTORY_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ReassignArgs = args::parse(args)?;
    let properties = args.connection.properties()?;
    let client = args
        .connection
        .client(&properties, "reassign-partitions-tool")?;
    let result = if args.generate {
        generate(&client, &args, out).await
    } else if args.execute {
        execute(&client, &args, out).await
    } else if args.verify {
        verify(&client, &args, out).await
    } else if args.cancel {
        cancel(&client, &args, out).await
    } else {
        list_active(&client, out).await
    };
    // Kafka's tool prints its errors on standard output.
    result.map_err(|failure| {
        if failure.stderr.is_empty() {
            failure
        } else {
            Failure::on_stdout(format!("Error: {}", failure.stderr))
        }
    })
}

type ReplicaMap = BTreeMap<TopicPartition, Vec<i32>>;

/// Returns the current replicas of every partition of these topics.
async fn current_replicas(client: &Client, topics: &BTreeSet<&str>) -> Result<ReplicaMap, Failure> {
    let mut replicas = ReplicaMap::new();
    for topic in client.list_topics().await? {
        if topics.contains(topic.name.as_str()) {
            replicas.extend(topic.partitions.iter().map(|partition| {
                let tp = TopicPartition::new(topic.name.as_str(), partition.id);
                (tp, partition.replicas.clone())
            }));
        }
    }
    Ok(replicas)
}

fn topics_of(plan: &ReassignmentPlan) -> BTreeSet<&str> {
    plan.keys().map(|tp| &*tp.topic).collect()
}

fn unknown_topic_error(message: String) -> Failure {
    let error = Error::from_code(ErrorCode::UnknownTopicOrPartition, Some(&message));
    Failure::on_stderr(describe_error(&error))
}

async fn broker_racks(client: &Client) -> Result<BrokerRacks, Failure> {
    let cluster = client.describe_cluster(false).await?;
    Ok(cluster
        .brokers
        .into_iter()
        .map(|broker| (broker.id, broker.rack))
        .collect())
}

/// Adds each replica's current log directory, or `ANY_DIRECTORY` if its broker does not report one.
async fn with_directories(
    client: &Client,
    replicas: &ReplicaMap,
) -> Result<ReassignmentPlan, Failure> {
    let known = broker_racks(client).await?;
    let brokers: BTreeSet<i32> = replicas.values().flatten().copied().collect();
    let mut paths: BTreeMap<(i32, TopicPartition), String> = BTreeMap::new();
    for broker in brokers {
        let lookup = replica_directories(client, &known, broker);
        if let Ok(directories) = tokio::time::timeout(DIRECTORY_LOOKUP_TIMEOUT, lookup).await {
            let (current, _) = directories?;
            paths.extend(current.into_iter().map(|(tp, path)| ((broker, tp), path)));
        }
    }
    let assignment = replicas.iter().map(|(tp, ids)| {
        let path = |id: &i32| paths.get(&(*id, tp.clone())).cloned();
        let directories = ids
            .iter()
            .map(|id| path(id).unwrap_or(ANY_DIRECTORY.to_owned()));
        let assignment = ReplicaAssignment {
            directories: directories.collect(),
            replicas: ids.clone(),
        };
        (tp.clone(), assignment)
    });
    Ok(assignment.collect())
}

async fn generate(client: &Client, args: &ReassignArgs, out: &mut Output) -> Result<(), Failure> {
    let ids = args.broker_list.clone();
    let unique: BTreeSet<i32> = ids.iter().copied().collect();
    if unique.len() < ids.len() {
        return Err(Failure::on_stderr(format!(
            "--broker-list {} names a broker more than once",
            join(&ids, ",")
        )));
    }

    let path = args.topics_to_move_json_file.clone().unwrap_or_default();
    let topics = plan::topics_to_move(&json_file::read(&path)?).map_err(Failure::on_stderr)?;
    let replicas = current_replicas(client, &topics.iter().map(String::as_str).collect()).await?;
    let mut replication_factors: BTreeMap<String, Vec<(i32, usize)>> = BTreeMap::new();
    for (tp, replicas) in &replicas {
        let partitions = replication_factors.entry(tp.topic.to_string()).or_default();
        partitions.push((tp.partition, replicas.len()));
    }
    if let Some(missing) = topics
        .iter()
        .find(|topic| !replication_factors.contains_key(*topic))
    {
        return Err(unknown_topic_error(format!(
            "there is no topic named {missing}"
        )));
    }

    let known = broker_racks(client).await?;
    let ignore_racks = args.disable_rack_aware;
    let mut brokers = BrokerRacks::new();
    for id in ids {
        let rack = known
            .get(&id)
            .ok_or_else(|| Failure::on_stderr(format!("Unknown broker id {id}")))?;
        brokers.insert(id, rack.clone().filter(|_| !ignore_racks));
    }
    let has_rack = brokers.values().filter(|rack| rack.is_some()).count();
    if has_rack > 0 && has_rack < brokers.len() {
        return Err(Failure::on_stderr(
            "only some of the brokers have a rack; set broker.rack on all of them, or pass \
             --disable-rack-aware",
        ));
    }

    let proposed = plan::generate(&replication_factors, &brokers).map_err(Failure::on_stderr)?;
    let now = with_directories(client, &replicas).await?;
    writeln!(
        out,
        "Current partition replica assignment\n{}\n",
        plan::to_json(&now)
    )?;
    writeln!(
        out,
        "Proposed partition reassignment configuration\n{}",
        plan::to_json(&proposed)
    )?;
    Ok(())
}

fn read_plan(args: &ReassignArgs) -> Result<ReassignmentPlan, Failure> {
    let path = args.reassignment_json_file.clone().unwrap_or_default();
    plan::parse(&json_file::read(&path)?).map_err(Failure::on_stderr)
}

async fn execute(client: &Client, args: &ReassignArgs, out: &mut Output) -> Result<(), Failure> {
    let plan = read_plan(args)?;
    let rate = args.throttle.unwrap_or(-1);
    let directory_rate = args.replica_alter_log_dirs_throttle.unwrap_or(-1);
    let timeout = Duration::from_millis(args.timeout);

    let moving = client.list_reassignments().await?;
    if !moving.is_empty() && !args.additional {
        return Err(Failure::on_stderr(format!(
            "another reassignment is still running. Pass --additional to start this one anyway, or \
             to change the throttle. Partitions being moved: {}",
            throttle::partition_names(&moving)
        )));
    }

    // Every broker and partition in the plan must exist.
    let known = broker_racks(client).await?;
    let named = plan.values().flat_map(|assignment| &assignment.replicas);
    if let Some(id) = named.into_iter().find(|id| !known.contains_key(id)) {
        return Err(Failure::on_stderr(format!("Unknown broker id {id}")));
    }
    let replicas = current_replicas(client, &topics_of(&plan)).await?;
    for tp in plan.keys() {
        if !replicas.keys().any(|known| known.topic == tp.topic) {
            return Err(unknown_topic_error(format!(
                "there is no topic named {}",
                tp.topic
            )));
        }
        if !replicas.contains_key(tp) {
            return Err(unknown_topic_error(format!("there is no partition {tp}")));
        }
    }

    let affected: ReplicaMap = replicas
        .into_iter()
        .filter(|(tp, _)| plan.contains_key(tp))
        .collect();
    let before = with_directories(client, &affected).await?;
    writeln!(
        out,
        "Current partition replica assignment\n\n{}\n\nTo roll back, pass the JSON above as \
         --reassignment-json-file.",
        plan::to_json(&before)
    )?;

    if rate >= 0 || directory_rate >= 0 {
        writeln!(
            out,
            "Warning: the throttle stays in place until you run --verify after the reassignment \
             has finished."
        )?;
    }
    if rate >= 0 {
        let moves = throttle::moves(&plan, &affected, &moving);
        throttle::limit_replication(client, &moves, rate, out).await?;
    }
    if directory_rate >= 0 {
        let brokers = requested_directories(&plan).into_keys().collect();
        throttle::limit_directory_moves(client, brokers, directory_rate, out).await?;
    }

    let targets = plan
        .iter()
        .map(|(tp, assignment)| (tp.clone(), Some(assignment.replicas.clone())));
    let allow_factor_change = !args.disallow_replication_factor_change;
    let results = client
        .alter_reassignments(&targets.collect(), allow_factor_change)
        .await?;
    let failed: Vec<String> = results
        .iter()
        .filter_map(|(tp, result)| {
            result
                .as_ref()
                .err()
                .map(|error| format!("{tp}: {}", describe_error(error)))
        })
        .collect();
    if !failed.is_empty() {
        return Err(Failure::on_stderr(format!(
            "some partitions could not be reassigned:\n{}",
            failed.join("\n")
        )));
    }

    let names: Vec<&TopicPartition> = plan.keys().collect();
    writeln!(
        out,
        "Successfully started partition reassignment{} for {}",
        if plan.len() == 1 { "" } else { "s" },
        join(&names, ",")
    )?;
    move_directories(client, &plan, timeout, out).await
}

/// Returns the explicitly requested log directories, grouped by broker.
fn requested_directories(
    plan: &ReassignmentPlan,
) -> BTreeMap<i32, BTreeMap<TopicPartition, String>> {
    let mut requested: BTreeMap<i32, BTreeMap<TopicPartition, String>> = BTreeMap::new();
    for (tp, assignment) in plan {
        for (id, path) in assignment.replicas.iter().zip(&assignment.directories) {
            if path != ANY_DIRECTORY {
                requested
                    .entry(*id)
                    .or_default()
                    .insert(tp.clone(), path.clone());
            }
        }
    }
    requested
}

async fn move_directories(
    client: &Client,
    plan: &ReassignmentPlan,
    timeout: Duration,
    out: &mut Output,
) -> Result<(), Failure> {
    let deadline = Instant::now() + timeout;
    for (broker, mut remaining) in requested_directories(plan) {
        while !remaining.is_empty() {
            for (tp, result) in client.alter_replica_log_dirs(broker, &remaining).await? {
                match result {
                    Ok(()) => {
                        let path = remaining.remove(&tp).unwrap_or_default();
                        writeln!(
                            out,
                            "Successfully started moving log directory to {path} for replica {tp} \
                             with broker {broker} "
                        )?;
                    }
                    // The replica has not been created on this broker yet; retry.
                    Err(error) if error.code() == Some(ErrorCode::ReplicaNotAvailable) => {}
                    Err(error) => {
                        return Err(Failure::on_stderr(format!(
                            "Failed to alter dir for {tp}-{broker}: {}",
                            describe_error(&error)
                        )));
                    }
                }
            }
            if remaining.is_empty() {
                break;
            }

            if Instant::now() >= deadline {
                let names: Vec<String> = remaining
                    .keys()
                    .map(|tp| format!("{tp}-{broker}"))
                    .collect();
                return Err(Failure::on_stderr(format!(
                    "the log directory move{} did not start within --timeout: {}",
                    if names.len() == 1 { "" } else { "s" },
                    names.join(",")
                )));
            }
            sleep(RETRY_BACKOFF).await;
        }
    }
    Ok(())
}

/// Returns a partition's status line, and whether it is still being moved.
fn status(
    tp: &TopicPartition,
    assignment: &ReplicaAssignment,
    now: &[i32],
    moving: Option<&Reassignment>,
) -> (String, bool) {
    let done = now == assignment.replicas;
    let text = match (moving, done) {
        (Some(_), _) => format!("Reassignment of partition {tp} is still in progress."),
        (None, true) => format!("Reassignment of partition {tp} is completed."),
        (None, false) => format!(
            "There is no active reassignment of partition {tp}, but replica set is {} rather than \
             {}.",
            join(now, ","),
            join(&assignment.replicas, ",")
        ),
    };
    (text, moving.is_some())
}

async fn verify(client: &Client, args: &ReassignArgs, out: &mut Output) -> Result<(), Failure> {
    let plan = read_plan(args)?;
    let moving = client.list_reassignments().await?;
    let replicas = current_replicas(client, &topics_of(&plan)).await?;
    writeln!(out, "Status of partition reassignment:")?;
    let mut is_moving = false;
    for (tp, assignment) in &plan {
        let now = replicas.get(tp).map_or(&[][..], Vec::as_slice);
        let (text, moves) = status(tp, assignment, now, moving.get(tp));
        is_moving |= moves;
        if !moves && now != assignment.replicas {
            mark_failed();
        }
        writeln!(out, "{text}")?;
    }
    is_moving |= verify_directories(client, &plan, &moving, out).await?;
    if args.preserve_throttles || is_moving || !moving.is_empty() {
        return Ok(());
    }
    if requested_directories(&plan).is_empty() {
        writeln!(out)?;
    }
    throttle::clear(client, &plan, &moving, out).await
}

type DirectoryMap = BTreeMap<TopicPartition, String>;

/// Returns the log directories of a broker's current replicas and of its future replicas. Both are
/// empty unless the broker is among the `live` ones.
async fn replica_directories(
    client: &Client,
    live: &BrokerRacks,
    broker: i32,
) -> Result<(DirectoryMap, DirectoryMap), Failure> {
    let mut current = DirectoryMap::new();
    let mut future = DirectoryMap::new();
    if live.contains_key(&broker) {
        for directory in client.describe_log_dirs(broker).await? {
            for replica in directory.replicas {
                let paths = if replica.is_future {
                    &mut future
                } else {
                    &mut current
                };
                paths.insert(replica.partition, directory.path.clone());
            }
        }
    }
    Ok((current, future))
}

/// Prints the status of each log directory move. Returns whether any is still in progress.
async fn verify_directories(
    client: &Client,
    plan: &ReassignmentPlan,
    moving: &BTreeMap<TopicPartition, Reassignment>,
    out: &mut Output,
) -> Result<bool, Failure> {
    let known = broker_racks(client).await?;
    let mut is_moving = false;
    for (broker, requested) in requested_directories(plan) {
        let (current_dirs, future_dirs) = replica_directories(client, &known, broker).await?;
        for (tp, target) in requested {
            let current = current_dirs.get(&tp);
            let future = future_dirs.get(&tp);
            // A replica that is still on its way to the broker has no directory yet.
            if future.or(current) != Some(&target) && !moving.contains_key(&tp) {
                mark_failed();
            }

            let text = match (current, future) {
                (_, Some(to)) if *to == target => {
                    is_moving = true;
                    format!("Reassignment of replica {tp}-{broker} is still in progress.")
                }
                (_, Some(to)) => {
                    is_moving = true;
                    format!(
                        "Partition {tp} on broker {broker} is being moved to log dir {to} instead \
                         of {target}."
                    )
                }
                (Some(path), None) if *path == target => {
                    format!("Reassignment of replica {tp}-{broker} completed successfully.")
                }
                (Some(path), None) => format!(
                    "Partition {tp} on broker {broker} is not being moved from log dir {path} to \
                     {target}."
                ),
                (None, None) => format!(
                    "Partition {tp} cannot be found in any live log directory on broker {broker}."
                ),
            };
            writeln!(out, "{text}")?;
        }
    }
    Ok(is_moving)
}

async fn cancel(client: &Client, args: &ReassignArgs, out: &mut Output) -> Result<(), Failure> {
    let plan = read_plan(args)?;
    let moving = client.list_reassignments().await?;
    let active = plan.keys().filter(|tp| moving.contains_key(tp));
    let targets = BTreeMap::from_iter(active.map(|tp| (tp.clone(), None)));
    if targets.is_empty() {
        writeln!(
            out,
            "None of the specified partition reassignments are active."
        )?;
    } else {
        let mut cancelled = Vec::new();
        let mut failed = Vec::new();
        for (tp, result) in client.alter_reassignments(&targets, true).await? {
            match result {
                Ok(()) => cancelled.push(tp),
                Err(error) => failed.push(format!("{tp}: {}", describe_error(&error))),
            }
        }
        report_cancelled(client, cancelled, out).await?;
        if !failed.is_empty() {
            return Err(Failure::on_stderr(format!(
                "some reassignments could not be cancelled:\n{}",
                failed.join("\n")
            )));
        }
    }
    cancel_directory_moves(client, &plan, out).await?;
    if args.preserve_throttles {
        return Ok(());
    }
    let mut remaining = client.list_reassignments().await?;
    // A cancelled move is listed until its original replicas are restored.
    remaining.retain(|tp, _| !targets.contains_key(tp));
    throttle::clear(client, &plan, &remaining, out).await
}

async fn report_cancelled(
    client: &Client,
    mut cancelled: Vec<TopicPartition>,
    out: &mut Output,
) -> Result<(), Failure> {
    if cancelled.is_empty() {
        return Ok(());
    }
    writeln!(
        out,
        "Successfully cancelled partition reassignment{} for: {}",
        if cancelled.len() == 1 { "" } else { "s" },
        join(&cancelled, ",")
    )?;
    let moving = client.list_reassignments().await?;
    cancelled.retain(|tp| moving.contains_key(tp));
    if !cancelled.is_empty() {
        writeln!(
            out,
            "Warning: the original replicas of {} are not restored yet. `millrace-balancer.sh \
             status` shows what blocks that.",
            join(&cancelled, ",")
        )?;
    }
    Ok(())
}

/// Cancels the plan's moves between log directories, by requesting each replica's current one.
async fn cancel_directory_moves(
    client: &Client,
    plan: &ReassignmentPlan,
    out: &mut Output,
) -> Result<(), Failure> {
    // A plan without directories needs no broker, so a controller can cancel it.
    let directories = requested_directories(plan);
    if directories.is_empty() {
        return Ok(());
    }

    let known = broker_racks(client).await?;
    for (broker, requested) in directories {
        let (mut current, future) = replica_directories(client, &known, broker).await?;
        current.retain(|tp, _| requested.contains_key(tp) && future.contains_key(tp));
        if current.is_empty() {
            continue;
        }
        for (tp, result) in client.alter_replica_log_dirs(broker, &current).await? {
            result?;
            writeln!(
                out,
                "Cancelled the log directory move of replica {tp}-{broker}."
            )?;
        }
    }
    Ok(())
}

async fn list_active(client: &Client, out: &mut Output) -> Result<(), Failure> {
    let moving = client.list_reassignments().await?;
    if moving.is_empty() {
        return Ok(writeln!(out, "No partition reassignments found.")?);
    }
    writeln!(out, "Current partition reassignments:")?;
    for (tp, reassignment) in moving {
        write!(
            out,
            "{tp}: replicas: {}.",
            join(&reassignment.replicas, ",")
        )?;
        for (label, ids) in [
            ("adding", &reassignment.adding),
            ("removing", &reassignment.removing),
        ] {
            if !ids.is_empty() {
                write!(out, " {label}: {}.", join(ids, ","))?;
            }
        }
        writeln!(out)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_compares_current_and_target_replicas() {
        let tp = TopicPartition::new("a", 0);
        let assignment = ReplicaAssignment {
            replicas: vec![2],
            directories: vec![ANY_DIRECTORY.to_owned()],
        };
        let dirs =
            |now: &[i32], moving: Option<&Reassignment>| status(&tp, &assignment, now, moving).0;
        assert_eq!(
            dirs(&[2], None),
            "Reassignment of partition a-0 is completed."
        );
        assert_eq!(
            dirs(&[1], None),
            "There is no active reassignment of partition a-0, but replica set is 1 rather than 2."
        );
        assert_eq!(
            dirs(&[1], Some(&Reassignment::default())),
            "Reassignment of partition a-0 is still in progress."
        );
    }
}
