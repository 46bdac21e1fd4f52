import java.util.List;
import java.util.OptionalLong;
import java.util.Set;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.ProducerState;
import org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.TransactionalIdNotFoundException;

/** Checks for the admin client's transaction APIs. */
final class TransactionAdmin {
    private TransactionAdmin() {}

    static void run(Broker broker) {
        TransactionFixture.check(
                broker,
                "describeTransactions reports the state, epoch, timeout and partitions",
                TransactionAdmin::describeTransactions);
        TransactionFixture.check(
                broker,
                "listTransactions filters by state, producer ID, duration and ID pattern",
                TransactionAdmin::listTransactions);
        TransactionFixture.check(
                broker,
                "describeProducers reports the first offset of an open transaction",
                TransactionAdmin::describeProducers);
        TransactionFixture.check(
                broker,
                "fenceProducers aborts the open transaction and fences its producer",
                TransactionAdmin::fenceProducers);
    }

    private static void describeTransactions(TransactionFixture f) throws Throwable {
        var producer = f.producer(f.id, 45_000);
        TransactionDescription empty = f.description();
        Checks.expect("initial state", TransactionState.EMPTY, empty.state());
        Checks.expect("initial epoch", 0, empty.producerEpoch());
        Checks.expect("timeout", 45_000L, empty.transactionTimeoutMs());
        Checks.expect(
                "initial start time", OptionalLong.empty(), empty.transactionStartTimeMs());

        long beforeMs = System.currentTimeMillis();
        f.begin(producer, "a");
        TransactionDescription open = f.description();
        Checks.expect("state", TransactionState.ONGOING, open.state());
        Checks.expect("partitions", Set.of(f.partition), open.topicPartitions());
        long startMs = open.transactionStartTimeMs().orElse(-1);
        Checks.expect(
                "the start time is current",
                true,
                beforeMs <= startMs && startMs <= System.currentTimeMillis());

        producer.commitTransaction();
        f.waitForState(TransactionState.COMPLETE_COMMIT);
        TransactionDescription complete = f.description();
        Checks.expect("producer ID", empty.producerId(), complete.producerId());
        // With transaction.version 2, the end of each transaction raises the epoch (KIP-890).
        Checks.expect("epoch after the commit", 1, complete.producerEpoch());
        Checks.expect("partitions after the commit", Set.of(), complete.topicPartitions());

        Checks.expectError(
                TransactionalIdNotFoundException.class,
                () -> Broker.get(
                        f.broker.admin.describeTransactions(List.of(f.id + "-none")).all()));
    }

    private static void listTransactions(TransactionFixture f) throws Exception {
        f.begin(f.producer(f.id), "a");
        f.producer(f.id + "-idle");
        String open = f.id + " Ongoing";
        String idle = f.id + "-idle Empty";
        Checks.expect("all", List.of(open, idle), list(f, new ListTransactionsOptions()));
        Checks.expect(
                "by state",
                List.of(idle),
                list(f, new ListTransactionsOptions()
                        .filterStates(Set.of(TransactionState.EMPTY))));
        Set<Long> producerIds = Set.of(f.description().producerId());
        Checks.expect(
                "by producer ID",
                List.of(open),
                list(f, new ListTransactionsOptions().filterProducerIds(producerIds)));
        Checks.expect(
                "by pattern",
                List.of(idle),
                list(f, new ListTransactionsOptions().filterOnTransactionalIdPattern(".*-idle")));
        Checks.expect(
                "listed as running for over an hour",
                false,
                list(f, new ListTransactionsOptions().filterOnDuration(3_600_000)).contains(open));
        Broker.waitUntil(
                "the transaction is listed as running for over 1 ms",
                () -> list(f, new ListTransactionsOptions().filterOnDuration(1)).contains(open));
    }

    /** Returns "ID state" for each listed transactional ID of this check. */
    private static List<String> list(TransactionFixture f, ListTransactionsOptions options)
            throws Exception {
        Set<String> ids = Set.of(f.id, f.id + "-idle");
        return Broker.get(f.broker.admin.listTransactions(options).all()).stream()
                .filter(listing -> ids.contains(listing.transactionalId()))
                .map(listing -> listing.transactionalId() + " " + listing.state())
                .sorted()
                .toList();
    }

    private static void describeProducers(TransactionFixture f) throws Exception {
        f.sendPlain("before");
        var producer = f.producer(f.id);
        f.begin(producer, "a", "b");
        ProducerState open = producerState(f);
        Checks.expect("epoch", 0, open.producerEpoch());
        Checks.expect("last sequence", 1, open.lastSequence());
        Checks.expect("first offset", OptionalLong.of(1), open.currentTransactionStartOffset());

        producer.commitTransaction();
        f.waitForStableOffset(f.partition, 4);
        ProducerState complete = producerState(f);
        Checks.expect("epoch after the commit", 1, complete.producerEpoch());
        Checks.expect("last sequence after the commit", -1, complete.lastSequence());
        Checks.expect(
                "first offset after the commit",
                OptionalLong.empty(),
                complete.currentTransactionStartOffset());
        Checks.expect(
                "the marker's coordinator epoch is reported",
                true,
                complete.coordinatorEpoch().isPresent());
    }

    private static ProducerState producerState(TransactionFixture f) throws Exception {
        long producerId = f.description().producerId();
        var described = f.broker.admin.describeProducers(List.of(f.partition));
        return Broker.get(described.partitionResult(f.partition)).activeProducers().stream()
                .filter(state -> state.producerId() == producerId)
                .findAny()
                .orElseThrow(() -> new AssertionError("producer " + producerId + " is not listed"));
    }

    private static void fenceProducers(TransactionFixture f) throws Throwable {
        var producer = f.producer(f.id);
        f.begin(producer, "fenced");
        long producerId = f.description().producerId();
        var fenced = f.broker.admin.fenceProducers(List.of(f.id));
        Checks.expect("producer ID", producerId, Broker.get(fenced.producerId(f.id)));
        short epoch = Broker.get(fenced.epochId(f.id));
        Checks.expect("the epoch was raised", true, epoch > 0);
        Checks.expect("described epoch", (int) epoch, f.description().producerEpoch());
        Checks.expect("state", TransactionState.EMPTY, f.description().state());
        f.waitForStableOffset(f.partition, 2);
        Checks.expectError(ProducerFencedException.class, producer::commitTransaction);
        f.sendPlain("plain");
        f.expectCommitted("2:plain");
    }
}
