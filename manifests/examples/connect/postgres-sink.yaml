# Applies the changes that debezium.yaml captures to the table orders_copy, with the native sink.
apiVersion: millrace.dev/v1
kind: KafkaUser
metadata:
  name: copy
spec:
  clusterRef:
    name: secure
  authentication:
    type: tls
  authorization:
    acls:
      - resource: {type: topic, name: shop.public.orders}
        operations: [Read]
      # Resetting the offsets deletes the group.
      - resource: {type: group, name: copy}
        operations: [Read, Delete]
---
apiVersion: millrace.dev/v1
kind: KafkaConnector
metadata:
  name: copy
spec:
  clusterRef:
    name: secure
  userRef:
    name: copy
  class: PostgresSink
  config:
    topics: shop.public.orders
    consumer.override.group.id: copy
    connection.url: jdbc:postgresql://postgres:5432/postgres
    connection.user: app
    table.name.format: orders_copy
    insert.mode: upsert
    pk.mode: record_key
    delete.enabled: true
    # The topic must have one partition.
    truncate.enabled: true
  configFrom:
    connection.password:
      secretKeyRef: {name: postgres, key: password}
