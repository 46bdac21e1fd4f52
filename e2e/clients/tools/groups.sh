#!/usr/bin/env bash
# Checks Kafka's command line tools that consume in a classic consumer group.
#
# Usage: groups.sh BOOTSTRAP PEER
set -uo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
topic=$run_id-groups
echo "# Kafka's tools $KAFKA_VERSION, in groups, against $peer"

run_tool $TOOLS.TopicCommand "${server[@]}" --create --topic "$topic" --partitions 2 </dev/null
expect_output "producer perf: fills the topic" '^5000 records sent' -- \
    $TOOLS.ProducerPerformance "${server[@]}" --topic "$topic" --num-records 5000 \
    --record-size 200 --throughput -1
expect_output "consumer perf: reads all records" \
    '^start.time, end.time, data.consumed.in.MB, MB.sec' '^[-0-9: ,.]+, 5000, ' -- \
    $TOOLS.ConsumerPerformance "${server[@]}" --topic "$topic" --num-records 5000 --timeout 60000
expect_output "console consumer: reads from the beginning in a group" \
    'Processed a total of 5000 messages' -- \
    $TOOLS.consumer.ConsoleConsumer "${server[@]}" --topic "$topic" --from-beginning \
    --max-messages 5000 --timeout-ms 60000 --group "$run_id-group"
groups=("$TOOLS.consumer.group.ConsumerGroupCommand" "${server[@]}")
expect_output "consumer groups: lists the group" "^$run_id-group$" -- "${groups[@]}" --list
expect_output "consumer groups: describes the committed offsets and a lag of 0" \
    "^$run_id-group +$topic +[01] +[0-9]+ +[0-9]+ +0 " -- \
    "${groups[@]}" --describe --group "$run_id-group"
finish
