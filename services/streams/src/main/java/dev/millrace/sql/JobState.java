package dev.millrace.sql;

import java.io.DataInputStream;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.flink.runtime.checkpoint.Checkpoints;
import org.apache.flink.runtime.checkpoint.OperatorState;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.metadata.CheckpointMetadata;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.util.FileUtils;

/** The local directory with a job's checkpoints and savepoints. */
final class JobState {
  /** A checkpoint or a savepoint. Both are numbered in one sequence. */
  record Snapshot(Path directory, Instant writtenAt, CheckpointMetadata metadata) {
    boolean isSavepoint() {
      return directory.getFileName().toString().startsWith("savepoint-");
    }

    /** Returns the operators whose state {@code graph} has no use for. */
    List<String> unclaimedBy(JobGraph graph) {
      Set<OperatorID> ids = new HashSet<>();
      for (JobVertex vertex : graph.getVertices()) {
        vertex.getOperatorIDs().forEach(it -> it.getUserDefinedOperatorID().ifPresent(ids::add));
        vertex.getOperatorIDs().forEach(it -> ids.add(it.getGeneratedOperatorID()));
      }
      return metadata.getOperatorStates().stream()
          .filter(state -> !ids.contains(state.getOperatorID()) && hasState(state))
          .map(
              state ->
                  state
                      .getOperatorUid()
                      .orElse("unnamed")
                      .replaceAll(" [-0-9a-f]{36}|^Sink Committer: ", ""))
          // Stopping with a savepoint has committed the sinks' transactions.
          .filter(name -> !(isSavepoint() && name.contains(OperatorIds.SINK)))
          .distinct()
          .sorted()
          .toList();
    }

    private static boolean hasState(OperatorState state) {
      return state.getCoordinatorState() != null
          || state.getStates().stream().anyMatch(OperatorSubtaskState::hasState);
    }
  }

  final Path directory;
  private final String job;

  JobState(Options options, String job) {
    this.job = job;
    directory = options.checkpointDirectory().resolve(job);
  }

  /** Keeps other processes from running the job until the returned file is closed. */
  FileChannel lock() throws IOException {
    Path file = Files.createDirectories(directory.getParent()).resolve(job + ".lock");
    FileChannel channel =
        FileChannel.open(file, StandardOpenOption.CREATE, StandardOpenOption.WRITE);
    if (channel.tryLock() == null) {
      channel.close();
      throw new UserError("job %s is running in another process; stop it, or use --name", job);
    }
    return channel;
  }

  /**
   * Returns the latest snapshot. Flink commits a checkpoint's output only after it has written the
   * metadata file, so no later output is visible.
   */
  Optional<Snapshot> latest() throws IOException {
    return snapshots().stream().max(Comparator.comparing(it -> it.metadata.getCheckpointId()));
  }

  void delete() throws IOException {
    FileUtils.deleteDirectory(directory.toFile());
  }

  private List<Snapshot> snapshots() throws IOException {
    List<Snapshot> snapshots = new ArrayList<>();
    if (!Files.exists(directory)) {
      return snapshots;
    }
    try (Stream<Path> files =
        Files.find(directory, 3, (it, attributes) -> it.endsWith("_metadata"))) {
      for (Path file : files.toList()) {
        try (var in = new DataInputStream(Files.newInputStream(file))) {
          ClassLoader classes = JobState.class.getClassLoader();
          var metadata =
              Checkpoints.loadCheckpointMetadata(in, classes, file.getParent().toString());
          Instant writtenAt = Files.getLastModifiedTime(file).toInstant();
          snapshots.add(new Snapshot(file.getParent(), writtenAt, metadata));
        } catch (IOException error) {
          throw new UserError("cannot read %s (%s); use --delete to start over", file, error);
        }
      }
    }
    return snapshots;
  }
}
