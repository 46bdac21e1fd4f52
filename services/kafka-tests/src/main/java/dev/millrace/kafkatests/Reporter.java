package dev.millrace.kafkatests;

import dev.millrace.kafkatests.cluster.Scope;
import dev.millrace.kafkatests.patches.LenientEquality;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.kafka.common.utils.Utils;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/**
 * Gives each test and each container of tests a {@link Scope}, and prints a line as soon as a test
 * ends. The line has the test's name, its outcome, its duration in seconds and the details.
 */
final class Reporter implements TestExecutionListener {
  private enum Outcome {
    PASSED,
    LENIENT,
    FAILED,
    CRASHED,
    SKIPPED
  }

  private final PrintStream replies;
  private final Path directory;
  private final List<String> lenientTests;

  Reporter(PrintStream replies, Path directory, List<String> lenientTests) {
    this.replies = replies;
    this.directory = directory;
    this.lenientTests = lenientTests;
  }

  @Override
  public void executionSkipped(TestIdentifier test, String reason) {
    report(test, Outcome.SKIPPED, Duration.ZERO, List.of(reason));
  }

  @Override
  public void executionStarted(TestIdentifier test) {
    TestName name = TestName.of(test);
    Scope.open(test.isTest() ? directory.resolve(name.toString()) : directory);
    LenientEquality.reset(name.isAmong(lenientTests));
  }

  @Override
  public void executionFinished(TestIdentifier test, TestExecutionResult result) {
    // Some tests leave their thread interrupted.
    Thread.interrupted();
    Scope scope = Scope.current();
    scope.close();
    result.getThrowable().ifPresent(error -> saveTrace(test, scope, error));

    if (!scope.crashes().isEmpty()) {
      report(test, Outcome.CRASHED, scope.age(), scope.crashes());
    } else if (result.getStatus() != TestExecutionResult.Status.SUCCESSFUL) {
      report(test, Outcome.FAILED, scope.age(), causes(result));
    } else if (test.isTest()) {
      Set<String> tolerated = LenientEquality.tolerated();
      report(test, tolerated.isEmpty() ? Outcome.PASSED : Outcome.LENIENT, scope.age(), tolerated);
    }
  }

  private static List<String> causes(TestExecutionResult result) {
    return Stream.iterate(result.getThrowable().orElse(null), Objects::nonNull, Throwable::getCause)
        .map(error -> error.getClass().getSimpleName() + ": " + error.getMessage())
        .toList();
  }

  private static void saveTrace(TestIdentifier test, Scope scope, Throwable error) {
    try {
      Files.writeString(
          scope.directory().resolve("trace.txt"),
          test.getDisplayName() + "\n" + Utils.stackTrace(error));
    } catch (IOException failure) {
      // The result must still be reported.
      failure.printStackTrace();
    }
  }

  private void report(
      TestIdentifier test, Outcome outcome, Duration duration, Collection<String> details) {
    String text = String.join("; ", details).replaceAll("\\s+", " ");
    replies.printf(
        "%s\t%s\t%d\t%s%n",
        TestName.of(test), outcome.name().toLowerCase(Locale.ROOT), duration.toSeconds(), text);
  }
}
