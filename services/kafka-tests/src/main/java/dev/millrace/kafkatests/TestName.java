package dev.millrace.kafkatests;

import java.util.List;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.platform.engine.TestSource;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestIdentifier;

/**
 * A test's name within its class, such as {@code testSend} or {@code testSend.2}.
 *
 * @param suffix a dot and the number of the invocation, or empty for a method without parameters
 */
record TestName(String method, String suffix) {
  private static final Pattern INVOCATION = Pattern.compile("#(\\d+)]$");

  static TestName of(String method, String uniqueId) {
    Matcher invocation = INVOCATION.matcher(uniqueId);
    return new TestName(method, invocation.find() ? "." + invocation.group(1) : "");
  }

  static TestName of(TestIdentifier test) {
    return of(methodOf(test.getSource()).orElse("(class)"), test.getUniqueId());
  }

  static Optional<String> methodOf(Optional<TestSource> source) {
    return source
        .filter(MethodSource.class::isInstance)
        .map(MethodSource.class::cast)
        .map(MethodSource::getMethodName);
  }

  /** A method's name stands for all its invocations. */
  boolean isAmong(List<String> names) {
    return names.contains(method) || names.contains(toString());
  }

  @Override
  public String toString() {
    return method + suffix;
  }
}
