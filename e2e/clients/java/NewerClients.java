/**
 * Runs the kafka-clients checks for the consumer group protocol (KIP-848, group.protocol=consumer).
 *
 * <p>Usage: {@code NewerClients BOOTSTRAP PEER}.
 */
public final class NewerClients {
    private NewerClients() {}

    public static void main(String[] args) throws Exception {
        if (args.length != 2) {
            System.err.println("usage: NewerClients BOOTSTRAP PEER");
            System.exit(2);
        }
        System.out.println(
                "# kafka-clients " + org.apache.kafka.common.utils.AppInfoParser.getVersion()
                        + ", group.protocol=consumer, against " + args[1]);
        try (Peer peer = new Peer(args[0])) {
            NewerMembers.run(peer);
            NewerGroups.run(peer);
        }
        System.exit(Statements.end());
    }
}
