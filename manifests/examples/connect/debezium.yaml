# Captures the changes of a PostgreSQL table with Debezium, on Apache Kafka Connect. It needs the
# cluster of ../secure.yaml, a database with wal_level=logical, and a Secret with its password:
#
#   kubectl create secret generic postgres --from-literal=password=...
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
      maven: io.debezium:debezium-connector-postgres:3.7.1.Final:tar.gz:plugin
      sha256: 0b2ec2bb5b84dacf4501773aca754bba05c299ca2ae278985f1af260460af955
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
    topic.creation.default.partitions: 3
    topic.creation.default.replication.factor: -1
  configFrom:
    database.password:
      secretKeyRef: {name: postgres, key: password}
