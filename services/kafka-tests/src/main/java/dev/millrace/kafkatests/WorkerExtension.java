package dev.millrace.kafkatests;

import dev.millrace.kafkatests.cluster.Scope;
import java.lang.reflect.Method;
import java.util.List;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/** Skips the listed tests, and notes when a test's teardown begins. JUnit loads it as a service. */
public final class WorkerExtension implements ExecutionCondition, InvocationInterceptor {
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
}
