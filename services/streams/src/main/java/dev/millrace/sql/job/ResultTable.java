package dev.millrace.sql.job;

import java.io.PrintStream;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.types.RowKind;
import org.jline.terminal.Terminal;

/** Shows the rows of a result. */
public interface ResultTable {
  void add(RowKind kind, String[] cells);

  /** Shows the rows that have been added. */
  void flush();

  /** Prints every change as a line of tab-separated cells, for other programs to read. */
  final class Lines implements ResultTable {
    private final PrintStream out;
    private final boolean hasUpdates;

    public Lines(PrintStream out, List<String> columns, boolean hasUpdates) {
      this.out = out;
      this.hasUpdates = hasUpdates;
      out.println((hasUpdates ? "op\t" : "") + String.join("\t", columns));
    }

    @Override
    public void add(RowKind kind, String[] cells) {
      List<String> escaped = List.of(cells).stream().map(ResultTable::escape).toList();
      out.println((hasUpdates ? kind.shortString() + "\t" : "") + String.join("\t", escaped));
    }

    @Override
    public void flush() {
      out.flush();
    }
  }

  /** Applies changes to a table on the terminal, which shows the latest rows that fit. */
  final class Live implements ResultTable {
    private static final int MAX_ROWS = 10_000;
    private static final int MAX_CELL_WIDTH = 60;

    private final Terminal terminal;
    private final List<String> columns;
    private final boolean isComplete;
    private final List<List<String>> rows = new ArrayList<>();
    private long rowCount;
    private int updatedRow = -1;
    private int drawnLines;
    private boolean isStale = true;

    /** A complete result is shown in full. */
    public Live(Terminal terminal, List<String> columns, boolean isComplete) {
      this.terminal = terminal;
      this.columns = columns;
      this.isComplete = isComplete;
    }

    @Override
    public void add(RowKind kind, String[] cells) {
      List<String> row = List.of(cells).stream().map(ResultTable::escape).toList();
      isStale = true;
      if (kind == RowKind.DELETE || kind == RowKind.UPDATE_BEFORE) {
        updatedRow = rows.lastIndexOf(row);
        if (updatedRow >= 0) {
          rows.remove(updatedRow);
        }
        rowCount--;
        return;
      }
      // An updated row keeps its place.
      rows.add(kind == RowKind.UPDATE_AFTER && updatedRow >= 0 ? updatedRow : rows.size(), row);
      updatedRow = -1;
      rowCount++;
      if (rows.size() > MAX_ROWS) {
        rows.subList(0, MAX_ROWS / 2).clear();
      }
    }

    @Override
    public void flush() {
      if (!isStale) {
        return;
      }
      int height = terminal.getRows() > 0 ? terminal.getRows() : 24;
      int width = terminal.getColumns() > 0 ? terminal.getColumns() : 80;
      int visible = isComplete ? rows.size() : Math.min(rows.size(), Math.max(height - 5, 1));
      List<String> lines = layOut(rows.subList(rows.size() - visible, rows.size()));
      lines.add("(%d row%s)".formatted(rowCount, rowCount == 1 ? "" : "s"));
      // Move up to the previous table and erase it.
      StringBuilder text =
          new StringBuilder(drawnLines > 0 ? "\033[" + drawnLines + "F\033[J" : "");
      for (String line : lines) {
        text.append(isComplete ? line : shorten(line, width - 1)).append('\n');
      }
      terminal.writer().print(text);
      terminal.flush();
      drawnLines = lines.size();
      isStale = false;
    }

    private List<String> layOut(List<List<String>> visible) {
      List<List<String>> all = new ArrayList<>(List.of(columns));
      all.addAll(visible);
      List<String> formats = new ArrayList<>();
      List<String> rules = new ArrayList<>();
      for (int column = 0; column < columns.size(); column++) {
        int width = 1;
        for (List<String> row : all) {
          width = Math.max(width, shorten(row.get(column), MAX_CELL_WIDTH).length());
        }
        formats.add("%-" + width + "s");
        rules.add("-".repeat(width));
      }
      List<String> lines = new ArrayList<>();
      for (List<String> row : all) {
        Object[] cells = row.stream().map(cell -> shorten(cell, MAX_CELL_WIDTH)).toArray();
        lines.add(String.join(" | ", formats).formatted(cells).stripTrailing());
      }
      lines.add(1, String.join("-+-", rules));
      return lines;
    }

    private static String shorten(String text, int width) {
      return text.length() <= width ? text : text.substring(0, Math.max(width - 3, 0)) + "...";
    }
  }

  /** Keeps a record's control characters from breaking lines or reaching the terminal. */
  private static String escape(String cell) {
    String text = cell.replace("\\", "\\\\").replace("\t", "\\t").replace("\n", "\\n");
    return text.replaceAll("\\p{Cc}", "?");
  }
}
