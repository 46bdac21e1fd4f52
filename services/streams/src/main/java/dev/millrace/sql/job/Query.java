package dev.millrace.sql.job;

import dev.millrace.sql.plan.Session;
import dev.millrace.sql.plan.TopicTables;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobmaster.JobResult;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.catalog.CatalogTable;
import org.apache.flink.table.catalog.ContextResolvedTable;
import org.apache.flink.table.catalog.ResolvedCatalogTable;
import org.apache.flink.table.catalog.ResolvedSchema;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.sink.SinkV2Provider;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.operations.QueryOperation;
import org.apache.flink.table.operations.SinkModifyOperation;
import org.apache.flink.table.types.DataType;
import org.apache.flink.types.Row;
import org.apache.flink.types.RowKind;
import org.apache.flink.util.StringUtils;

/** A SELECT, whose rows are shown as they are computed. It keeps no checkpoints. */
public final class Query implements DynamicTableSink {
  private static final Duration FLUSH_INTERVAL = Duration.ofMillis(200);

  /** One query runs at a time. A full queue slows it down. */
  private static final BlockingQueue<Row> ROWS = new ArrayBlockingQueue<>(10_000);

  private final QueryOperation operation;
  private final DataType rowType;
  private boolean hasUpdates = true;

  public Query(QueryOperation operation) {
    this.operation = operation;
    rowType = operation.getResolvedSchema().toSourceRowDataType();
  }

  public List<String> columns() {
    return DataType.getFieldNames(rowType);
  }

  /** Known once the query has been planned. */
  public boolean hasUpdates() {
    return hasUpdates;
  }

  public SinkModifyOperation asInsert() {
    var schema = ResolvedSchema.physical(columns(), DataType.getFieldDataTypes(rowType));
    CatalogTable table =
        CatalogTable.newBuilder()
            .schema(Schema.newBuilder().fromResolvedSchema(schema).build())
            .options(Map.of("connector", TopicTables.QUERY_CONNECTOR))
            .build();
    var target = ContextResolvedTable.anonymous(new ResolvedCatalogTable(table, schema));
    return new SinkModifyOperation(target, operation);
  }

  /** Shows rows until the query ends, {@code limit} rows have been shown, or it is cancelled. */
  public void run(Session.Plan plan, ResultTable table, long limit, BooleanSupplier isCancelled)
      throws Exception {
    plan.configuration().removeKey("execution.checkpointing.interval");
    plan.configuration().setString("restart-strategy.type", "none");
    JobGraph graph = plan.graph().getJobGraph();
    ROWS.clear();
    try (MiniCluster flink = LocalFlink.run(graph, plan.configuration())) {
      CompletableFuture<JobResult> result = flink.requestJobResult(graph.getJobID());
      long remaining = hasUpdates ? Long.MAX_VALUE : limit;
      long flushedAt = System.nanoTime();
      while (remaining > 0 && !isCancelled.getAsBoolean() && !(result.isDone() && ROWS.isEmpty())) {
        Row row = ROWS.poll(50, TimeUnit.MILLISECONDS);
        if (row != null) {
          table.add(row.getKind(), cells(row));
          remaining--;
        }
        boolean isMidUpdate = row != null && row.getKind() == RowKind.UPDATE_BEFORE;
        if (!isMidUpdate && System.nanoTime() - flushedAt > FLUSH_INTERVAL.toNanos()) {
          table.flush();
          flushedAt = System.nanoTime();
        }
      }
      table.flush();
      if (result.isDone()) {
        result.get().toJobExecutionResult(Query.class.getClassLoader());
      }
    }
  }

  public static String[] cells(Row row) {
    String[] cells = new String[row.getArity()];
    for (int index = 0; index < cells.length; index++) {
      Object value = row.getField(index);
      cells[index] = value == null ? "NULL" : StringUtils.arrayAwareToString(value);
    }
    return cells;
  }

  @Override
  public ChangelogMode getChangelogMode(ChangelogMode requested) {
    // The planner passes the mode of the query, but also probes with the mode of all changes.
    hasUpdates &= !requested.containsOnly(RowKind.INSERT);
    return ChangelogMode.all();
  }

  @Override
  public SinkRuntimeProvider getSinkRuntimeProvider(Context context) {
    return SinkV2Provider.of(new QueueSink(context.createDataStructureConverter(rowType)));
  }

  @Override
  public DynamicTableSink copy() {
    return this;
  }

  @Override
  public String asSummaryString() {
    return TopicTables.QUERY_CONNECTOR;
  }

  private record QueueSink(DataStructureConverter converter) implements Sink<RowData> {
    @Override
    public SinkWriter<RowData> createWriter(WriterInitContext context) {
      converter.open(() -> Query.class.getClassLoader());
      return new SinkWriter<>() {
        @Override
        public void write(RowData row, SinkWriter.Context context) throws InterruptedException {
          ROWS.put(Row.copy((Row) converter.toExternal(row)));
        }

        @Override
        public void flush(boolean isEnd) {}

        @Override
        public void close() {}
      };
    }
  }
}
