#!/usr/bin/env bash
# Checks Kafka's command line tools that do not need a consumer group.
#
# Usage: tools.sh BOOTSTRAP PEER
set -uo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
topic=$run_id-a
echo "# Kafka's tools $KAFKA_VERSION against $peer"

topics=("$TOOLS.TopicCommand" "${server[@]}")
expect_output "topics: creates a topic" "^Created topic $topic\.$" -- \
    "${topics[@]}" --create --topic "$topic" --partitions 2 --replication-factor 1 \
    --config retention.ms=99000
expect_error "topics: creating an existing topic fails" "Topic '$topic' already exists" \
    "${topics[@]}" --create --topic "$topic"
expect_output "topics: --if-not-exists skips an existing topic" -- \
    "${topics[@]}" --create --if-not-exists --topic "$topic"
expect_error "topics: an invalid name is rejected" 'InvalidTopicException' \
    "${topics[@]}" --create --topic 'bad name'
expect_error "topics: more replicas than brokers are rejected" 'InvalidReplicationFactorException' \
    "${topics[@]}" --create --topic "$run_id-rf" --replication-factor 5
expect_error "topics: an invalid config is rejected" 'InvalidConfigurationException|Invalid value' \
    "${topics[@]}" --create --topic "$run_id-cfg" --config retention.ms=soon
expect_output "topics: lists the topic" "^$topic$" -- "${topics[@]}" --list
tab=$'\t'
expect_output "topics: describes the topic and each partition" \
    "^Topic: $topic${tab}TopicId: [A-Za-z0-9_-]{22}${tab}PartitionCount: 2${tab}ReplicationFactor: 1${tab}Configs: .*retention.ms=99000" \
    "^${tab}Topic: $topic${tab}Partition: 0${tab}Leader: [0-9]+${tab}Replicas: [0-9]+${tab}Isr: [0-9]+" \
    "^${tab}Topic: $topic${tab}Partition: 1${tab}Leader: [0-9]+" -- \
    "${topics[@]}" --describe --topic "$topic"
expect_error "topics: describing an unknown topic fails" "Topic '$run_id-none' does not exist" \
    "${topics[@]}" --describe --topic "$run_id-none"
expect_output "topics: adds partitions" -- "${topics[@]}" --alter --topic "$topic" --partitions 3
expect_error "topics: reducing the partition count fails" \
    'InvalidPartitionsException|would not be an increase|currently has' \
    "${topics[@]}" --alter --topic "$topic" --partitions 1
expect_output "topics: --unavailable-partitions succeeds" -- \
    "${topics[@]}" --describe --unavailable-partitions --topic "$topic"

seq 1 200 | sed 's/.*/key&:value&/' >"$scratch/lines"
console_topic=$run_id-console
run_tool $TOOLS.TopicCommand "${server[@]}" --create --topic "$console_topic" </dev/null
for compression in none gzip snappy lz4 zstd; do
    run_tool $TOOLS.ConsoleProducer "${server[@]}" --topic "$console_topic" \
        --compression-codec "$compression" --reader-property parse.key=true \
        --reader-property key.separator=: <"$scratch/lines"
    ((code == 0))
    report "console producer: sends lines with keys, $compression"
done
run_tool $TOOLS.consumer.ConsoleConsumer "${server[@]}" --topic "$console_topic" --partition 0 \
    --offset earliest --max-messages 1000 --timeout-ms 60000 --formatter-property print.key=true \
    --formatter-property key.separator=: </dev/null
out=$(grep -v '^Processed a total of' <<<"$out")
expect_exact_output "console consumer: prints all records in order" \
    "$(for _ in 1 2 3 4 5; do cat "$scratch/lines"; done)"
expect_output "console consumer: starts at an offset and prints the record metadata" \
    'CreateTime:[0-9]+.Partition:0.Offset:500.NO_HEADERS.value101$' \
    'Processed a total of 1 messages' -- \
    $TOOLS.consumer.ConsoleConsumer "${server[@]}" --topic "$console_topic" --partition 0 \
    --offset 500 --max-messages 1 --timeout-ms 60000 --formatter-property print.timestamp=true \
    --formatter-property print.partition=true --formatter-property print.offset=true \
    --formatter-property print.headers=true
run_tool $TOOLS.ConsoleProducer "${server[@]}" --topic "$run_id-auto-created" \
    --sync <<<'auto-created'
run_tool $TOOLS.consumer.ConsoleConsumer "${server[@]}" --topic "$run_id-auto-created" \
    --partition 0 --offset earliest --max-messages 1 --timeout-ms 60000 </dev/null
grep -qx 'auto-created' <<<"$out"
report "console producer: creates a nonexistent topic"

expect_output "producer perf: sends the requested number of records" \
    '^5000 records sent, .* records/sec .* ms avg latency.* ms 99th' -- \
    $TOOLS.ProducerPerformance "${server[@]}" --topic "$topic" --num-records 5000 \
    --record-size 200 --throughput -1
expect_output "end-to-end latency: reports the average and percentiles" '^Avg latency: ' \
    '^Percentiles: ' -- \
    $TOOLS.EndToEndLatency "${server[@]}" --topic "$run_id-latency" --num-records 50 \
    --producer-acks all --record-size 100

offsets=("$TOOLS.GetOffsetShell" "${server[@]}" --topic "$console_topic")
expect_output "get-offsets: returns the end offset by default" "^$console_topic:0:1000$" -- \
    "${offsets[@]}"
expect_output "get-offsets: returns the earliest offset" "^$console_topic:0:0$" -- \
    "${offsets[@]}" --time earliest
expect_output "get-offsets: returns the offset with the highest timestamp" \
    "^$console_topic:0:[0-9]+$" -- \
    "${offsets[@]}" --time max-timestamp
expect_output "get-offsets: looks up an offset by timestamp" "^$console_topic:0:0$" -- \
    "${offsets[@]}" --time 1000
expect_output "get-offsets: returns the earliest local offset" "^$console_topic:0:0$" -- \
    "${offsets[@]}" --time earliest-local

printf '{"partitions": [{"topic": "%s", "partition": 0, "offset": 600}], "version": 1}\n' \
    "$console_topic" >"$scratch/delete.json"
expect_output "delete-records: reports the new low watermark" \
    "^partition: $console_topic-0${tab}low_watermark: 600$" -- \
    $TOOLS.DeleteRecordsCommand "${server[@]}" --offset-json-file "$scratch/delete.json"
expect_output "get-offsets: the earliest offset reflects the deletion" "^$console_topic:0:600$" -- \
    "${offsets[@]}" --time earliest
printf '{"partitions": [{"topic": "%s", "partition": 0, "offset": 5000}], "version": 1}\n' \
    "$console_topic" >"$scratch/delete.json"
expect_output "delete-records: an offset beyond the log end is rejected" \
    "partition: $console_topic-0${tab}error: .*OffsetOutOfRangeException" -- \
    $TOOLS.DeleteRecordsCommand "${server[@]}" --offset-json-file "$scratch/delete.json"

configs=(kafka.admin.ConfigCommand "${server[@]}" --entity-type topics --entity-name "$topic")
expect_output "configs: sets topic configs" "^Completed updating config for topic $topic\.$" -- \
    "${configs[@]}" --alter --add-config retention.ms=77000,max.message.bytes=5000
expect_output "configs: describes the configs that were set" \
    "^Dynamic configs for topic $topic are:" \
    'retention.ms=77000 sensitive=false synonyms=\{DYNAMIC_TOPIC_CONFIG:retention.ms=77000' \
    'max.message.bytes=5000' -- \
    "${configs[@]}" --describe
expect_output "configs: --all includes the defaults" \
    'cleanup.policy=delete sensitive=false synonyms=\{DEFAULT_CONFIG' \
    'compression.type=producer' -- \
    "${configs[@]}" --describe --all
expect_output "configs: deletes a config" "^Completed updating config for topic $topic\.$" -- \
    "${configs[@]}" --alter --delete-config retention.ms
expect_error "configs: an invalid value is rejected" 'Invalid value soon' \
    "${configs[@]}" --alter --add-config retention.ms=soon
expect_error "configs: an unknown config is rejected" \
    'InvalidConfigurationException|Unknown topic config' \
    "${configs[@]}" --alter --add-config no.such=1
node=$(timeout 60 bash -c '. "$0"; kafka_tool "$@"' "$PEERS_HOME/peers.sh" \
    "${topics[@]}" --describe --topic "$topic" </dev/null |
    sed -n 's/.*Partition: 0.*Leader: \([0-9]*\).*/\1/p')
expect_output "configs: describes the broker" "^All configs for broker $node are:" \
    'message.max.bytes=1048588' 'num.partitions=1' -- \
    kafka.admin.ConfigCommand "${server[@]}" --entity-type brokers --entity-name "$node" \
    --describe --all

expect_output "log-dirs: describes a topic's partitions" \
    "\"partition\":\"$console_topic-0\",\"size\":[1-9][0-9]*,\"offsetLag\":0,\"isFuture\":false" -- \
    $TOOLS.LogDirsCommand "${server[@]}" --describe --topic-list "$console_topic"
expect_output "cluster: prints the cluster ID" '^Cluster ID: [A-Za-z0-9_-]{22}$' -- \
    $TOOLS.ClusterTool cluster-id "${server[@]}"
expect_output "cluster: lists the endpoints" "${bootstrap##*:}" -- \
    $TOOLS.ClusterTool list-endpoints "${server[@]}"
expect_output "broker-api-versions: lists the supported and usable API versions" \
    "^$bootstrap \(id: $node .*-> \(" 'Produce\(0\): 0 to 13 \[usable: 13\]' \
    'Fetch\(1\): 4 to 18 \[usable: 18\]' 'Metadata\(3\): 0 to 13 \[usable: 13\]' \
    'ApiVersions\(18\): 0 to [45] \[usable: 4\]' -- \
    $TOOLS.BrokerApiVersionsCommand "${server[@]}"
expect_output "transactions: describes a partition's producers" \
    'ProducerId.*ProducerEpoch.*LatestCoordinatorEpoch.*LastSequence' '^[0-9]+ *.0' -- \
    $TOOLS.TransactionsCommand "${server[@]}" describe-producers --topic "$console_topic" \
    --partition 0

transactions=("$TOOLS.TransactionsCommand" "${server[@]}")
transactional_id=$run_id-transactional
expect_output "producer-perf-test: sends in transactions" '^100 records sent' -- \
    $TOOLS.ProducerPerformance "${server[@]}" --topic "$topic" --num-records 100 \
    --record-size 10 --throughput -1 --transactional-id "$transactional_id"
expect_output "transactions: lists a transactional ID" \
    "^$transactional_id$tab$node *${tab}[0-9]+ *${tab}CompleteCommit" -- \
    "${transactions[@]}" list --transactional-id-pattern "$run_id-.*"
expect_output "transactions: searches a broker for hanging transactions" '^Topic.*StartOffset' -- \
    "${transactions[@]}" find-hanging --broker-id "$node"
expect_output "transactions: terminates a transactional ID" -- \
    "${transactions[@]}" forceTerminateTransaction --transactionalId "$transactional_id"
expect_output "transactions: describes a transactional ID" "$transactional_id$tab.*${tab}Empty" -- \
    "${transactions[@]}" describe --transactional-id "$transactional_id"

expect_output "topics: deletes a topic" -- "${topics[@]}" --delete --topic "$topic"
expect_error "topics: deleting an unknown topic fails" "Topic '$run_id-none' does not exist" \
    "${topics[@]}" --delete --topic "$run_id-none"
expect_output "topics: --if-exists skips an unknown topic" -- \
    "${topics[@]}" --delete --if-exists --topic "$run_id-none"
finish
