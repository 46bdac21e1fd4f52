package dev.millrace.kafkatests;

import dev.millrace.kafkatests.cluster.Scope;
import dev.millrace.kafkatests.cluster.ShutdownMode;
import dev.millrace.kafkatests.cluster.Wait;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/** Skips the listed tests, and chooses how nodes are shut down. JUnit loads it as a service. */
public final class WorkerExtension implements ExecutionCondition, InvocationInterceptor {
  private static final Duration THREAD_EXIT_TIMEOUT = Duration.ofSeconds(1);

  private static volatile List<String> skipped = List.of();

  static void skip(List<String> names) {
    skipped = names;
  }

  @Override
  public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
    boolean isSkipped =
        context
            .getTestMethod()
            .map(method -> TestName.of(method.getName(), context.getUniqueId()).isAmong(skipped))
            .orElse(false);
    return isSkipped
        ? ConditionEvaluationResult.disabled("listed as skipped")
        : ConditionEvaluationResult.enabled(null);
  }

  @Override
  public void interceptTestMethod(
      Invocation<Void> invocation,
      ReflectiveInvocationContext<Method> method,
      ExtensionContext context)
      throws Throwable {
    String testClass = context.getRequiredTestClass().getSimpleName();
    String test = testClass + "." + method.getExecutable().getName();
    Scope.current().setShutdownMode(ShutdownMode.forTest(test));

    try {
      invocation.proceed();
    } finally {
      Scope.current().beginTeardown();
    }
  }

  @Override
  public void interceptTestTemplateMethod(
      Invocation<Void> invocation,
      ReflectiveInvocationContext<Method> method,
      ExtensionContext context)
      throws Throwable {
    interceptTestMethod(invocation, method, context);
  }

  /**
   * ConsumerBounceTest awaits the termination of its executor, whose last thread exits a moment
   * later. Kafka's check for leaked threads follows at once, and does not wait.
   */
  @Override
  public void interceptAfterEachMethod(
      Invocation<Void> invocation,
      ReflectiveInvocationContext<Method> method,
      ExtensionContext context)
      throws Throwable {
    invocation.proceed();
    if (context.getRequiredTestClass().getSimpleName().equals("ConsumerBounceTest")) {
      Wait.until(THREAD_EXIT_TIMEOUT, () -> !hasExecutorThread());
    }
  }

  private static boolean hasExecutorThread() {
    return Thread.getAllStackTraces().keySet().stream()
        .anyMatch(thread -> thread.getName().startsWith("pool-"));
  }
}
