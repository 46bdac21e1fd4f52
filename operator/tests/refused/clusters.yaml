# Invalid manifests. `says` is a substring of the expected error. For an update, `before` is the previous version.
# One manifest per line. operator/tests/refused.rs checks them with the operator's validation, and e2e/kubernetes/definitions.py with a real API server.
# says: spec.replicas in body should be greater than or equal to 1
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 0}}
---
# says: spec.replicas in body should be less than or equal to 1000
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 3000}}
---
# says: spec.replicas in body must be of type integer
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: "3"}}
---
# says: unknown field "spec.replica"
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replica: 3}}
---
# says: metadata.name must consist of at most 36 lowercase letters, digits and dashes, and start with a letter
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events.shop}, spec: {}}
---
# says: metadata.name must consist of at most 36 lowercase letters
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: a-cluster-whose-name-leaves-no-room-for-its-pods}, spec: {}}
---
# says: spec.replicas: Forbidden: cannot be set together with spec.pools; set spec.pools[].replicas instead
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 3, pools: [{name: large, replicas: 3}]}}
---
# says: spec.storage: Forbidden: cannot be set together with spec.pools; set spec.pools[].storage instead
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: 10Gi}, pools: [{name: large, replicas: 3}]}}
---
# says: spec.pools in body should have at least 1 items
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: []}}
---
# says: spec.pools[1]: Duplicate value: {"name":"large"}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3}, {name: large, replicas: 1}]}}
---
# says: must consist of lowercase letters and digits and start with a letter, such as `large`
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: Large-1, replicas: 3}]}}
---
# says: spec.pools[0].replicas: Required value
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large}]}}
---
# says: spec.storage.size: Invalid value: "object": must be a size of at least 100Mi, such as 100Gi
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: 100 GB}}}
---
# says: spec.storage.size in body must be of type string: "integer"
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: 100}}}
---
# says: must be a size of at least 100Mi, such as 100Gi
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: "100"}}}
---
# says: spec.storage.deletionPolicy: Unsupported value: "Keep": supported values: "Retain", "Delete"
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {deletionPolicy: Keep}}}
---
# says: each listener must have a unique port
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: plain, port: 9092}, {name: other, port: 9092}]}}
---
# says: spec.listeners[1]: Duplicate value: {"name":"plain"}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: plain, port: 9092}, {name: plain, port: 9094}]}}
---
# says: ports 9093, 9644 and 9645 are reserved; use another port, such as 9092 or 9094
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: plain, port: 9093}]}}
---
# says: spec.listeners[0].port in body should be greater than or equal to 1024
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: plain, port: 80}]}}
---
# says: the names admin, controller and peers are reserved; use another name, such as `plain`
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: controller, port: 9092}]}}
---
# says: must consist of lowercase letters and digits and start with a letter, such as `plain`
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: PLAIN, port: 9092}]}}
---
# says: spec.listeners[0].type: Unsupported value: "loadbalancer": supported values: "internal"
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: plain, port: 9092, type: loadbalancer}]}}
---
# says: unknown field "spec.listeners[0].tls"
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: plain, port: 9092, tls: true}]}}
---
# says: ["node.id"]: the operator assigns broker IDs and roles; remove this setting
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {node.id: 1}}}
---
# says: ["listeners", "advertised.listeners"]: configure listeners in spec.listeners instead
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {listeners: "PLAINTEXT://:9092", advertised.listeners: "PLAINTEXT://a:9092"}}}
---
# says: ["log.dirs"]: configure volumes in spec.storage instead
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {log.dirs: /data}}}
---
# says: ["broker.rack"]: configure racks in spec.rack instead
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {broker.rack: a}}}
---
# says: ["controller.quorum.voters"]: the operator configures the brokers' internal connections; remove this setting
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {controller.quorum.voters: "1@a:9093"}}}
---
# says: ["num.partitons"]: is not a known setting for brokers; see docs/reference/settings.md for the full list
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {num.partitons: 3}}}
---
# says: ["retention.ms"]: is a topic-level setting; use log.retention.ms to set the default for all topics
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {retention.ms: 1000}}}
---
# says: ["authorizer.class.name"]: the operator cannot authenticate to brokers yet
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer}}}
---
# says: ["num.partitions"]: must be an integer of at least 1
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {num.partitions: many}}}
---
# says: ["num.partitions"]: must be an integer of at least 1
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {num.partitions: 0}}}
---
# says: spec.config.auto.create.topics.enable in body must be of type integer,string: "boolean"
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {auto.create.topics.enable: false}}}
---
# says: ["auto.create.topics.enable"]: must be "true" or "false", in quotes
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {auto.create.topics.enable: "no"}}}
---
# says: ["compression.type"]: must be one of uncompressed, zstd, lz4, snappy, gzip, producer
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {compression.type: brotli}}}
---
# says: ["default.replication.factor"]: must not exceed the number of brokers
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 1, config: {default.replication.factor: 3}}}
---
# says: min.insync.replicas must be at most default.replication.factor, or topics will reject writes
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {default.replication.factor: 2, min.insync.replicas: 3}}}
---
# says: must be a node label key, such as topology.kubernetes.io/zone
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {rack: {topologyKey: "the zone"}}}
---
# says: spec.rack.topologyKey: Required value
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {rack: {}}}
---
# says: spec.resources.requests: Invalid value: "object": must not exceed the limits, or the pods cannot start
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {resources: {requests: {memory: 4Gi}, limits: {memory: 2Gi}}}}
---
# says: must be quantities, such as cpu: "2" and memory: 4Gi
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {resources: {limits: {memory: 4GB}}}}
---
# says: must be an image name, such as registry.example/millrace/broker:0.1.0
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {image: ""}}
---
# says: must be the name of a namespace, or "*" for all
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {allowedNamespaces: ["team-*"]}}
---
# says: must be the literal start of a topic name, without wildcards
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {grants: [{namespace: shop, prefixes: ["shop.*"]}]}}
---
# says: spec.grants[0].prefixes: Required value
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {grants: [{namespace: shop}]}}
---
# says: spec.replicas: Forbidden: scaling down is not supported yet
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 5}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 3}}
---
# says: spec.replicas: Forbidden: scaling down is not supported yet
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 1}}
---
# says: spec.pools[0].replicas: Forbidden: scaling down is not supported yet
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 5}]}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3}]}}
---
# says: spec.pools: Forbidden: removing a pool is not supported yet
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3}, {name: small, replicas: 1}]}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3}]}}
---
# says: spec.pools: Forbidden: the existing brokers form the pool `broker`; include it in spec.pools
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 3}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3}]}}
---
# says: spec.storage.size: Forbidden: volumes cannot shrink; keep or increase the size
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: 20Gi}}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: 10Gi}}}
---
# says: spec.storage: Forbidden: volumes cannot shrink
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: 5Gi}}}
---
# says: spec.storage.storageClass: Forbidden: cannot be changed for existing volumes
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {storageClass: fast}}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {storageClass: slow}}}
