package dev.millrace.sql;

/** An error whose message is all that the user needs to see. */
public class UserError extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** Whether the job's settings come from a KafkaStream, and not from the command line. */
  public static boolean isResource;

  public UserError(String format, Object... arguments) {
    super(format.formatted(arguments));
  }

  /** Keeps the cause for code that classifies errors. The user still sees only the message. */
  public UserError causedBy(Throwable cause) {
    initCause(cause);
    return this;
  }

  /** Selects the advice that fits the way in which the job was started. */
  public static String remedy(String forCommandLine, String forResource) {
    return isResource ? forResource : forCommandLine;
  }

  public static UserError recreatedTopic(String topic) {
    return new UserError(
        "topic %s was deleted and created again, so the job's offsets do not apply to it. To read "
            + "the new topic from its beginning and keep all other state, use --allow-state-loss, "
            + "or spec.allowStateLoss: true in a KafkaStream.",
        topic);
  }

  /** Returns the most specific message in the chain of causes. */
  public static String describe(Throwable error) {
    String message = error.toString();
    for (Throwable cause = error; cause != null; cause = cause.getCause()) {
      if (cause instanceof UserError) {
        return cause.getMessage();
      }
      if (cause.getMessage() != null) {
        message = cause.getMessage();
      }
    }
    return message;
  }
}
