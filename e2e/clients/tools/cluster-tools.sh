#!/usr/bin/env bash
# Checks Kafka's command line tools for cluster administration (metadata quorum, features, leader
# election, reassignment, quotas and client metrics), and the verifiable producer and consumer.
#
# Usage: cluster-tools.sh BOOTSTRAP PEER
set -uo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
topic=$run_id-a
echo "# Kafka's cluster tools $KAFKA_VERSION against $peer"

topics=("$TOOLS.TopicCommand" "${server[@]}")
expect_output "topics: creates a topic" "^Created topic $topic\.$" -- \
    "${topics[@]}" --create --topic "$topic" --partitions 2 --replication-factor 1
node=$(timeout 60 bash -c '. "$0"; kafka_tool "$@"' "$PEERS_HOME/peers.sh" \
    "${topics[@]}" --describe --topic "$topic" </dev/null |
    sed -n 's/.*Partition: 0.*Leader: \([0-9]*\).*/\1/p')

quorum=("$TOOLS.MetadataQuorumCommand" "${server[@]}")
expect_output "metadata-quorum: describes the leader, its epoch and the voters" \
    "^LeaderId: +$node$" '^LeaderEpoch: +[0-9]+$' '^HighWatermark: +[0-9]+$' \
    '^MaxFollowerLag: +0$' "^CurrentVoters: +\[\{\"id\": $node" '^CurrentObservers: +\[\]$' -- \
    "${quorum[@]}" describe --status
expect_output "metadata-quorum: describes each voter's log end offset and lag" \
    '^NodeId.*LogEndOffset.*Lag' "^$node .*[0-9]+.*Leader" -- \
    "${quorum[@]}" describe --replication

features=("$TOOLS.FeatureCommand" "${server[@]}")
expect_output "features: describes the supported and finalized versions" \
    '^Feature: metadata.version +SupportedMinVersion: [0-9.]+-IV[0-9]+ +SupportedMaxVersion: .*FinalizedVersionLevel: [0-9.]+-IV[0-9]+ +Epoch: [0-9]+' \
    '^Feature: group.version +SupportedMinVersion: 0 +SupportedMaxVersion: 1 +FinalizedVersionLevel: 1' -- \
    "${features[@]}" describe
expect_output "features: upgrading to the current level succeeds" \
    '^group.version was upgraded to 1\.$' -- \
    "${features[@]}" upgrade --feature group.version=1
expect_error "features: an unknown feature is rejected" \
    'Could not upgrade no.such.feature to 1\. .*Invalid update version 1 for feature no.such.feature' \
    "${features[@]}" upgrade --feature no.such.feature=1
expect_output "features: a downgrade supports --dry-run" \
    '^group.version can be downgraded to 0\.$' -- \
    "${features[@]}" downgrade --feature group.version=0 --dry-run

election=("$TOOLS.LeaderElectionCommand" "${server[@]}")
expect_output "leader-election: a preferred election for all partitions succeeds" -- \
    "${election[@]}" --election-type preferred --all-topic-partitions
expect_output "leader-election: reports that the preferred replica is already the leader" \
    "^Valid replica already elected for partitions $topic-0$" -- \
    "${election[@]}" --election-type preferred --topic "$topic" --partition 0
expect_output "leader-election: reports that no unclean election is needed" \
    "^Valid replica already elected for partitions $topic-1$" -- \
    "${election[@]}" --election-type unclean --topic "$topic" --partition 1
expect_error "leader-election: an unknown topic is rejected" \
    "partition: $run_id-none-0: .*UnknownTopicOrPartitionException" \
    "${election[@]}" --election-type preferred --topic "$run_id-none" --partition 0

reassign=("$TOOLS.reassign.ReassignPartitionsCommand" "${server[@]}")
printf '{"topics": [{"topic": "%s"}], "version": 1}\n' "$topic" >"$scratch/topics.json"
printf '{"version": 1, "partitions": [{"topic": "%s", "partition": 0, "replicas": [%s]}]}\n' \
    "$topic" "$node" >"$scratch/same.json"
printf \
    '{"version": 1, "partitions": [{"topic": "%s", "partition": 0, "replicas": [%s], "log_dirs": ["/no/such/directory"]}]}\n' \
    "$topic" "$node" >"$scratch/directory.json"
printf '{"version": 1, "partitions": [{"topic": "%s", "partition": 0, "replicas": [97]}]}\n' \
    "$topic" >"$scratch/other.json"
expect_output "reassign: generates a proposed assignment" \
    '^Proposed partition reassignment configuration' \
    "\"topic\":\"$topic\",\"partition\":1,\"replicas\":\[$node\],\"log_dirs\":\[\"any\"\]" -- \
    "${reassign[@]}" --generate --topics-to-move-json-file "$scratch/topics.json" \
    --broker-list "$node"
expect_output "reassign: accepts a reassignment to the current replicas" \
    "^Successfully started partition reassignment for $topic-0$" -- \
    "${reassign[@]}" --execute --reassignment-json-file "$scratch/same.json"
expect_output "reassign: --verify reports the reassignment as completed" \
    "^Reassignment of partition $topic-0 is completed\.$" -- \
    "${reassign[@]}" --verify --reassignment-json-file "$scratch/same.json"
expect_output "reassign: --list finds no active reassignment" \
    '^No partition reassignments found\.$' -- \
    "${reassign[@]}" --list
expect_output "reassign: --cancel finds no active reassignment" \
    '^None of the specified partition reassignments are active\.$' -- \
    "${reassign[@]}" --cancel --reassignment-json-file "$scratch/same.json"
expect_error "reassign: an unknown broker is rejected" 'Unknown broker id 97' \
    "${reassign[@]}" --execute --reassignment-json-file "$scratch/other.json"
expect_error "reassign: an unknown log directory is rejected" "Failed to alter dir for $topic-0" \
    "${reassign[@]}" --execute --reassignment-json-file "$scratch/directory.json"

configs=(kafka.admin.ConfigCommand "${server[@]}")
expect_output "quotas: sets a client's quota" \
    "^Completed updating config for client $run_id-c\.$" -- \
    "${configs[@]}" --alter --entity-type clients --entity-name "$run_id-c" \
    --add-config producer_byte_rate=1048576
expect_output "quotas: describes a client's quota" \
    "^Quota configs for client-id '$run_id-c' are producer_byte_rate=1048576\.0$" -- \
    "${configs[@]}" --describe --entity-type clients --entity-name "$run_id-c"
expect_output "quotas: sets a quota for a user's default client" \
    "^Completed updating config for user $run_id-u\.$" -- \
    "${configs[@]}" --alter --user "$run_id-u" --client-defaults \
    --add-config consumer_byte_rate=2048
expect_output "quotas: describes the quota for a user's default client" \
    "^Quota configs for user-principal '$run_id-u', the default client-id are consumer_byte_rate=2048\.0$" -- \
    "${configs[@]}" --describe --entity-type users --entity-name "$run_id-u" --entity-type clients
expect_error "quotas: a fractional byte rate is rejected" 'cannot be a fractional value' \
    "${configs[@]}" --alter --entity-type clients --entity-name "$run_id-c" \
    --add-config producer_byte_rate=0.5
expect_output "quotas: sets a quota for an IP address" \
    "^Completed updating config for ip 127\.0\.9\.9\.$" -- \
    "${configs[@]}" --alter --entity-type ips --entity-name 127.0.9.9 \
    --add-config connection_creation_rate=10
expect_output "quotas: deletes a client's quota" \
    "^Completed updating config for client $run_id-c\.$" -- \
    "${configs[@]}" --alter --entity-type clients --entity-name "$run_id-c" \
    --delete-config producer_byte_rate

metrics=("$TOOLS.ClientMetricsCommand" "${server[@]}")
expect_output "client-metrics: creates a subscription" \
    "^Altered client metrics config for $run_id-m\.$" -- \
    "${metrics[@]}" --alter --name "$run_id-m" --metrics org.apache.kafka.producer. \
    --interval 30000 --match "client_id=$run_id.*"
expect_output "client-metrics: describes the subscription" \
    "^Client metrics configs for $run_id-m are:" '^  interval.ms=30000$' \
    "^  match=client_id=$run_id\.\*$" -- \
    "${metrics[@]}" --describe --name "$run_id-m"
expect_output "client-metrics: lists the subscription" "^$run_id-m$" -- "${metrics[@]}" --list
expect_error "client-metrics: an interval below the minimum is rejected" \
    'Invalid value 7 for interval.ms' \
    "${metrics[@]}" --alter --name "$run_id-m" --interval 7
expect_output "client-metrics: deletes the subscription" \
    "^Deleted client metrics config for $run_id-m\.$" -- \
    "${metrics[@]}" --delete --name "$run_id-m"

expect_output "verifiable producer: reports the acknowledged records" \
    '"name":"producer_send_success","key":"1","value":"7\.1","offset":[0-9]+' \
    '"name":"tool_data","sent":100,"acked":100' -- \
    $TOOLS.VerifiableProducer "${server[@]}" --topic "$topic" --max-messages 100 --value-prefix 7 \
    --repeating-keys 10
expect_output "verifiable consumer: reports the consumed records and its commits" \
    '"name":"partitions_assigned"' '"name":"records_consumed","count":[0-9]+' \
    '"name":"offsets_committed".*"success":true' -- \
    $TOOLS.VerifiableConsumer "${server[@]}" --topic "$topic" --group-id "$run_id-g" \
    --max-messages 100
expect_output "groups: lists the verifiable consumer's group with its type" \
    "^$run_id-g +Classic +consumer" -- \
    $TOOLS.GroupsCommand "${server[@]}" --list
finish
