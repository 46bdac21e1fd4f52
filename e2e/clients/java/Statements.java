import java.util.Objects;
import java.util.concurrent.ExecutionException;

/**
 * Runs checks and prints one line for each: {@code ok <description>} or
 * {@code FAIL <description>: <reason>}.
 */
final class Statements {
    /** Only checks whose description starts with this prefix run. */
    private static final String PREFIX = System.getenv().getOrDefault("CHECKS", "");

    private static int passed = 0;
    private static int failed = 0;

    interface Body {
        void run() throws Throwable;
    }

    private Statements() {}

    static void check(String description, Body body) {
        if (!description.startsWith(PREFIX)) {
            return;
        }
        try {
            body.run();
            passed++;
            System.out.println("ok " + description);
        } catch (Throwable error) {
            failed++;
            System.out.println("FAIL " + description + ": " + describe(error));
        }
    }

    static void expect(String what, Object expected, Object actual) {
        if (!Objects.equals(expected, actual)) {
            throw new AssertionError(what + ": expected " + expected + ", got " + actual);
        }
    }

    static void expect(String what, boolean condition) {
        if (!condition) {
            throw new AssertionError(what);
        }
    }

    /**
     * Runs the body and returns the exception it throws. The exception must be of exactly the given
     * class, because clients use the class to decide whether to retry.
     */
    static Throwable expectError(Class<? extends Throwable> expectedClass, Body body)
            throws Throwable {
        try {
            body.run();
        } catch (Throwable thrown) {
            Throwable cause = thrown instanceof ExecutionException ? thrown.getCause() : thrown;
            if (cause.getClass() == expectedClass) {
                return cause;
            }
            throw new AssertionError(
                    "expected " + expectedClass.getSimpleName() + ", got " + describe(cause));
        }
        throw new AssertionError(
                "expected " + expectedClass.getSimpleName() + ", but the call succeeded");
    }

    /** Prints the totals and returns the exit code. */
    static int end() {
        System.out.println(passed + " checks passed, " + failed + " failed");
        return failed == 0 ? 0 : 1;
    }

    private static String describe(Throwable error) {
        Throwable cause = error instanceof ExecutionException ? error.getCause() : error;
        String message = String.valueOf(cause.getMessage()).replace('\n', ' ');
        return cause instanceof AssertionError
                ? message
                : cause.getClass().getSimpleName() + ": " + message;
    }
}
