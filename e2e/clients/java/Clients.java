/** Runs the kafka-clients compatibility checks. Usage: {@code Clients BOOTSTRAP PEER}. */
public final class Clients {
    private Clients() {}

    public static void main(String[] args) throws Exception {
        if (args.length != 2) {
            System.err.println("usage: Clients BOOTSTRAP PEER");
            System.exit(2);
        }
        System.out.println("# kafka-clients "
                + org.apache.kafka.common.utils.AppInfoParser.getVersion() + " against " + args[1]);
        try (Peer peer = new Peer(args[0])) {
            Producing.run(peer);
            Consuming.run(peer);
            Offsets.run(peer);
            Topics.run(peer);
            Configs.run(peer);
            Cluster.run(peer);
            Groups.run(peer);
            Transactions.run(peer);
            TransactionOffsets.run(peer);
            TransactionAdmin.run(peer);
        }
        System.exit(Statements.end());
    }
}
