#!/usr/bin/env bash
# Checks Kafka's command line tools against groups that use the consumer group protocol (KIP-848,
# group.protocol=consumer).
#
# Usage: newer-tools.sh BOOTSTRAP PEER
set -uo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
topic=$run_id-newer group=$run_id-newer-group
echo "# Kafka's tools $KAFKA_VERSION, group.protocol=consumer, against $peer"
consumer_pid= # The console consumer that runs in the background.
stop_consumer() {
    [[ -z $consumer_pid ]] || kill "$consumer_pid" 2>/dev/null
    [[ -z $consumer_pid ]] || wait "$consumer_pid" 2>/dev/null
    consumer_pid=
}
trap 'stop_consumer; rm -rf "$scratch"' EXIT

run_tool $TOOLS.TopicCommand "${server[@]}" --create --topic "$topic" --partitions 2 </dev/null
seq 1 100 >"$scratch/lines"
run_tool $TOOLS.ConsoleProducer "${server[@]}" --topic "$topic" --sync <"$scratch/lines"
console=("$TOOLS.consumer.ConsoleConsumer" "${server[@]}" --topic "$topic" --group "$group"
    --consumer-property group.protocol=consumer)
expect_output "console consumer: reads all records with group.protocol=consumer" \
    'Processed a total of 100 messages' -- \
    "${console[@]}" --from-beginning --max-messages 100 --timeout-ms 60000
groups=("$TOOLS.consumer.group.ConsumerGroupCommand" "${server[@]}")
expect_output "consumer groups: --type consumer lists the group" "^$group +Consumer *$" -- \
    "${groups[@]}" --list --type consumer
expect_output "consumer groups: lists the group's type and state" "^$group +Consumer +Empty *$" -- \
    "${groups[@]}" --list --type --state
run_tool "${groups[@]}" --list --type classic </dev/null
((code == 0)) && ! grep -q "^$group" <<<"$out"
report "consumer groups: --type classic omits the group"
expect_output "consumer groups: describes an empty group" "has no active members" \
    "^$group +$topic +[01] +[0-9]+ +[0-9]+ +0 +- " -- \
    "${groups[@]}" --describe --group "$group"

# Use exec so that $! is the process ID of the JVM and not of a subshell.
(. "$PEERS_HOME/peers.sh" && exec java -Xmx256M -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
    -Dlog4j2.configurationFile="$PEERS_HOME/log4j2-tools.yaml" \
    -cp "$KAFKA_JARS/*" "${console[@]}" \
    --consumer-property client.id=console --consumer-property group.instance.id=one) \
    >"$scratch/console" 2>&1 </dev/null &
consumer_pid=$!
for _ in $(seq 40); do
    run_tool "${groups[@]}" --describe --group "$group" --state </dev/null
    grep -Eq ' Stable +1 *$' <<<"$out" && break
done
expect_output "consumer groups: --state shows the assignor and the member count" \
    "^$group +\S+ +\([0-9]+\) +uniform +Stable +1 *$" -- \
    "${groups[@]}" --describe --group "$group" --state
expect_output "consumer groups: --state --verbose shows the epochs" \
    '^GROUP +COORDINATOR \(ID\) +ASSIGNMENT-STRATEGY +STATE +GROUP-EPOCH +TARGET-ASSIGNMENT-EPOCH +#MEMBERS' \
    "^$group +\S+ +\([0-9]+\) +uniform +Stable +([0-9]+) +\1 +1 *$" -- \
    "${groups[@]}" --describe --group "$group" --state --verbose
expect_output "consumer groups: --members shows the members" \
    '^GROUP +CONSUMER-ID +GROUP-INSTANCE-ID +HOST +CLIENT-ID +#PARTITIONS' \
    "^$group +\S+ +one +/127.0.0.1 +console +2 *$" -- \
    "${groups[@]}" --describe --group "$group" --members
expect_output "consumer groups: --members --verbose shows the epochs and both assignments" \
    '^GROUP +CONSUMER-ID +.*CURRENT-EPOCH +CURRENT-ASSIGNMENT +TARGET-EPOCH +TARGET-ASSIGNMENT' \
    "^$group +\S+ +one +/127.0.0.1 +console +2 +([0-9]+) +$topic:0,1 +\1 +$topic:0,1" -- \
    "${groups[@]}" --describe --group "$group" --members --verbose
expect_output "consumer groups: --offsets shows each partition's offset and owner" \
    "^$group +$topic +[01] +[0-9]+ +[0-9]+ +0 +\S+ +/127.0.0.1 +console" -- \
    "${groups[@]}" --describe --group "$group" --offsets
expect_output "consumer groups: cannot reset the offsets of a group that has members" \
    "^Error: Assignments can only be reset if the group '$group' is inactive" -- \
    "${groups[@]}" --reset-offsets --group "$group" --topic "$topic" --to-earliest --execute
expect_output "consumer groups: cannot delete a group that has members" \
    "Group '$group' could not be deleted due to:.*GroupNotEmptyException" -- \
    "${groups[@]}" --delete --group "$group"
expect_output "consumer groups: cannot delete the offsets of a subscribed topic" \
    "Consumer group '$group' is actively subscribed|actively subscribed" -- \
    "${groups[@]}" --delete-offsets --group "$group" --topic "$topic"
stop_consumer
# The static member remains in its group until its session expires, so the checks that need an empty
# group use a new one.
group=$run_id-newer-reset
run_tool $TOOLS.consumer.ConsoleConsumer "${server[@]}" --topic "$topic" --group "$group" \
    --consumer-property group.protocol=consumer --from-beginning --max-messages 100 \
    --timeout-ms 60000 </dev/null
for p in 0 1; do pattern[p]="^$group +$topic +$p +0 *$"; done
expect_output "consumer groups: --dry-run previews an offset reset" "${pattern[@]}" -- \
    "${groups[@]}" --reset-offsets --group "$group" --topic "$topic" --to-earliest --dry-run
expect_output "consumer groups: resets the offsets to the earliest" "${pattern[@]}" -- \
    "${groups[@]}" --reset-offsets --group "$group" --topic "$topic" --to-earliest --execute
expect_output "console consumer: reads all records again after the reset" \
    'Processed a total of 100 messages' -- \
    $TOOLS.consumer.ConsoleConsumer "${server[@]}" --topic "$topic" --group "$group" \
    --consumer-property group.protocol=consumer --max-messages 100 --timeout-ms 60000
expect_output "consumer groups: deletes a group's offsets" "^$topic +0 +Successful" -- \
    "${groups[@]}" --delete-offsets --group "$group" --topic "$topic:0"
expect_output "consumer groups: deletes a group" \
    "Deletion of requested consumer groups \('$group'\) was successful" -- \
    "${groups[@]}" --delete --group "$group"
expect_output "consumer perf: reads with group.protocol=consumer" '^[-0-9: ,.]+, 100, ' -- \
    $TOOLS.ConsumerPerformance "${server[@]}" --topic "$topic" --num-records 100 --timeout 60000 \
    --group "$run_id-perf" --command-property group.protocol=consumer
finish
