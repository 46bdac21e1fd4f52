package dev.millrace.kafkatests.cluster;

import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;

/**
 * The running test or test class, which owns the clusters that it starts. Scopes nest, so the tests
 * of a class can share a cluster. The current scope is global, because the patched methods have no
 * other way to find it, and a JVM runs one test at a time.
 */
public final class Scope {
  private static volatile Scope current;

  private final Scope parent = current;
  private final Path directory;
  private final Instant start = Instant.now();
  private final List<Cluster> clusters = new CopyOnWriteArrayList<>();
  private final List<String> crashes = new CopyOnWriteArrayList<>();
  private volatile ShutdownMode shutdownMode = ShutdownMode.GRACEFUL;

  private Scope(Path directory) {
    this.directory = directory;
  }

  /** Opens a scope that keeps its nodes' settings and logs in {@code directory}. */
  public static void open(Path directory) {
    directory.toFile().mkdirs();
    current = new Scope(directory);
  }

  public static Scope current() {
    return current;
  }

  /** Returns the cluster with this ID, and creates it if no open scope has it. */
  public synchronized Cluster cluster(String id) {
    Optional<Cluster> known =
        visibleClusters().filter(cluster -> cluster.id().equals(id)).findAny();
    if (known.isPresent()) {
      return known.get();
    }

    var cluster = new Cluster(id, directory);
    clusters.add(0, cluster);
    return cluster;
  }

  public Cluster newestCluster() {
    return visibleClusters().findFirst().orElseThrow();
  }

  private Stream<Cluster> visibleClusters() {
    return Stream.iterate(this, Objects::nonNull, scope -> scope.parent)
        .flatMap(scope -> scope.clusters.stream());
  }

  public Path directory() {
    return directory;
  }

  public Duration age() {
    return Duration.between(start, Instant.now());
  }

  public void setShutdownMode(ShutdownMode mode) {
    shutdownMode = mode;
  }

  /** From now on nodes are killed, because no assertion depends on a graceful shutdown. */
  public void beginTeardown() {
    shutdownMode = ShutdownMode.KILL;
  }

  ShutdownMode shutdownMode() {
    return shutdownMode;
  }

  void addCrash(String description) {
    crashes.add(description);
  }

  public List<String> crashes() {
    return crashes;
  }

  /** Kills the nodes that are still running, and makes the enclosing scope current. */
  public void close() {
    clusters.forEach(Cluster::close);
    current = parent;
  }
}
