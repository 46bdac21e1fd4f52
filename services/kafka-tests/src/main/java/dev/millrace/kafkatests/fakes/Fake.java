package dev.millrace.kafkatests.fakes;

import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.Map;
import org.mockito.MockMakers;
import org.mockito.Mockito;
import org.mockito.invocation.InvocationOnMock;
import org.mockito.stubbing.Answer;

/** Builds an instance of one of Kafka's internal classes that has only the given methods. */
public final class Fake<T> {
  private final Class<T> type;
  private final Map<String, Answer<?>> answers = new HashMap<>();

  private Fake(Class<T> type) {
    this.type = type;
  }

  public static <T> Fake<T> of(Class<T> type) {
    return new Fake<>(type).on("toString", _ -> type.getSimpleName());
  }

  /** Answers all overloads of a method. */
  public Fake<T> on(String method, Answer<?> answer) {
    answers.put(method, answer);
    return this;
  }

  public T build() {
    return Mockito.mock(
        type,
        Mockito.withSettings()
            .stubOnly()
            .mockMaker(MockMakers.SUBCLASS)
            .defaultAnswer(this::answer));
  }

  private Object answer(InvocationOnMock call) throws Throwable {
    String name = call.getMethod().getName();
    // Scala compiles the default value of a parameter into such a method.
    if (name.contains("$default$")) {
      return call.callRealMethod();
    }
    if (!answers.containsKey(name)) {
      throw notImitated(call.getMethod());
    }
    return answers.get(name).answer(call);
  }

  public static UnsupportedOperationException notImitated(Method method) {
    String owner = method.getDeclaringClass().getSimpleName();
    return new UnsupportedOperationException("not imitated: " + owner + "." + method.getName());
  }
}
