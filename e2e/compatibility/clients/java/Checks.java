import java.util.Objects;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;

/** Runs the checks that pytest selects. clients/check_program.py describes the protocol. */
final class Checks {
    private static final Scanner COMMANDS = new Scanner(System.in);

    interface Body {
        void run() throws Throwable;
    }

    private Checks() {}

    static void check(String description, Body body) {
        System.out.println("check " + description);
        if (!COMMANDS.hasNextLine() || !COMMANDS.nextLine().equals("run")) {
            return;
        }
        try {
            body.run();
            System.out.println("ok");
        } catch (Throwable error) {
            error.printStackTrace();
            System.out.println("FAIL " + describe(error));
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

    private static String describe(Throwable error) {
        Throwable cause = error instanceof ExecutionException ? error.getCause() : error;
        String message = String.valueOf(cause.getMessage()).replace('\n', ' ');
        return cause instanceof AssertionError
                ? message
                : cause.getClass().getSimpleName() + ": " + message;
    }
}
