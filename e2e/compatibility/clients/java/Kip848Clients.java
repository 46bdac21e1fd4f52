/**
 * Runs the kafka-clients checks for the consumer group protocol (KIP-848, group.protocol=consumer).
 *
 * <p>Usage: {@code Kip848Clients BOOTSTRAP}.
 */
public final class Kip848Clients {
    private Kip848Clients() {}

    public static void main(String[] args) throws Exception {
        if (args.length != 1) {
            System.err.println("usage: Kip848Clients BOOTSTRAP");
            System.exit(2);
        }
        System.out.println(
                "# kafka-clients "
                        + org.apache.kafka.common.utils.internals.AppInfoParser.getVersion()
                        + ", group.protocol=consumer");
        try (Broker broker = new Broker(args[0])) {
            Kip848Members.run(broker);
            Kip848Groups.run(broker);
        }
        System.exit(0);
    }
}
