import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.FencedInstanceIdException;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.errors.UnreleasedInstanceIdException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * A group member that prints one line for each assignment, fetch and commit. The suite in
 * e2e/compatibility/clients/groups starts it and defines its arguments and output lines.
 */
public final class GroupMember implements ConsumerRebalanceListener {
    private static final Map<String, String> ASSIGNORS = Map.of(
            "range", "org.apache.kafka.clients.consumer.RangeAssignor",
            "cooperative-sticky", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor");
    /**
     * An assignor name with this prefix selects a broker-side assignor and group.protocol=consumer.
     */
    private static final String REMOTE_PREFIX = "remote-";

    private final KafkaConsumer<byte[], byte[]> consumer;
    private final String name;

    private GroupMember(String[] args) {
        name = args[2];
        Map<String, Object> settings = new HashMap<>(Map.of(
                "bootstrap.servers",
                args[0],
                "group.id",
                args[1],
                "client.id",
                name,
                "metadata.max.age.ms",
                2000,
                "auto.offset.reset",
                "earliest",
                "enable.auto.commit",
                false,
                "allow.auto.create.topics",
                false));
        boolean consumerProtocol = args[4].startsWith(REMOTE_PREFIX);
        if (consumerProtocol) {
            // With the consumer protocol, the broker sets the session timeout and heartbeats.
            settings.putAll(Map.of(
                    "group.protocol",
                    "consumer",
                    "group.remote.assignor",
                    args[4].substring(REMOTE_PREFIX.length())));
        } else {
            settings.putAll(Map.of(
                    "partition.assignment.strategy",
                    ASSIGNORS.get(args[4]),
                    "session.timeout.ms",
                    args[5],
                    "heartbeat.interval.ms",
                    500));
        }
        if (!args[6].equals("-")) {
            settings.put("group.instance.id", args[6]);
        }
        consumer = new KafkaConsumer<>(
                settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        if (!args[3].startsWith("^")) {
            consumer.subscribe(java.util.List.of(args[3].split(",")), this);
        } else if (consumerProtocol) {
            consumer.subscribe(new SubscriptionPattern(args[3]), this);
        } else {
            consumer.subscribe(java.util.regex.Pattern.compile(args[3]), this);
        }
    }

    public static void main(String[] args) throws Exception {
        AtomicBoolean leaving = new AtomicBoolean();
        Thread stdinWatcher = new Thread(() -> {
            try {
                System.in.read();
            } catch (java.io.IOException closed) {
                // A read error also counts as the signal to leave.
            }
            leaving.set(true);
        });
        stdinWatcher.setDaemon(true);
        stdinWatcher.start();
        GroupMember member = new GroupMember(args);
        try {
            while (!leaving.get()) {
                member.pollAndCommit();
            }
        } catch (FencedInstanceIdException | UnreleasedInstanceIdException fenced) {
            report("fenced", fenced.getClass().getSimpleName());
            Runtime.getRuntime().halt(3);
        }
        member.consumer.close();
        report("left");
        System.exit(0);
    }

    private void pollAndCommit() {
        ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofMillis(200));
        int generation = consumer.groupMetadata().generationId();
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        for (TopicPartition partition : records.partitions()) {
            var partitionRecords = records.records(partition);
            ConsumerRecord<byte[], byte[]> first = partitionRecords.getFirst();
            ConsumerRecord<byte[], byte[]> last = partitionRecords.getLast();
            report(
                    "read",
                    generation,
                    partition.topic(),
                    partition.partition(),
                    first.offset(),
                    last.offset());
            offsets.put(partition, new OffsetAndMetadata(last.offset() + 1, "by " + name));
        }
        if (offsets.isEmpty()) {
            return;
        }
        try {
            consumer.commitSync(offsets, Duration.ofSeconds(30));
            offsets.forEach((p, o) ->
                    report("committed", generation, p.topic(), p.partition(), o.offset()));
        } catch (CommitFailedException | RebalanceInProgressException | RetriableException error) {
            report("refused", error.getClass().getSimpleName());
        }
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> added) {
        report(
                "assigned",
                consumer.groupMetadata().generationId(),
                consumer.groupMetadata().memberId(),
                format(consumer.assignment()));
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
        report("revoked", format(revoked));
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> lost) {
        report("lost", format(lost));
    }

    private static String format(Collection<TopicPartition> partitions) {
        return partitions.isEmpty()
                ? "-"
                : partitions.stream()
                        .map(p -> p.topic() + ":" + p.partition())
                        .collect(Collectors.joining(","));
    }

    private static synchronized void report(Object... words) {
        System.out.println(java.util.Arrays.stream(words)
                .map(String::valueOf)
                .collect(Collectors.joining(" ")));
        System.out.flush();
    }
}
