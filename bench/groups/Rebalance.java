import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Measures how long a consumer group takes to reach its final assignment.
 *
 * Usage: Rebalance BOOTSTRAP TOPIC PARTITIONS MEMBERS PROTOCOL TIMES SECONDS
 *
 * PROTOCOL is range or cooperative-sticky (classic protocol with client-side assignors), or
 * consumer. TIMES separate groups run one after another, each through three steps: all members
 * start together, one leaves, and one joins. Each step prints `STEP MILLISECONDS`, measured from the
 * first call to the last rebalance callback, or `STEP late` if it takes longer than SECONDS.
 * Consumers are created before the clock starts. An extra, unreported group warms up the JVM.
 */
public final class Rebalance {
    /** An assignment counts as final once it has not changed for this long. */
    private static final long QUIET_NS = TimeUnit.SECONDS.toNanos(3);

    private static String bootstrap;
    private static String topic;
    private static String protocol;
    private static int partitions;
    private static long timeoutNs;

    /** The current members, and the last time that any member's assignment changed. */
    private final List<Member> members = new ArrayList<>();
    private long changedNs = System.nanoTime();

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[0];
        topic = arguments[1];
        partitions = Integer.parseInt(arguments[2]);
        int count = Integer.parseInt(arguments[3]);
        protocol = arguments[4];
        int times = Integer.parseInt(arguments[5]);
        timeoutNs = TimeUnit.SECONDS.toNanos(Long.parseLong(arguments[6]));
        for (int i = 0; i <= times; i++) {
            new Rebalance().runGroup("rebalance-" + protocol + "-" + System.nanoTime(), count, i > 0);
        }
        System.exit(0);
    }

    private void runGroup(String group, int count, boolean isPrinted) throws Exception {
        List<Member> first = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            first.add(new Member(group));
        }
        Member late = new Member(group);
        step("start", isPrinted, () -> first.forEach(Member::begin));
        step("leave", isPrinted, () -> first.get(count / 2).end());
        step("join", isPrinted, late::begin);
        for (Member member : List.copyOf(members)) {
            member.end();
        }
        for (Member member : first) {
            member.thread.join();
        }
        late.thread.join();
    }

    private void step(String name, boolean isPrinted, Runnable action) throws Exception {
        long began = System.nanoTime();
        action.run();
        while (true) {
            long now = System.nanoTime();
            synchronized (this) {
                if (isBalanced() && now - changedNs > QUIET_NS) {
                    if (isPrinted) {
                        System.out.println(name + " " + TimeUnit.NANOSECONDS.toMillis(changedNs - began));
                    }
                    return;
                }
            }
            if (now - began > timeoutNs) {
                System.out.println(name + " late");
                return;
            }
            Thread.sleep(10);
        }
    }

    /** Returns whether every partition has exactly one owner and member counts differ by at most one. */
    private boolean isBalanced() {
        Set<TopicPartition> all = new HashSet<>();
        int sum = 0;
        int min = Integer.MAX_VALUE;
        int max = 0;
        for (Member member : members) {
            all.addAll(member.owned);
            sum += member.owned.size();
            min = Math.min(min, member.owned.size());
            max = Math.max(max, member.owned.size());
        }
        return sum == partitions && all.size() == partitions && max - min <= 1;
    }

    private final class Member implements ConsumerRebalanceListener {
        private final KafkaConsumer<byte[], byte[]> consumer;
        private final Set<TopicPartition> owned = new HashSet<>();
        private final Thread thread = new Thread(this::run);
        private volatile boolean isLeaving;

        private Member(String group) {
            Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "group.id", group, "enable.auto.commit", false,
                "auto.offset.reset", "earliest"));
            switch (protocol) {
                case "consumer" -> settings.put("group.protocol", "consumer");
                case "range" -> settings.put("partition.assignment.strategy", "org.apache.kafka.clients.consumer.RangeAssignor");
                default -> settings.put("partition.assignment.strategy", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor");
            }
            consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        }

        private void begin() {
            synchronized (Rebalance.this) {
                members.add(this);
            }
            thread.start();
        }

        /** Makes the member leave, without waiting for it. */
        private void end() {
            synchronized (Rebalance.this) {
                members.remove(this);
            }
            isLeaving = true;
            consumer.wakeup();
        }

        private void run() {
            try {
                consumer.subscribe(List.of(topic), this);
                while (!isLeaving) {
                    consumer.poll(Duration.ofMillis(100));
                }
            } catch (org.apache.kafka.common.errors.WakeupException leaving) {
                // Expected: end() wakes the consumer to make it leave.
            } finally {
                consumer.close();
            }
        }

        private void updateOwned(Collection<TopicPartition> changed, boolean isOwned) {
            synchronized (Rebalance.this) {
                if (isOwned ? owned.addAll(changed) : owned.removeAll(changed)) {
                    changedNs = System.nanoTime();
                }
            }
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> added) {
            updateOwned(added, true);
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
            updateOwned(revoked, false);
        }
    }
}
