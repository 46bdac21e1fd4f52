/** Runs the kafka-clients compatibility checks. Usage: {@code Clients BOOTSTRAP}. */
public final class Clients {
    private Clients() {}

    public static void main(String[] args) throws Exception {
        if (args.length != 1) {
            System.err.println("usage: Clients BOOTSTRAP");
            System.exit(2);
        }
        System.out.println("# kafka-clients "
                + org.apache.kafka.common.utils.internals.AppInfoParser.getVersion());
        try (Broker broker = new Broker(args[0])) {
            Producing.run(broker);
            Consuming.run(broker);
            Offsets.run(broker);
            Topics.run(broker);
            Configs.run(broker);
            Cluster.run(broker);
            Groups.run(broker);
            Transactions.run(broker);
            TransactionOffsets.run(broker);
            TransactionAdmin.run(broker);
        }
        System.exit(0);
    }
}
