package dev.millrace.sql.plan;

import dev.millrace.sql.UserError;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** One statement of a script: the characters from {@code start} to {@code end}. */
public record Statement(String origin, String script, int start, int end, boolean isTerminated) {
  /** A comment other than a hint, or a quoted text. Each may lack its end. */
  private static final Pattern OPAQUE =
      Pattern.compile("--[^\\n]*+|/\\*(?s:.*?)(?:\\*/|\\z)|'[^']*+'?|`[^`]*+`?|\"[^\"]*+\"?");

  private static final Pattern STATEMENT_SET =
      Pattern.compile("(?i)(EXECUTE|EXPLAIN)\\s+STATEMENT\\s+SET\\b");
  private static final Pattern END_OF_SET = Pattern.compile("(?i);\\s*END\\s*(?=;)");
  private static final Pattern POSITION =
      Pattern.compile("(?:From|At| at) line (\\d+), column (\\d+)(?: to line \\d+, column \\d+)?");

  /** Splits a script at its semicolons. {@code origin} names it in error messages. */
  public static List<Statement> split(String origin, String script) {
    String code = mask(script);
    List<Statement> statements = new ArrayList<>();
    for (int start = 0; start < code.length(); start++) {
      if (Character.isWhitespace(code.charAt(start)) || code.charAt(start) == ';') {
        continue;
      }
      int end = code.indexOf(';', start);
      if (STATEMENT_SET.matcher(code).region(start, code.length()).lookingAt()) {
        Matcher endOfSet = END_OF_SET.matcher(code);
        end = endOfSet.find(start) ? endOfSet.end() : -1;
      }
      statements.add(new Statement(origin, script, start, end < 0 ? code.length() : end, end >= 0));
      start = end < 0 ? code.length() : end;
    }
    return statements;
  }

  /** Replaces comments with spaces and quoted texts with underscores. */
  private static String mask(String script) {
    return OPAQUE
        .matcher(script)
        .replaceAll(
            it -> (it.group().matches("(?s)[-/].*") ? " " : "_").repeat(it.group().length()));
  }

  /** Returns the statement without comments and quoted texts. */
  public String code() {
    return mask(script.substring(start, end)).strip();
  }

  /** Returns the statement, indented so that the parser's positions are those in the script. */
  public String sql() {
    return script.substring(0, start).replaceAll("[^\\n]", " ") + script.substring(start, end);
  }

  /** Returns an error that shows where in the script {@code cause} occurred. */
  public UserError locate(Throwable cause) {
    int line = (int) script.substring(0, start).chars().filter(c -> c == '\n').count() + 1;
    int column = start - script.lastIndexOf('\n', start - 1);
    List<String> lines = List.of(script.split("\n", -1));
    for (Throwable it = cause; it != null; it = it.getCause()) {
      Matcher position = POSITION.matcher(String.valueOf(it.getMessage()));
      // A position before the statement is one in a view or in a computed column.
      if (position.find() && Integer.parseInt(position.group(1)) >= line) {
        line = Math.min(Integer.parseInt(position.group(1)), lines.size());
        column = Math.max(Integer.parseInt(position.group(2)), 1);
        break;
      }
    }
    String message = POSITION.matcher(UserError.describe(cause)).replaceAll("");
    message = message.replaceFirst("(?s)\\s*Was expecting.*", "").replaceFirst("^: ", "").strip();
    if (message.contains("doesn't support consuming update")) {
      message += "\nThis query updates its results. Give the target table a PRIMARY KEY.";
    }
    String text = lines.get(line - 1).replace('\t', ' ').stripTrailing();
    return new UserError(
            "%s:%d:%d: %s%n  %s%n  %s^",
            origin, line, column, message, text, " ".repeat(column - 1))
        .causedBy(cause);
  }
}
