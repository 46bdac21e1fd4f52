package dev.millrace.sql.plan;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.codec.json.ColumnInference;
import dev.millrace.sql.registry.TopicSchemas;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeSet;
import org.apache.flink.table.catalog.CatalogBaseTable;
import org.apache.flink.table.catalog.CatalogTable;
import org.apache.flink.table.catalog.GenericInMemoryCatalog;
import org.apache.flink.table.catalog.ObjectPath;
import org.apache.flink.table.catalog.exceptions.DatabaseNotExistException;
import org.apache.flink.table.catalog.exceptions.TableNotExistException;
import org.apache.flink.table.catalog.stats.CatalogColumnStatistics;
import org.apache.flink.table.catalog.stats.CatalogTableStatistics;

/** The declared tables, and for each other topic a table from its schema or from its records. */
final class TopicCatalog extends GenericInMemoryCatalog {
  static final String NAME = "millrace";
  static final String DATABASE = "topics";

  private final Cluster cluster;
  private final TopicSchemas schemas;
  private final Map<String, CatalogTable> inferred = new HashMap<>();

  TopicCatalog(Cluster cluster, TopicSchemas schemas) {
    super(NAME, DATABASE);
    this.cluster = cluster;
    this.schemas = schemas;
  }

  @Override
  public List<String> listTables(String database) throws DatabaseNotExistException {
    TreeSet<String> names = new TreeSet<>(super.listTables(database));
    if (database.equals(DATABASE)) {
      names.addAll(cluster.topics());
    }
    return List.copyOf(names);
  }

  @Override
  public CatalogBaseTable getTable(ObjectPath path) throws TableNotExistException {
    String name = path.getObjectName();
    boolean isUndeclared = path.getDatabaseName().equals(DATABASE) && !tableExists(path);
    Optional<CatalogTable> typed = isUndeclared ? schemas.table(name) : Optional.empty();
    if (typed.isPresent()) {
      return typed.get();
    } else if (isUndeclared && (inferred.containsKey(name) || cluster.topics().contains(name))) {
      return inferred.computeIfAbsent(name, this::infer);
    }
    return super.getTable(path);
  }

  private CatalogTable infer(String topic) {
    var values = cluster.sample(topic).stream().map(record -> record.value()).toList();
    var schema = ColumnInference.infer(topic, values);
    return CatalogTable.newBuilder().schema(schema).build();
  }

  @Override
  public CatalogTableStatistics getTableStatistics(ObjectPath path) {
    return CatalogTableStatistics.UNKNOWN;
  }

  @Override
  public CatalogColumnStatistics getTableColumnStatistics(ObjectPath path) {
    return CatalogColumnStatistics.UNKNOWN;
  }
}
