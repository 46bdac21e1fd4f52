import java.util.List;
import java.util.Set;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.LogDirDescription;
import org.apache.kafka.clients.admin.ProducerState;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AclOperation;

/** Checks for DescribeCluster, DescribeLogDirs and DescribeProducers. */
final class Cluster {
    private Cluster() {}

    static void run(Broker broker) {
        Checks.check(
                "describeCluster returns the cluster ID, the nodes and the controller", () -> {
                    var cluster = broker.admin.describeCluster();
                    Checks.expect(
                            "cluster id", true, Broker.get(cluster.clusterId()).length() == 22);
                    List<Node> nodes = List.copyOf(Broker.get(cluster.nodes()));
                    Checks.expect("nodes", 1, nodes.size());
                    Checks.expect(
                            "address",
                            broker.bootstrap,
                            nodes.get(0).host() + ":" + nodes.get(0).port());
                    Checks.expect(
                            "controller",
                            nodes.get(0).id(),
                            Broker.get(cluster.controller()).id());
                    Checks.expect(
                            "authorized operations when not requested",
                            null,
                            Broker.get(cluster.authorizedOperations()));
                });
        Checks.check(
                "without an authorizer, the authorized operations include CREATE, ALTER and"
                        + " DESCRIBE",
                () -> {
                    Set<AclOperation> allowed = Broker.get(broker.admin
                            .describeCluster(
                                    new DescribeClusterOptions().includeAuthorizedOperations(true))
                            .authorizedOperations());
                    Checks.expect(
                            "operations",
                            true,
                            allowed.containsAll(Set.of(
                                    AclOperation.CREATE,
                                    AclOperation.ALTER,
                                    AclOperation.DESCRIBE)));
                });
        Checks.check(
                "describeLogDirs reports the partition size and the disk's total and usable bytes",
                () -> {
                    String topic = broker.topic("size", 1);
                    broker.send(new ProducerRecord<>(topic, Broker.randomBytes(300_000)));
                    Node node = Broker.get(broker.admin.describeCluster().nodes())
                            .iterator()
                            .next();
                    var dirs = Broker.get(broker.admin
                                    .describeLogDirs(List.of(node.id()))
                                    .allDescriptions())
                            .get(node.id());
                    Checks.expect("dirs", 1, dirs.size());
                    LogDirDescription dir = dirs.values().iterator().next();
                    Checks.expect("error", null, dir.error());
                    Checks.expect(
                            "total",
                            true,
                            dir.totalBytes().isPresent() && dir.totalBytes().getAsLong() > 0);
                    Checks.expect(
                            "usable",
                            true,
                            dir.usableBytes().isPresent() && dir.usableBytes().getAsLong() > 0);
                    var replica = dir.replicaInfos().get(new TopicPartition(topic, 0));
                    Checks.expect(
                            "size", true, replica.size() >= 300_000 && replica.size() < 400_000);
                    Checks.expect("lag", 0L, replica.offsetLag());
                    Checks.expect("future", false, replica.isFuture());
                });
        Checks.check(
                "compressible records take less disk space than their uncompressed size", () -> {
                    String topic = broker.topic("size", 1);
                    broker.send(
                            new ProducerRecord<>(topic, Broker.zeros(900_000)),
                            "compression.type",
                            "gzip");
                    Node node = Broker.get(broker.admin.describeCluster().nodes())
                            .iterator()
                            .next();
                    LogDirDescription dir = Broker.get(broker.admin
                                    .describeLogDirs(List.of(node.id()))
                                    .allDescriptions())
                            .get(node.id())
                            .values()
                            .iterator()
                            .next();
                    Checks.expect(
                            "size",
                            true,
                            dir.replicaInfos().get(new TopicPartition(topic, 0)).size() < 100_000);
                });
        Checks.check(
                "describeProducers lists only idempotent producers, with ID, epoch and last"
                        + " sequence",
                () -> {
                    String topic = broker.topic("producers", 2);
                    TopicPartition partition = new TopicPartition(topic, 0);
                    broker.send(
                            new ProducerRecord<>(topic, 1, null, Broker.bytes("v")),
                            "enable.idempotence",
                            false);
                    try (KafkaProducer<byte[], byte[]> producer = broker.producer()) {
                        for (ProducerRecord<byte[], byte[]> record :
                                Broker.numberedRecords(topic, 10)) {
                            Broker.get(producer.send(record));
                        }
                        List<ProducerState> active = producers(broker, partition);
                        Checks.expect("producers", 1, active.size());
                        ProducerState state = active.get(0);
                        Checks.expect("id", true, state.producerId() >= 0);
                        Checks.expect("epoch", 0, state.producerEpoch());
                        Checks.expect("last sequence", 9, state.lastSequence());
                        Checks.expect(
                                "in a transaction",
                                false,
                                state.currentTransactionStartOffset().isPresent());
                        Checks.expect(
                                "producers without idempotence",
                                List.of(),
                                producers(broker, new TopicPartition(topic, 1)));
                    }
                });
    }

    private static List<ProducerState> producers(Broker broker, TopicPartition partition)
            throws Exception {
        return Broker.get(
                broker.admin.describeProducers(List.of(partition)).partitionResult(partition))
                .activeProducers();
    }
}
