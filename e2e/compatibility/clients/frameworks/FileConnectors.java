import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.utils.internals.AppInfoParser;

/**
 * Checks Kafka Connect in standalone mode with a file source and a file sink.
 *
 * <p>Usage: {@code FileConnectors BOOTSTRAP}. The files are in the working directory.
 */
final class FileConnectors {
    private static final int TIMEOUT_S = 120;
    private static final String RUN_ID = "connect-" + Long.toString(System.nanoTime(), 36);
    private static Path folder;
    private static String bootstrap;

    private FileConnectors() {}

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        folder = Files.createDirectories(Path.of(RUN_ID).toAbsolutePath());
        System.out.println("# Kafka Connect " + AppInfoParser.getVersion());
        Path input = folder.resolve("input.txt");
        Path output = folder.resolve("output.txt");
        List<String> lines = new ArrayList<>();
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            admin.createTopics(List.of(new NewTopic(RUN_ID, 1, (short) 1)))
                    .all()
                    .get(TIMEOUT_S, TimeUnit.SECONDS);
            Process worker = startWorker(input, output);
            try {
                Process firstWorker = worker;
                Checks.check(
                        "lines are copied in order from the source file through the topic to the"
                                + " sink file",
                        () -> {
                            append(input, lines, 500);
                            waitUntil(
                                    "the sink file contains all lines",
                                    firstWorker,
                                    () -> lines.equals(read(output)));
                        });
                Checks.check("lines appended while the worker runs are copied too", () -> {
                    append(input, lines, 100);
                    waitUntil(
                            "the sink file contains all lines",
                            firstWorker,
                            () -> lines.equals(read(output)));
                });
                Checks.check(
                        "the sink commits the offsets of the written lines to its consumer group",
                        () -> waitUntil(
                                "the sink has committed all lines",
                                firstWorker,
                                () -> committedOffset(admin) == lines.size()));
            } finally {
                worker.destroy();
                Checks.check(
                        "the worker shuts down on SIGTERM",
                        () -> Checks.expect(
                                "exited within 60 s", true, worker.waitFor(60, TimeUnit.SECONDS)));
                worker.destroyForcibly();
            }
            Process restarted = startWorker(input, output);
            try {
                Checks.check(
                        "after a restart, the source and sink resume without duplicating lines",
                        () -> {
                            append(input, lines, 50);
                            waitUntil(
                                    "the sink file contains all lines",
                                    restarted,
                                    () -> lines.equals(read(output)));
                        });
            } finally {
                restarted.destroy();
                restarted.waitFor(60, TimeUnit.SECONDS);
                restarted.destroyForcibly();
            }
        }
        System.exit(0);
    }

    /** Starts a worker in its own process, as Kafka's bin/connect-standalone.sh does. */
    private static Process startWorker(Path input, Path output) throws IOException {
        Path worker = folder.resolve("worker.properties");
        Files.writeString(
                worker,
                String.join(
                        "\n",
                        "bootstrap.servers=" + bootstrap,
                        "key.converter=org.apache.kafka.connect.storage.StringConverter",
                        "value.converter=org.apache.kafka.connect.storage.StringConverter",
                        "offset.storage.file.filename=" + folder.resolve("offsets"),
                        "offset.flush.interval.ms=500",
                        "listeners=http://127.0.0.1:0",
                        "plugin.discovery=service_load",
                        ""));
        Path source = folder.resolve("source.properties");
        Files.writeString(
                source,
                String.join(
                        "\n",
                        "name=" + RUN_ID + "-source",
                        "connector.class=org.apache.kafka.connect.file.FileStreamSourceConnector",
                        "tasks.max=1",
                        "file=" + input,
                        "topic=" + RUN_ID,
                        ""));
        Path sink = folder.resolve("sink.properties");
        Files.writeString(
                sink,
                String.join(
                        "\n",
                        "name=" + RUN_ID + "-sink",
                        "connector.class=org.apache.kafka.connect.file.FileStreamSinkConnector",
                        "tasks.max=1",
                        "file=" + output,
                        "topics=" + RUN_ID,
                        "consumer.override.heartbeat.interval.ms=500",
                        ""));
        return new ProcessBuilder(
                        Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                        "-Xmx256M",
                        "-XX:+UseSerialGC",
                        "-XX:TieredStopAtLevel=1",
                        "-Dlog4j2.configurationFile="
                                + System.getProperty("log4j2.configurationFile"),
                        "-cp",
                        System.getProperty("java.class.path"),
                        "org.apache.kafka.connect.cli.ConnectStandalone",
                        worker.toString(),
                        source.toString(),
                        sink.toString())
                .redirectErrorStream(true)
                .redirectOutput(ProcessBuilder.Redirect.appendTo(
                        folder.resolve("worker.log").toFile()))
                .start();
    }

    private static void append(Path file, List<String> lines, int count) throws IOException {
        List<String> newLines = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            newLines.add("line " + (lines.size() + i));
        }
        lines.addAll(newLines);
        Files.write(file, newLines, StandardOpenOption.CREATE, StandardOpenOption.APPEND);
    }

    private static List<String> read(Path file) {
        try {
            return Files.exists(file) ? Files.readAllLines(file) : List.of();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private static long committedOffset(Admin admin) {
        try {
            var offsets = admin.listConsumerGroupOffsets("connect-" + RUN_ID + "-sink")
                    .partitionsToOffsetAndMetadata()
                    .get(TIMEOUT_S, TimeUnit.SECONDS);
            var offset = offsets.get(new TopicPartition(RUN_ID, 0));
            return offset == null ? -1 : offset.offset();
        } catch (Exception error) {
            throw new AssertionError(error);
        }
    }

    private static void waitUntil(String what, Process worker, BooleanSupplier condition)
            throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        while (!condition.getAsBoolean()) {
            if (!worker.isAlive()) {
                List<String> log = read(folder.resolve("worker.log"));
                throw new AssertionError("the worker exited: "
                        + log.subList(Math.max(0, log.size() - 3), log.size()));
            }
            if (System.nanoTime() > deadline) {
                throw new AssertionError(
                        "timed out after " + TIMEOUT_S + " s waiting until " + what);
            }
            Thread.sleep(50);
        }
    }
}
