# Captures the changes of a PostgreSQL table with Debezium, on Apache Kafka Connect. It needs the
# cluster of ../secure.yaml, a database with wal_level=logical, and a Secret with its password:
#
#   kubectl create secret generic postgres --from-literal=password=...
#
# The table must log whole rows. Otherwise, changing a row's key loses its large values:
#
#   ALTER TABLE orders REPLICA IDENTITY FULL;
apiVersion: millrace.dev/v1
kind: KafkaUser
metadata:
  name: workers
spec:
  clusterRef:
    name: secure
  authentication:
    type: tls
  authorization:
    acls:
      # The workers' group and internal topics.
      - resource: {type: group, name: workers}
        operations: [Read]
      - resource: {type: topic, name: workers-, patternType: prefix}
        operations: [Create, DescribeConfigs, Read, Write]
      # The connector's topics.
      - resource: {type: topic, name: shop., patternType: prefix}
        operations: [Create, Write]
---
apiVersion: millrace.dev/v1
kind: KafkaConnect
metadata:
  name: workers
spec:
  clusterRef:
    name: secure
  userRef:
    name: workers
  config:
    group.id: workers
  plugins:
    - name: debezium-postgres
      maven: io.debezium:debezium-connector-postgres:3.8.0.Final:tar.gz:plugin
      sha256: 2c06bbc7e25dda9c7abcd260fff326896a8b6f54b7e7a77beb1867cd27649346
---
apiVersion: millrace.dev/v1
kind: KafkaConnector
metadata:
  name: changes
spec:
  connectRef:
    name: workers
  class: io.debezium.connector.postgresql.PostgresConnector
  config:
    database.hostname: postgres
    database.port: 5432
    database.dbname: postgres
    database.user: app
    plugin.name: pgoutput
    publication.autocreate.mode: filtered
    table.include.list: public.orders
    topic.prefix: shop
    # A truncate has no key, so only a single partition keeps it in order with the other changes.
    topic.creation.default.partitions: 1
    topic.creation.default.replication.factor: -1
    # The remaining settings make the events exact. See docs/guides/connectors.md#types.
    # By default, truncates are skipped.
    skipped.operations: none
    # By default, NaN and infinite numerics become NULL, and trailing zeros are dropped.
    decimal.handling.mode: string
    # By default, months and days are converted to microseconds.
    interval.handling.mode: string
    # By default, columns of composite and other unknown types are left out.
    include.unknown.datatypes: true
    # The names of the columns' types let the sink tell a numeric from text, and json from jsonb.
    column.propagate.source.type: .*
    # By default, a value that Debezium cannot convert becomes NULL.
    event.converting.failure.handling.mode: fail
    # By default, a NULL becomes the default of its column.
    value.converter: org.apache.kafka.connect.json.JsonConverter
    value.converter.replace.null.with.default: false
  configFrom:
    database.password:
      secretKeyRef: {name: postgres, key: password}
