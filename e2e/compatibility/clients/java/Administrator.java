import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.admin.MemberAssignment;
import org.apache.kafka.clients.admin.MemberDescription;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;

/**
 * A line-based admin client for the suite in e2e/compatibility/clients/groups. Usage: {@code
 * Administrator BOOTSTRAP}.
 *
 * <p>It reads one command per line from stdin. A successful response ends with a line containing
 * only ".". A failed command prints "! CLASS MESSAGE". Partition lists have the form
 * "topic:number,...", and "-" stands for an empty list or a missing value.
 *
 * <pre>
 * describe GROUP            prints "group STATE TYPE EPOCH ASSIGNOR", then for each member
 *                           "member CLIENT MEMBER INSTANCE EPOCH classic|consumer|- OWNED TARGET"
 * offsets GROUP             prints "offset TOPIC PARTITION OFFSET METADATA" for each partition
 * create|grow TOPIC COUNT   returns once every partition has a leader
 * delete TOPIC
 * configure GROUP KEY=VALUE...
 * </pre>
 */
public final class Administrator {
    private static final int TIMEOUT_S = 150;

    private final Admin admin;
    private final List<String> response = new ArrayList<>();

    private Administrator(String bootstrap) {
        // Keep the timeouts short. The caller retries while the broker is down.
        admin = Admin.create(Map.of(
                "bootstrap.servers",
                bootstrap,
                "default.api.timeout.ms",
                20_000,
                "request.timeout.ms",
                10_000,
                "reconnect.backoff.max.ms",
                500));
    }

    public static void main(String[] args) throws Exception {
        Administrator administrator = new Administrator(args[0]);
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line = commands.readLine(); line != null; line = commands.readLine()) {
            administrator.response.clear();
            try {
                administrator.execute(line.split(" "));
                administrator.response.forEach(System.out::println);
                System.out.println(".");
            } catch (Exception error) {
                Throwable cause = error instanceof ExecutionException ? error.getCause() : error;
                System.out.println("! " + cause.getClass().getSimpleName() + " "
                        + String.valueOf(cause.getMessage()).replace('\n', ' '));
            }
            System.out.flush();
        }
        administrator.admin.close(Duration.ofSeconds(5));
    }

    private void execute(String[] words) throws Exception {
        switch (words[0]) {
            case "describe" -> describe(words[1]);
            case "offsets" -> offsets(words[1]);
            case "create" -> {
                admin.createTopics(List.of(
                                new NewTopic(words[1], Integer.parseInt(words[2]), (short) 1)))
                        .all()
                        .get();
                awaitLeaders(words[1], Integer.parseInt(words[2]));
            }
            case "grow" -> {
                admin.createPartitions(Map.of(
                                words[1], NewPartitions.increaseTo(Integer.parseInt(words[2]))))
                        .all()
                        .get();
                awaitLeaders(words[1], Integer.parseInt(words[2]));
            }
            case "delete" -> admin.deleteTopics(List.of(words[1])).all().get();
            case "configure" -> configure(words);
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        }
    }

    private void describe(String group) throws Exception {
        ConsumerGroupDescription description =
                admin.describeConsumerGroups(List.of(group)).all().get().get(group);
        addLine(
                "group",
                description.groupState(),
                description.type(),
                format(description.groupEpoch()),
                description.partitionAssignor().isEmpty() ? "-" : description.partitionAssignor());
        for (MemberDescription member : description.members()) {
            String protocol = member.upgraded()
                    .map(upgraded -> upgraded ? "consumer" : "classic")
                    .orElse("-");
            addLine(
                    "member",
                    member.clientId(),
                    member.consumerId(),
                    format(member.groupInstanceId()),
                    format(member.memberEpoch()),
                    protocol,
                    format(member.assignment().topicPartitions()),
                    format(member.targetAssignment()
                            .map(MemberAssignment::topicPartitions)
                            .orElse(java.util.Set.of())));
        }
    }

    private void offsets(String group) throws Exception {
        Map<TopicPartition, OffsetAndMetadata> offsets = admin.listConsumerGroupOffsets(group)
                .partitionsToOffsetAndMetadata()
                .get();
        offsets.forEach((partition, offset) -> {
            if (offset != null) {
                addLine(
                        "offset",
                        partition.topic(),
                        partition.partition(),
                        offset.offset(),
                        offset.metadata());
            }
        });
    }

    private void configure(String[] words) throws Exception {
        List<AlterConfigOp> changes = new ArrayList<>();
        for (int i = 2; i < words.length; i++) {
            String[] pair = words[i].split("=", 2);
            changes.add(
                    new AlterConfigOp(new ConfigEntry(pair[0], pair[1]), AlterConfigOp.OpType.SET));
        }
        admin.incrementalAlterConfigs(
                        Map.of(new ConfigResource(ConfigResource.Type.GROUP, words[1]), changes))
                .all()
                .get();
    }

    /**
     * Waits until every partition has a leader. Kafka's controller responds before the broker
     * becomes the leader.
     */
    private void awaitLeaders(String topic, int count) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        while (true) {
            try {
                int partitionCount = admin.describeTopics(List.of(topic))
                        .allTopicNames()
                        .get()
                        .get(topic)
                        .partitions()
                        .size();
                if (partitionCount == count) {
                    Map<TopicPartition, OffsetSpec> ends = new HashMap<>();
                    for (int p = 0; p < count; p++) {
                        ends.put(new TopicPartition(topic, p), OffsetSpec.earliest());
                    }
                    admin.listOffsets(ends).all().get();
                    return;
                }
            } catch (ExecutionException notReady) {
                // The topic is not ready yet, so retry.
            }
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException(topic
                        + " still has a partition without a leader after " + TIMEOUT_S + " s");
            }
            Thread.sleep(100);
        }
    }

    private static String format(Optional<?> value) {
        return value.map(String::valueOf).orElse("-");
    }

    private static String format(Collection<TopicPartition> partitions) {
        return partitions.isEmpty()
                ? "-"
                : partitions.stream()
                        .map(p -> p.topic() + ":" + p.partition())
                        .collect(Collectors.joining(","));
    }

    private void addLine(Object... words) {
        response.add(java.util.Arrays.stream(words)
                .map(String::valueOf)
                .collect(Collectors.joining(" ")));
    }
}
