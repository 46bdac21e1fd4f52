import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;

/**
 * A consumer with group.protocol=consumer (KIP-848) that records its rebalance callbacks. One
 * thread polls several members in turn.
 */
final class Kip848Member implements ConsumerRebalanceListener, AutoCloseable {
    final KafkaConsumer<byte[], byte[]> consumer;
    final List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
    private final String name;
    private final List<String> events;
    /** Runs at the start of {@link #onPartitionsRevoked}. */
    Runnable beforeRevoked = () -> {};

    /**
     * Members may share one {@code events} list, which then records the order of callbacks across
     * all of them.
     */
    Kip848Member(
            Broker broker, String group, String name, List<String> events,
            Object... extraSettings) {
        this.name = name;
        this.events = events;
        consumer = broker.consumer(Stream.concat(
                        Arrays.stream(new Object[] {
                            "group.protocol",
                            "consumer",
                            "group.id",
                            group,
                            "client.id",
                            name,
                            "enable.auto.commit",
                            false,
                            "metadata.max.age.ms",
                            1000,
                            "allow.auto.create.topics",
                            false
                        }),
                        Arrays.stream(extraSettings))
                .toArray());
    }

    static Kip848Member of(Broker broker, String group, String name, Object... extraSettings) {
        return new Kip848Member(broker, group, name, new ArrayList<>(), extraSettings);
    }

    Kip848Member subscribe(String... topics) {
        consumer.subscribe(List.of(topics), this);
        return this;
    }

    /** Polls the members in turn until the condition is met. */
    static void pollUntil(String what, Broker.Condition condition, Kip848Member... members)
            throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(Broker.TIMEOUT_S);
        while (true) {
            for (Kip848Member member : members) {
                member.consumer.poll(Duration.ofMillis(50)).forEach(member.records::add);
            }
            if (condition.isMet()) {
                return;
            }
            if (System.nanoTime() > deadline) {
                throw new AssertionError(
                        "timed out after " + Broker.TIMEOUT_S + " s waiting until " + what + "; "
                                + Arrays.stream(members)
                                        .map(m -> m.name + " owns " + m.owned())
                                        .collect(Collectors.joining(", ")));
            }
        }
    }

    /** Polls the members in turn until each of the given partitions has exactly one owner. */
    static void awaitShared(Set<String> all, Kip848Member... members) throws Exception {
        pollUntil(
                "the members together own " + all,
                () -> {
                    List<String> owned = new ArrayList<>();
                    for (Kip848Member member : members) {
                        owned.addAll(member.owned());
                    }
                    return owned.size() == all.size() && Set.copyOf(owned).equals(all);
                },
                members);
    }

    Kip848Member awaitOwned(String... topicsAndCounts) throws Exception {
        awaitShared(partitions(topicsAndCounts), this);
        return this;
    }

    /** Expands topic and count pairs: {@code partitions("a", "2")} returns a-0 and a-1. */
    static Set<String> partitions(String... topicsAndCounts) {
        Set<String> all = new TreeSet<>();
        for (int i = 0; i < topicsAndCounts.length; i += 2) {
            for (int p = 0; p < Integer.parseInt(topicsAndCounts[i + 1]); p++) {
                all.add(topicsAndCounts[i] + "-" + p);
            }
        }
        return all;
    }

    static Set<String> partitionNames(Collection<TopicPartition> partitions) {
        return partitions.stream()
                .map(TopicPartition::toString)
                .collect(Collectors.toCollection(TreeSet::new));
    }

    Set<String> owned() {
        return partitionNames(consumer.assignment());
    }

    int epoch() {
        return consumer.groupMetadata().generationId();
    }

    String id() {
        return consumer.groupMetadata().memberId();
    }

    void commit(String topic, int partition, long offset) {
        consumer.commitSync(
                Map.of(new TopicPartition(topic, partition), new OffsetAndMetadata(offset)),
                Duration.ofSeconds(Broker.TIMEOUT_S));
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> added) {
        events.add(name + " assigned " + partitionNames(added));
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
        beforeRevoked.run();
        events.add(name + " revoked " + partitionNames(revoked));
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> lost) {
        events.add(name + " lost " + partitionNames(lost));
    }

    @Override
    public void close() {
        consumer.close();
    }
}
