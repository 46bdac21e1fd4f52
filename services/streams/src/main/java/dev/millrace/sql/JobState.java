package dev.millrace.sql;

import java.io.DataInputStream;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.StandardOpenOption;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.apache.flink.core.fs.FileStatus;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.checkpoint.Checkpoints;
import org.apache.flink.runtime.checkpoint.OperatorState;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.metadata.CheckpointMetadata;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.jobgraph.OperatorID;

/** The directory with a job's checkpoints and savepoints, on a disk or in S3. */
final class JobState {
  /** A checkpoint or a savepoint. Both are numbered in one sequence. */
  record Snapshot(Path directory, Instant writtenAt, CheckpointMetadata metadata) {
    boolean isSavepoint() {
      return directory.getName().startsWith("savepoint-");
    }

    /**
     * Returns the operators whose state {@code graph} has no use for. {@code isCommitted} means
     * that the sinks have no transactions left to commit, as after a stop with a savepoint.
     */
    List<String> unclaimedBy(JobGraph graph, boolean isCommitted) {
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
          .filter(name -> !(isCommitted && name.contains(OperatorIds.SINK)))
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
    directory = new Path(options.checkpointRoot(), job);
  }

  /** Keeps other processes from running the job until the returned file is closed. */
  FileChannel lock() throws IOException {
    var root = java.nio.file.Path.of(directory.getParent().getPath());
    var file = Files.createDirectories(root).resolve(job + ".lock");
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
    directory.getFileSystem().delete(directory, true);
  }

  /** Returns the subdirectories of a directory, which need not exist. */
  static List<Path> subdirectories(Path parent) throws IOException {
    FileStatus[] entries = parent.getFileSystem().listStatus(parent);
    List<FileStatus> all = entries == null ? List.of() : List.of(entries);
    return all.stream().filter(FileStatus::isDir).map(FileStatus::getPath).toList();
  }

  private List<Snapshot> snapshots() throws IOException {
    List<Path> candidates = new ArrayList<>(subdirectories(directory));
    candidates.addAll(subdirectories(new Path(directory, InsertJob.JOB_ID.toString())));
    List<Snapshot> snapshots = new ArrayList<>();
    for (Path candidate : candidates) {
      if (candidate.getName().matches("(savepoint|chk)-.*")) {
        read(candidate).ifPresent(snapshots::add);
      }
    }
    return snapshots;
  }

  /** Returns nothing if the snapshot is incomplete, or if a running job has just deleted it. */
  private static Optional<Snapshot> read(Path snapshot) throws IOException {
    Path file = new Path(snapshot, "_metadata");
    try (var in = new DataInputStream(file.getFileSystem().open(file))) {
      long writtenAt = file.getFileSystem().getFileStatus(file).getModificationTime();
      ClassLoader classes = JobState.class.getClassLoader();
      var metadata = Checkpoints.loadCheckpointMetadata(in, classes, snapshot.toString());
      return Optional.of(new Snapshot(snapshot, Instant.ofEpochMilli(writtenAt), metadata));
    } catch (IOException error) {
      if (!file.getFileSystem().exists(file)) {
        return Optional.empty();
      }
      String remedy = UserError.remedy("use --delete", "delete the KafkaStream");
      throw new UserError("cannot read %s (%s); %s to start over", file, error, remedy);
    }
  }
}
