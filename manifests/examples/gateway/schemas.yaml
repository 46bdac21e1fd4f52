# Two subjects in the schema registry of cluster.yaml. See docs/kubernetes/schemas.md.
apiVersion: millrace.dev/v1
kind: KafkaSchema
metadata:
  name: money.proto
spec:
  clusterRef:
    name: events
  schemaType: PROTOBUF
  schema: |
    syntax = "proto3";
    message Money {
      int64 cents = 1;
    }
---
# The schema for the values of the topic payments.
apiVersion: millrace.dev/v1
kind: KafkaSchema
metadata:
  name: payments-value
spec:
  clusterRef:
    name: events
  compatibility: BACKWARD_TRANSITIVE
  schemaType: PROTOBUF
  schema: |
    syntax = "proto3";
    import "money.proto";
    message Payment {
      string id = 1;
      Money sum = 2;
    }
  references:
    - {name: money.proto, subject: money.proto, version: 1}
