# Invalid KafkaSchemas, in the format of topics.yaml.
# says: spec.schema: Required value
{apiVersion: millrace.dev/v1, kind: KafkaSchema, metadata: {name: orders-value}, spec: {clusterRef: {name: events}}}
---
# says: must be a subject of the default context
{apiVersion: millrace.dev/v1, kind: KafkaSchema, metadata: {name: orders-value}, spec: {clusterRef: {name: events}, schema: a, subject: ":.:orders-value"}}
---
# says: a subject cannot be renamed
# before: {apiVersion: millrace.dev/v1, kind: KafkaSchema, metadata: {name: orders-value}, spec: {clusterRef: {name: events}, schema: a}, status: {schemaId: 1}}
{apiVersion: millrace.dev/v1, kind: KafkaSchema, metadata: {name: orders-value}, spec: {clusterRef: {name: events}, schema: a, subject: orders-key}}
---
# says: a subject cannot move to another cluster
# before: {apiVersion: millrace.dev/v1, kind: KafkaSchema, metadata: {name: orders-value}, spec: {clusterRef: {name: events}, schema: a}, status: {schemaId: 1}}
{apiVersion: millrace.dev/v1, kind: KafkaSchema, metadata: {name: orders-value}, spec: {clusterRef: {name: logs}, schema: a}}
