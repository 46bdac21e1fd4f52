# Valid manifests. `becomes` is a subset of the `spec` after defaulting, where `null` means absent. See ../refused.rs.
# becomes: {"replicas": 3, "paused": false, "listeners": [{"name": "plain", "port": 9092, "type": "internal", "tls": false, "configuration": {}}], "authorization": null, "interBroker": {"tls": true}, "monitoring": {"podMonitor": true}, "networkPolicy": {"enabled": true}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {}}
---
# becomes: {"paused": false}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}}
---
# becomes: {"storage": {"size": "10Gi", "storageClass": "fast", "deletionPolicy": "Retain"}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 5, storage: {storageClass: fast}}}
---
# becomes: {"pools": [{"name": "large", "replicas": 3, "storage": {"size": "1Ti", "deletionPolicy": "Retain"}}, {"name": "small", "replicas": 1, "storage": {"size": "10Gi", "deletionPolicy": "Retain"}}]}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3, storage: {size: 1Ti}}, {name: small, replicas: 1}]}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {log.retention.hours: 48, num.partitions: "6", auto.create.topics.enable: "false", log.flush.interval.messages: "9223372036854775807", log.cleaner.min.cleanable.ratio: "0.5", min.insync.replicas: 2, log.cleanup.policy: "compact,delete"}}}
---
# becomes: {"listeners": [{"name": "plain", "port": 9092, "type": "internal"}, {"name": "batch", "port": 9094, "type": "internal", "tls": false, "configuration": {}}]}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: plain, port: 9092, type: internal}, {name: batch, port: 9094}]}}
---
# becomes: {"paused": true}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {rack: {topologyKey: topology.kubernetes.io/zone}, resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {cpu: 2, memory: 1024Mi}}, allowedNamespaces: [shop, "*"], paused: true, image: "registry.example:5000/broker@sha256:aa"}}
---
# becomes: {"template": {"podOverrides": {"spec": {"containers": [{"name": "sidecar", "image": "a"}]}}}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {template: {pod: {metadata: {labels: {team: data}}, nodeSelector: {disk: ssd}, tolerations: [{key: kafka, operator: Exists}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [ssd]}]}]}}}}, podOverrides: {spec: {containers: [{name: sidecar, image: a}]}}}}}
---
# becomes: {"replicas": 5}
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 5, storage: {size: 20Gi}}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 5}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 3}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 1}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 5}]}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3}]}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3}, {name: small, replicas: 1}]}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3}]}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3}]}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: fast, replicas: 3}]}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 3}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: controller, replicas: 3, roles: [controller]}, {name: large, replicas: 3, roles: [broker]}]}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 5}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: broker, replicas: 3}]}}
---
# becomes: {"pools": [{"roles": ["broker", "controller"]}]}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3}]}}
---
# becomes: {"pools": [{"roles": ["controller"]}, {"roles": ["broker"]}]}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: controller, replicas: 3, roles: [controller]}, {name: broker, replicas: 3, roles: [broker]}], config: {default.replication.factor: 3}}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 3}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: broker, replicas: 4, storage: {size: 20Gi}}, {name: large, replicas: 1}]}}
---
# becomes: {"deletionPolicy": "Retain"}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}}}
---
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, topicName: Orders.Dead_Letters, partitions: 12, replicas: 3, deletionPolicy: Delete, config: {retention.ms: 2592000000, retention.bytes: -1, cleanup.policy: compact, min.insync.replicas: 2, compression.gzip.level: -1, min.cleanable.dirty.ratio: "0.1"}}}
---
# becomes: {"partitions": 12}
# before: {apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 6}}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 12}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}}}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, topicName: orders}}
---
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events, namespace: kafka}}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: clients, port: 9094, type: nodePort, tls: true, authentication: {type: scram-sha-512, maxSecondsWithoutReauthentication: 3600}, configuration: {preferredNodePortAddressType: InternalIP, externalTrafficPolicy: Local, bootstrap: {nodePort: 30000, alternativeNames: ["*.example.com"]}, brokers: [{broker: 0, nodePort: 30001, advertisedHost: "2001:db8::1", advertisedPort: 443}]}}]}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: clients, port: 9094, type: loadBalancer, tls: true, authentication: {type: tls}, configuration: {class: example.com/balancer, loadBalancerSourceRanges: [192.0.2.0/24], serviceMetadata: {labels: {team: data}}, bootstrap: {loadBalancerIP: 192.0.2.1, annotations: {team: data}}, brokerCertChainAndKey: {secretName: public}}}]}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: clients, port: 9094, type: clusterIP, configuration: {advertisedHostTemplate: "kafka-{nodeId}.example.com", advertisedPort: 443}, networkPolicyPeers: [{podSelector: {matchLabels: {app: proxy}}}]}]}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: a, port: 9094, type: nodeport, configuration: {preferredNodePortAddressType: Hostname}}, {name: b, port: 9095, type: loadbalancer, configuration: {class: example.com/balancer}}, {name: c, port: 9096, type: cluster-ip}]}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: clients, port: 9094, tls: true, authentication: {type: oauth, validIssuerUri: "https://login.example.com", audiences: [kafka], jwksEndpointUri: "https://login.example.com/keys", userNameClaim: email, tlsTrustedCertificates: [{secretName: company-ca}]}}]}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {clusterCa: {generateSecretOwnerReference: false}, clientsCa: {secretName: company-ca, renewalDays: 7, trustPrevious: false}, listeners: [{name: clients, port: 9094, tls: true, authentication: {type: plain}, configuration: {issuerRef: {name: company, kind: ClusterIssuer}}}]}}
---
# becomes: {"authorization": {"type": "simple"}, "interBroker": {"tls": false}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {authorization: {superUsers: [admin, "CN=admin,O=Example"]}, clusterCa: {secretName: company-ca}, clientsCa: {validityDays: 30, renewalDays: 15, rotation: 2, trustPrevious: false}, interBroker: {tls: false}}}
---
# becomes: {"authentication": {"type": "scram-sha-512"}, "authorization": null}
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}}}
---
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}, spec: {clusterRef: {name: events}, userName: billing@example.com, listener: external, authentication: {password: {valueFrom: {secretKeyRef: {name: passwords, key: billing}}}}, quotas: {producerByteRate: 1048576, requestPercentage: 50, controllerMutationRate: 0.5}, template: {secret: {metadata: {labels: {team: data}}}}}}
---
# becomes: {"authorization": {"type": "simple", "acls": [{"type": "allow", "resource": {"patternType": "literal"}}]}}
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: topic, name: "*"}, operations: [Read, Describe]}]}}}
---
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authentication: {type: tls, rotation: 1}, authorization: {acls: [{resource: {type: cluster}, operations: [IdempotentWrite]}, {resource: {type: transactionalId, name: billing., patternType: prefix}, operations: [All]}, {resource: {type: group, name: audit}, operations: [Read], type: deny, host: 192.0.2.1}]}}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}}}
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, userName: billing, authentication: {type: oauth}}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {gateway: {}}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {gateway: {oidc: {clientId: console}, config: {scans.max: 4}}, listeners: [{name: mtls, port: 9092, tls: true, authentication: {type: tls}}, {name: sso, port: 9095, authentication: {type: oauth, jwksEndpointUri: "https://a.test/keys", validIssuerUri: "https://a.test", audiences: [kafka]}}]}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {gateway: {schemaRegistry: false}, listeners: [{name: sso, port: 9095, authentication: {type: oauth, jwksEndpointUri: "https://a.test/keys", validIssuerUri: "https://a.test", audiences: [kafka]}}]}}
---
# The volumes could not be expanded.
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: 20Gi}}, status: {pools: [{name: broker, firstId: 0, volumes: {size: 10Gi}}]}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: 10Gi}}}
---
# No volume exists.
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: 9Ti, storageClass: standrad}}, status: {pools: [{name: broker, firstId: 0}]}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {size: 9Gi, storageClass: standard}}}
---
# The spec names the default class that the volumes have.
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {}, status: {pools: [{name: broker, firstId: 0, volumes: {size: 10Gi, storageClass: standard}}]}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {storage: {storageClass: standard}}}
---
# The volumes were expanded by hand.
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {}, status: {pools: [{name: broker, firstId: 0, volumes: {size: 30Gi}}]}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 4}}
---
# The switch to pools is reverted.
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: broker, replicas: 3}, {name: large, replicas: 1}]}, status: {pools: [{name: broker, firstId: 0, volumes: {size: 10Gi}}]}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 3}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 60000}, status: {topicId: a, partitions: 6}}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 6}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 3}, status: {topicId: a, partitions: 6}}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 3, deletionPolicy: Delete}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: event}, topicName: order, partitions: 60000}, status: {observedGeneration: 1}}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 6}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: orders}, spec: {clusterRef: {name: event}, userName: order}, status: {observedGeneration: 1}}
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: orders}, spec: {clusterRef: {name: events}}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: evnets}, sql: x, checkpoints: {claimName: stat}}, status: {phase: Pending}}
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: state}}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: state}}, status: {run: {number: 1, settings: x, stage: Active, since: "2025-01-01T00:00:00Z"}}}
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: state, intervalSeconds: 5}}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaConnector, metadata: {name: orders}, spec: {class: A, connectRef: {name: wrokers}}, status: {resetOffsets: 0}}
{apiVersion: millrace.dev/v1, kind: KafkaConnector, metadata: {name: orders}, spec: {class: A, connectRef: {name: workers}}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {tieredStorage: {url: "s3://archive/kafka"}}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {tieredStorage: {url: "s3://archive/kafka", restoreFrom: {clusterId: MkU3OEVBNTcwNTJENDM2Qg}}}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {tieredStorage: {url: "s3://archive/kafka"}}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {tieredStorage: {url: "s3://archive/kafka", restoreFrom: {clusterId: MkU3OEVBNTcwNTJENDM2Qg}}}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {tieredStorage: {url: "s3://archive/kafka", restoreFrom: {clusterId: MkU3OEVBNTcwNTJENDM2Qg}, credentialsRef: {name: s3}}}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {tieredStorage: {url: "az://archive", endpoint: "http://azurite:10000/account", restoreFrom: {clusterId: MkU3OEVBNTcwNTJENDM2Qg.0123abcd, takeOver: true}}}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: public, port: 9094, type: tlsroute, tls: true, configuration: {parentRefs: [{name: edge}], advertisedHostTemplate: "kafka-{nodeId}.test", bootstrap: {advertisedHost: kafka.test}}}], objectMetadata: [{kinds: [TLSRoute], labels: {app.kubernetes.io/part-of: shop}}]}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {kerberos: {secretName: keytab}, listeners: [{name: clients, port: 9094, tls: true, authentication: {type: kerberos}}]}}
