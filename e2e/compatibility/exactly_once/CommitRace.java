// The producer's own package, because the class that pauses the sender overrides an internal one.
package org.apache.kafka.clients.producer.internals;

import java.lang.reflect.Field;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.NetworkClient;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.logging.log4j.Level;
import org.apache.logging.log4j.core.config.Configurator;

/**
 * Usage: CommitRace BOOTSTRAP TOPIC STEP...
 *
 * <p>Runs a transactional producer, logs its requests, and prints "ok" or the name of its
 * exception. The steps are begin, send:VALUE, flush, commit, abort and pause. The last one stops
 * the sender thread until the next flush or commit. See test_commit_race.py.
 */
public final class CommitRace {
    private static final long POLL_INTERVAL_NS = 1_000_000;

    private CommitRace() {}

    /** The producer's set of unacknowledged batches. It changes only the timing, not a result. */
    private static final class PausingBatches extends IncompleteBatches {
        private final CountDownLatch paused = new CountDownLatch(1);
        private volatile BooleanSupplier mayResume;

        /** Returns once the sender has seen an empty set, but has not yet acted on that. */
        void pauseUntil(Sender sender, BooleanSupplier condition) throws InterruptedException {
            mayResume = condition;
            sender.wakeup();
            paused.await();
        }

        @Override
        public boolean isEmpty() {
            boolean isEmpty = super.isEmpty();
            if (isEmpty && mayResume != null) {
                paused.countDown();
                while (!mayResume.getAsBoolean()) {
                    LockSupport.parkNanos(POLL_INTERVAL_NS);
                }
                mayResume = null;
            }
            return isEmpty;
        }
    }

    public static void main(String[] arguments) throws Exception {
        Configurator.setLevel(NetworkClient.class.getName(), Level.DEBUG);
        String topic = arguments[1];
        Map<String, Object> settings =
                Map.of("bootstrap.servers", arguments[0], "transactional.id", topic);
        var serializer = new StringSerializer();
        var producer = new KafkaProducer<>(settings, serializer, serializer);
        var sender = (Sender) field(producer, "sender").get(producer);
        var manager = (TransactionManager) field(producer, "transactionManager").get(producer);
        var accumulator = (RecordAccumulator) field(producer, "accumulator").get(producer);
        var batches = new PausingBatches();
        field(accumulator, "incomplete").set(accumulator, batches);

        producer.initTransactions();
        // A paused sender could not fetch the metadata that send() waits for.
        producer.partitionsFor(topic);
        try {
            for (String step : List.of(arguments).subList(2, arguments.length)) {
                String[] words = step.split(":");
                switch (words[0]) {
                    case "begin" -> producer.beginTransaction();
                    case "send" -> producer.send(new ProducerRecord<>(topic, words[1]));
                    case "flush" -> producer.flush();
                    case "commit" -> producer.commitTransaction();
                    case "abort" -> producer.abortTransaction();
                    case "pause" -> batches.pauseUntil(
                            sender, () -> manager.isCompleting() || accumulator.flushInProgress());
                    default -> throw new IllegalArgumentException("unknown step " + step);
                }
            }
            System.out.println("ok");
        } catch (KafkaException error) {
            System.out.println(error.getClass().getSimpleName());
        }
    }

    private static Field field(Object owner, String name) throws NoSuchFieldException {
        Field field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field;
    }
}
