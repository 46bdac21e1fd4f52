import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs the main methods of Kafka's tools in one JVM, for `SharedJvm` in kafka_tools.py.
 *
 * <p>A request is a line with the class, its standard input and its arguments. The response is a
 * line with the exit code, the standard output and the standard error. Fields are in base64, and
 * are separated by commas.
 */
public class ToolServer {
  private static final int TIMEOUT_S = 90;

  public static void main(String[] unused) throws Exception {
    var requests = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    var responses = System.out;
    var log = System.err;
    for (String line; (line = requests.readLine()) != null; ) {
      var fields = Arrays.stream(line.split(",", -1)).map(ToolServer::decode).toList();
      var stdout = new ByteArrayOutputStream();
      var stderr = new ByteArrayOutputStream();
      System.setIn(new ByteArrayInputStream(fields.get(1).getBytes(UTF_8)));
      System.setOut(new PrintStream(stdout, true, UTF_8));
      System.setErr(new PrintStream(stderr, true, UTF_8));
      try {
        int code = run(fields.get(0), fields.subList(2, fields.size()).toArray(String[]::new));
        responses.println(String.join(",", encode(code), encode(stdout), encode(stderr)));
      } catch (Exception error) {
        error.printStackTrace(log);
        Runtime.getRuntime().halt(1);
      }
    }
  }

  /** Runs a tool until it returns or exits, and then runs its shutdown hooks. */
  private static int run(String className, String[] arguments) throws Exception {
    var main = Class.forName(className).getMethod("main", String[].class);
    var exitCode = new CompletableFuture<Integer>();
    List<Runnable> hooks = new CopyOnWriteArrayList<>();
    Exit.setShutdownHookAdder((name, hook) -> hooks.add(hook));
    Exit.setExitProcedure(
        (code, message) -> {
          exitCode.complete(code);
          // Like System.exit, this never returns. The tool would catch an exception.
          while (true) {
            LockSupport.park();
          }
        });
    Runnable tool =
        () -> {
          try {
            main.invoke(null, (Object) arguments);
            exitCode.complete(0);
          } catch (ReflectiveOperationException error) {
            error.printStackTrace();
            exitCode.complete(1);
          }
        };
    new Thread(tool).start();
    int code = exitCode.get(TIMEOUT_S, TimeUnit.SECONDS);
    CompletableFuture.runAsync(() -> hooks.forEach(Runnable::run)).get(TIMEOUT_S, TimeUnit.SECONDS);
    return code;
  }

  private static String decode(String field) {
    return new String(Base64.getDecoder().decode(field), UTF_8);
  }

  private static String encode(Object value) {
    return Base64.getEncoder().encodeToString(value.toString().getBytes(UTF_8));
  }
}
