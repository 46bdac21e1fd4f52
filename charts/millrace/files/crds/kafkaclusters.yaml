# Written by `millrace-operator crds`, from the types in operator/api.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kafkaclusters.millrace.dev
spec:
  group: millrace.dev
  names:
    categories:
    - kafka
    kind: KafkaCluster
    plural: kafkaclusters
    shortNames:
    - kc
    singular: kafkacluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.replicas
      name: Replicas
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.listeners[0].bootstrapServers
      name: Bootstrap
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.gateway.url
      name: Gateway
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1
    schema:
      openAPIV3Schema:
        description: KafkaCluster is a cluster of Kafka-compatible brokers. An empty `spec` creates three brokers.
        properties:
          spec:
            default: {}
            description: Desired state of the Kafka cluster.
            properties:
              allowedNamespaces:
                description: |-
                  Other namespaces whose KafkaTopics may create topics with any name. `*` allows all
                  namespaces. The cluster's own namespace is always allowed. Use `grants` for finer control.
                items:
                  maxLength: 63
                  type: string
                  x-kubernetes-validations:
                  - message: must be the name of a namespace, or "*" for all
                    reason: FieldValueInvalid
                    rule: self.matches('^([*]|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$')
                maxItems: 100
                type: array
                x-kubernetes-list-type: set
              authorization:
                description: If set, clients may do only what ACLs allow. If unset, every client may do everything.
                properties:
                  superUsers:
                    description: |-
                      Users who may do everything, without the `User:` prefix: `admin` for SCRAM or OAuth, and
                      `CN=admin` for a certificate.
                    items:
                      maxLength: 500
                      minLength: 1
                      type: string
                    maxItems: 100
                    type: array
                    x-kubernetes-validations:
                    - message: must be user names without `User:` and without semicolons, such as admin or CN=admin
                      reason: FieldValueInvalid
                      rule: self.all(u, !u.startsWith('User:') && !u.contains(';'))
                  type:
                    default: simple
                    description: Only `simple` exists, which means Kafka's ACLs.
                    enum:
                    - simple
                    type: string
                type: object
              clientsCa:
                default: {}
                description: |-
                  The CA that signs the certificates of KafkaUsers, and that listeners with `tls`
                  authentication trust. By default, the operator generates and rotates it.
                properties:
                  generateSecretOwnerReference:
                    description: |-
                      Whether the Secrets of a generated CA are deleted with the cluster. Defaults to true. If
                      false, they remain, and a new cluster of the same name uses them.
                    type: boolean
                  renewalDays:
                    description: |-
                      How many days before its expiry a generated CA is replaced, and how long it remains trusted
                      after any rotation.
                    format: int32
                    maximum: 2147483647
                    minimum: 1.0
                    type: integer
                  rotation:
                    description: Increase this number to replace the generated CA now.
                    format: int32
                    maximum: 2147483647
                    minimum: 0.0
                    type: integer
                  secretName:
                    description: |-
                      Name of a Secret with your own CA, such as one from cert-manager. The operator signs with
                      `tls.crt` and `tls.key`, and `ca.crt` holds the certificates to trust. If unset, the
                      operator generates a CA.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  trustPrevious:
                    description: |-
                      Whether replaced CAs remain trusted for `renewalDays`. Defaults to true. Set it to false if
                      a key was stolen, which locks out the clients that have not loaded the new certificates.
                    type: boolean
                  validityDays:
                    description: Lifetime of each generated CA. Defaults to 1825. A change applies from the next rotation.
                    format: int32
                    maximum: 36500.0
                    minimum: 5.0
                    type: integer
                type: object
                x-kubernetes-validations:
                - fieldPath: .secretName
                  message: validityDays, rotation and generateSecretOwnerReference apply only to a generated CA; remove them, and rotate your own CA by updating its Secret
                  reason: FieldValueForbidden
                  rule: '!has(self.secretName) || !(has(self.validityDays) || has(self.rotation) || has(self.generateSecretOwnerReference))'
                - fieldPath: .renewalDays
                  message: must be at most half of validityDays, which defaults to 1825
                  reason: FieldValueInvalid
                  rule: '!has(self.renewalDays) || self.renewalDays * 2 <= (has(self.validityDays) ? self.validityDays : 1825)'
              clusterCa:
                default: {}
                description: |-
                  The CA that signs the certificates of TLS listeners. By default, the operator generates and
                  rotates it.
                properties:
                  generateSecretOwnerReference:
                    description: |-
                      Whether the Secrets of a generated CA are deleted with the cluster. Defaults to true. If
                      false, they remain, and a new cluster of the same name uses them.
                    type: boolean
                  renewalDays:
                    description: |-
                      How many days before its expiry a generated CA is replaced, and how long it remains trusted
                      after any rotation.
                    format: int32
                    maximum: 2147483647
                    minimum: 1.0
                    type: integer
                  rotation:
                    description: Increase this number to replace the generated CA now.
                    format: int32
                    maximum: 2147483647
                    minimum: 0.0
                    type: integer
                  secretName:
                    description: |-
                      Name of a Secret with your own CA, such as one from cert-manager. The operator signs with
                      `tls.crt` and `tls.key`, and `ca.crt` holds the certificates to trust. If unset, the
                      operator generates a CA.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  trustPrevious:
                    description: |-
                      Whether replaced CAs remain trusted for `renewalDays`. Defaults to true. Set it to false if
                      a key was stolen, which locks out the clients that have not loaded the new certificates.
                    type: boolean
                  validityDays:
                    description: Lifetime of each generated CA. Defaults to 1825. A change applies from the next rotation.
                    format: int32
                    maximum: 36500.0
                    minimum: 5.0
                    type: integer
                type: object
                x-kubernetes-validations:
                - fieldPath: .secretName
                  message: validityDays, rotation and generateSecretOwnerReference apply only to a generated CA; remove them, and rotate your own CA by updating its Secret
                  reason: FieldValueForbidden
                  rule: '!has(self.secretName) || !(has(self.validityDays) || has(self.rotation) || has(self.generateSecretOwnerReference))'
                - fieldPath: .renewalDays
                  message: must be at most half of validityDays, which defaults to 1825
                  reason: FieldValueInvalid
                  rule: '!has(self.renewalDays) || self.renewalDays * 2 <= (has(self.validityDays) ? self.validityDays : 1825)'
              config:
                additionalProperties:
                  maxLength: 1000
                  x-kubernetes-int-or-string: true
                description: |-
                  Broker settings, keyed by their Kafka names, such as `log.retention.hours`. Settings that
                  the operator manages are rejected. Boolean values must be quoted.
                maxProperties: 200
                type: object
                x-kubernetes-validations:
                - message: is not a known setting for brokers; see docs/reference/settings.md for the full list
                  messageExpression: '''%s: is not a known setting for brokers; see docs/reference/settings.md for the full list''.format([self.filter(n, !(n in [''add.partitions.to.txn.retry.backoff.max.ms'',''add.partitions.to.txn.retry.backoff.ms'',''advertised.host.name'',''advertised.listeners'',''advertised.port'',''allow.everyone.if.no.acl.found'',''alter.config.policy.class.name'',''alter.log.dirs.replication.quota.window.num'',''alter.log.dirs.replication.quota.window.size.seconds'',''authorizer.class.name'',''auto.create.topics.enable'',''auto.include.jmx.reporter'',''auto.leader.rebalance.enable'',''background.threads'',''broker.heartbeat.interval.ms'',''broker.id'',''broker.id.generation.enable'',''broker.rack'',''broker.session.timeout.ms'',''cleanup.policy'',''client.quota.callback.class'',''compression.gzip.level'',''compression.lz4.level'',''compression.type'',''compression.zstd.level'',''config.providers'',''connection.failed.authentication.delay.ms'',''connections.max.idle.ms'',''connections.max.reauth.ms'',''control.plane.listener.name'',''controlled.shutdown.enable'',''controlled.shutdown.max.retries'',''controlled.shutdown.retry.backoff.ms'',''controller.listener.names'',''controller.performance.always.log.threshold.ms'',''controller.performance.sample.period.ms'',''controller.quorum.append.linger.ms'',''controller.quorum.auto.join.enable'',''controller.quorum.bootstrap.servers'',''controller.quorum.election.backoff.max.ms'',''controller.quorum.election.timeout.ms'',''controller.quorum.fetch.max.bytes'',''controller.quorum.fetch.snapshot.max.bytes'',''controller.quorum.fetch.timeout.ms'',''controller.quorum.request.timeout.ms'',''controller.quorum.retry.backoff.ms'',''controller.quorum.voters'',''controller.quota.window.num'',''controller.quota.window.size.seconds'',''controller.socket.timeout.ms'',''cordoned.log.dirs'',''create.topic.policy.class.name'',''default.replication.factor'',''delegation.token.expiry.check.interval.ms'',''delegation.token.expiry.time.ms'',''delegation.token.master.key'',''delegation.token.max.lifetime.ms'',''delegation.token.secret.key'',''delete.records.purgatory.purge.interval.requests'',''delete.retention.ms'',''delete.topic.enable'',''early.start.listeners'',''errors.deadletterqueue.auto.create.topics.enable'',''errors.deadletterqueue.topic.name.prefix'',''fetch.max.bytes'',''fetch.purgatory.purge.interval.requests'',''file.delete.delay.ms'',''flush.messages'',''flush.ms'',''follower.fetch.last.tiered.offset.enable'',''follower.replication.throttled.rate'',''group.consumer.assignment.interval.ms'',''group.consumer.assignors'',''group.consumer.heartbeat.interval.ms'',''group.consumer.max.assignment.interval.ms'',''group.consumer.max.heartbeat.interval.ms'',''group.consumer.max.session.timeout.ms'',''group.consumer.max.size'',''group.consumer.migration.policy'',''group.consumer.min.assignment.interval.ms'',''group.consumer.min.heartbeat.interval.ms'',''group.consumer.min.session.timeout.ms'',''group.consumer.regex.refresh.interval.ms'',''group.consumer.session.timeout.ms'',''group.coordinator.append.linger.ms'',''group.coordinator.background.threads'',''group.coordinator.cached.buffer.max.bytes'',''group.coordinator.new.enable'',''group.coordinator.rebalance.protocols'',''group.coordinator.threads'',''group.initial.rebalance.delay.ms'',''group.max.session.timeout.ms'',''group.max.size'',''group.min.session.timeout.ms'',''group.share.assignment.interval.ms'',''group.share.assignors'',''group.share.delivery.count.limit'',''group.share.heartbeat.interval.ms'',''group.share.initialize.retry.interval.ms'',''group.share.max.assignment.interval.ms'',''group.share.max.delivery.count.limit'',''group.share.max.heartbeat.interval.ms'',''group.share.max.partition.max.record.locks'',''group.share.max.record.lock.duration.ms'',''group.share.max.session.timeout.ms'',''group.share.max.share.sessions'',''group.share.max.size'',''group.share.min.assignment.interval.ms'',''group.share.min.delivery.count.limit'',''group.share.min.heartbeat.interval.ms'',''group.share.min.partition.max.record.locks'',''group.share.min.record.lock.duration.ms'',''group.share.min.session.timeout.ms'',''group.share.partition.max.record.locks'',''group.share.persister.class.name'',''group.share.record.lock.duration.ms'',''group.share.session.timeout.ms'',''group.streams.assignment.interval.ms'',''group.streams.assignors'',''group.streams.heartbeat.interval.ms'',''group.streams.initial.rebalance.delay.ms'',''group.streams.max.assignment.interval.ms'',''group.streams.max.heartbeat.interval.ms'',''group.streams.max.session.timeout.ms'',''group.streams.max.size'',''group.streams.max.standby.replicas'',''group.streams.min.assignment.interval.ms'',''group.streams.min.heartbeat.interval.ms'',''group.streams.min.session.timeout.ms'',''group.streams.num.standby.replicas'',''group.streams.rack.aware.assignment.tags'',''group.streams.session.timeout.ms'',''group.streams.topology.description.plugin.class'',''host.name'',''index.interval.bytes'',''initial.broker.registration.timeout.ms'',''inter.broker.listener.name'',''inter.broker.protocol.version'',''internal.metadata.delete.delay.millis'',''internal.metadata.log.segment.bytes'',''internal.metadata.max.batch.size.in.bytes'',''kafka.metrics.polling.interval.secs'',''kafka.metrics.reporters'',''leader.imbalance.check.interval.seconds'',''leader.replication.throttled.rate'',''listener.security.protocol.map'',''listeners'',''local.retention.bytes'',''local.retention.ms'',''log.cleaner.backoff.ms'',''log.cleaner.dedupe.buffer.size'',''log.cleaner.delete.retention.ms'',''log.cleaner.enable'',''log.cleaner.hash.algorithm'',''log.cleaner.io.buffer.load.factor'',''log.cleaner.io.buffer.size'',''log.cleaner.io.max.bytes.per.second'',''log.cleaner.max.compaction.lag.ms'',''log.cleaner.min.cleanable.ratio'',''log.cleaner.min.compaction.lag.ms'',''log.cleaner.threads'',''log.cleanup.policy'',''log.dir'',''log.dir.failure.timeout.ms'',''log.dirs'',''log.flush.interval.messages'',''log.flush.interval.ms'',''log.flush.offset.checkpoint.interval.ms'',''log.flush.scheduler.interval.ms'',''log.flush.start.offset.checkpoint.interval.ms'',''log.index.interval.bytes'',''log.index.size.max.bytes'',''log.initial.task.delay.ms'',''log.local.retention.bytes'',''log.local.retention.ms'',''log.message.downconversion.enable'',''log.message.format.version'',''log.message.timestamp.after.max.ms'',''log.message.timestamp.before.max.ms'',''log.message.timestamp.difference.max.ms'',''log.message.timestamp.type'',''log.preallocate'',''log.remote.copy.lag.bytes'',''log.remote.copy.lag.ms'',''log.retention.bytes'',''log.retention.check.interval.ms'',''log.retention.hours'',''log.retention.minutes'',''log.retention.ms'',''log.roll.hours'',''log.roll.jitter.hours'',''log.roll.jitter.ms'',''log.roll.ms'',''log.segment.bytes'',''log.segment.delete.delay.ms'',''max.compaction.lag.ms'',''max.connection.creation.rate'',''max.connections'',''max.connections.per.ip'',''max.connections.per.ip.overrides'',''max.incremental.fetch.session.cache.slots'',''max.message.bytes'',''max.request.partition.size.limit'',''message.max.bytes'',''message.timestamp.after.max.ms'',''message.timestamp.before.max.ms'',''message.timestamp.type'',''metadata.log.dir'',''metadata.log.max.record.bytes.between.snapshots'',''metadata.log.max.snapshot.interval.ms'',''metadata.log.segment.bytes'',''metadata.log.segment.ms'',''metadata.max.idle.interval.ms'',''metadata.max.retention.bytes'',''metadata.max.retention.ms'',''metric.reporters'',''metrics.num.samples'',''metrics.recording.level'',''metrics.sample.window.ms'',''millrace.audit.topic.access'',''millrace.authentication.timeout.ms'',''millrace.balancer.dead.broker.timeout.ms'',''millrace.balancer.enabled'',''millrace.balancer.interval.ms'',''millrace.balancer.max.moves.per.broker'',''millrace.balancer.tolerance.percent'',''millrace.catch.up.backpressure.max.ms'',''millrace.catch.up.bytes.per.second'',''millrace.control.listener'',''millrace.controller.admin.enabled'',''millrace.deleted.topic.retention.ms'',''millrace.erase.delay.ms'',''millrace.ignore.dynamic.connection.limits'',''millrace.liveness.timeout.ms'',''millrace.log.budget.bytes'',''millrace.log.limit.bytes'',''millrace.log.replay.bytes'',''millrace.max.open.files'',''millrace.max.replicas.per.broker'',''millrace.memory.bytes'',''millrace.metadata.max.bytes'',''millrace.metrics.listener'',''millrace.metrics.max.group.topics'',''millrace.metrics.max.topics'',''millrace.min.free.bytes'',''millrace.peer.allow.plaintext'',''millrace.peer.allow.unauthenticated'',''millrace.peer.keepalive.ms'',''millrace.peer.secret.files'',''millrace.peer.timeout.ms'',''millrace.principal.allowance.percent'',''millrace.raft.tick.ms'',''millrace.raft.workers'',''millrace.reassignment.bytes.per.second'',''millrace.remote.storage.backup.interval.ms'',''millrace.remote.storage.backup.topics'',''millrace.remote.storage.backup.window.ms'',''millrace.remote.storage.delete.delay.ms'',''millrace.remote.storage.endpoint'',''millrace.remote.storage.region'',''millrace.remote.storage.restore.at'',''millrace.remote.storage.restore.cluster'',''millrace.remote.storage.restore.take.over'',''millrace.remote.storage.restore.url'',''millrace.remote.storage.schema.topics'',''millrace.remote.storage.url'',''millrace.sasl.oauthbearer.groups.claim.name'',''millrace.scrub.interval.ms'',''millrace.sealed.run.bytes'',''millrace.slow.request.ms'',''millrace.ssl.crl.location'',''millrace.ssl.recheck.connections'',''millrace.topic.rules.exempt.topics'',''millrace.topic.rules.max.partitions'',''millrace.topic.rules.max.retention.ms'',''millrace.topic.rules.min.replication.factor'',''millrace.topic.rules.name.pattern'',''min.cleanable.dirty.ratio'',''min.compaction.lag.ms'',''min.insync.replicas'',''node.id'',''num.io.threads'',''num.network.threads'',''num.partitions'',''num.recovery.threads.per.data.dir'',''num.replica.alter.log.dirs.threads'',''num.replica.fetchers'',''offset.metadata.max.bytes'',''offsets.commit.required.acks'',''offsets.commit.timeout.ms'',''offsets.load.buffer.size'',''offsets.retention.check.interval.ms'',''offsets.retention.minutes'',''offsets.topic.compression.codec'',''offsets.topic.num.partitions'',''offsets.topic.replication.factor'',''offsets.topic.segment.bytes'',''password.encoder.secret'',''port'',''preallocate'',''principal.builder.class'',''process.roles'',''producer.id.expiration.check.interval.ms'',''producer.id.expiration.ms'',''producer.purgatory.purge.interval.requests'',''queued.max.request.bytes'',''queued.max.requests'',''quota.consumer.default'',''quota.producer.default'',''quota.window.num'',''quota.window.size.seconds'',''remote.copy.lag.bytes'',''remote.copy.lag.ms'',''remote.fetch.max.wait.ms'',''remote.list.offsets.request.timeout.ms'',''remote.log.index.file.cache.total.size.bytes'',''remote.log.index.file.cache.ttl.ms'',''remote.log.manager.copier.thread.pool.size'',''remote.log.manager.copy.max.bytes.per.second'',''remote.log.manager.copy.quota.window.num'',''remote.log.manager.copy.quota.window.size.seconds'',''remote.log.manager.expiration.thread.pool.size'',''remote.log.manager.fetch.max.bytes.per.second'',''remote.log.manager.fetch.quota.window.num'',''remote.log.manager.fetch.quota.window.size.seconds'',''remote.log.manager.follower.thread.pool.size'',''remote.log.manager.task.interval.ms'',''remote.log.manager.task.retry.backoff.max.ms'',''remote.log.manager.task.retry.backoff.ms'',''remote.log.manager.task.retry.jitter'',''remote.log.manager.thread.pool.size'',''remote.log.metadata.custom.metadata.max.bytes'',''remote.log.metadata.manager.class.name'',''remote.log.metadata.manager.class.path'',''remote.log.metadata.manager.impl.prefix'',''remote.log.metadata.manager.listener.name'',''remote.log.reader.max.pending.tasks'',''remote.log.reader.threads'',''remote.log.storage.manager.class.name'',''remote.log.storage.manager.class.path'',''remote.log.storage.manager.impl.prefix'',''remote.log.storage.system.enable'',''replica.alter.log.dirs.io.max.bytes.per.second'',''replica.fetch.backoff.ms'',''replica.fetch.max.bytes'',''replica.fetch.min.bytes'',''replica.fetch.response.max.bytes'',''replica.fetch.wait.max.ms'',''replica.high.watermark.checkpoint.interval.ms'',''replica.lag.time.max.ms'',''replica.selector.class'',''replica.socket.receive.buffer.bytes'',''replica.socket.timeout.ms'',''replication.quota.window.num'',''replication.quota.window.size.seconds'',''request.timeout.ms'',''reserved.broker.max.id'',''retention.bytes'',''retention.ms'',''sasl.client.callback.handler.class'',''sasl.enabled.mechanisms'',''sasl.jaas.config'',''sasl.kerberos.kinit.cmd'',''sasl.kerberos.min.time.before.relogin'',''sasl.kerberos.principal.to.local.rules'',''sasl.kerberos.service.name'',''sasl.kerberos.ticket.renew.jitter'',''sasl.kerberos.ticket.renew.window.factor'',''sasl.login.callback.handler.class'',''sasl.login.class'',''sasl.login.connect.timeout.ms'',''sasl.login.read.timeout.ms'',''sasl.login.refresh.buffer.seconds'',''sasl.login.refresh.min.period.seconds'',''sasl.login.refresh.window.factor'',''sasl.login.refresh.window.jitter'',''sasl.login.retry.backoff.max.ms'',''sasl.login.retry.backoff.ms'',''sasl.mechanism.controller.protocol'',''sasl.mechanism.inter.broker.protocol'',''sasl.oauthbearer.allow.unverified.audience'',''sasl.oauthbearer.allow.unverified.issuer'',''sasl.oauthbearer.assertion.algorithm'',''sasl.oauthbearer.assertion.claim.aud'',''sasl.oauthbearer.assertion.claim.exp.seconds'',''sasl.oauthbearer.assertion.claim.iss'',''sasl.oauthbearer.assertion.claim.jti.include'',''sasl.oauthbearer.assertion.claim.nbf.seconds'',''sasl.oauthbearer.assertion.claim.sub'',''sasl.oauthbearer.assertion.file'',''sasl.oauthbearer.assertion.private.key.file'',''sasl.oauthbearer.assertion.private.key.passphrase'',''sasl.oauthbearer.assertion.template.file'',''sasl.oauthbearer.client.credentials.client.id'',''sasl.oauthbearer.client.credentials.client.secret'',''sasl.oauthbearer.clock.skew.seconds'',''sasl.oauthbearer.expected.audience'',''sasl.oauthbearer.expected.issuer'',''sasl.oauthbearer.jwks.endpoint.refresh.ms'',''sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms'',''sasl.oauthbearer.jwks.endpoint.retry.backoff.ms'',''sasl.oauthbearer.jwks.endpoint.url'',''sasl.oauthbearer.jwt.retriever.class'',''sasl.oauthbearer.jwt.validator.class'',''sasl.oauthbearer.scope'',''sasl.oauthbearer.scope.claim.name'',''sasl.oauthbearer.sub.claim.name'',''sasl.oauthbearer.token.endpoint.url'',''sasl.server.callback.handler.class'',''sasl.server.max.receive.size'',''security.inter.broker.protocol'',''security.providers'',''segment.bytes'',''segment.index.bytes'',''segment.jitter.ms'',''segment.ms'',''server.max.startup.time.ms'',''share.coordinator.append.linger.ms'',''share.coordinator.cached.buffer.max.bytes'',''share.coordinator.cold.partition.snapshot.interval.ms'',''share.coordinator.load.buffer.size'',''share.coordinator.snapshot.update.records.per.snapshot'',''share.coordinator.state.topic.compression.codec'',''share.coordinator.state.topic.min.isr'',''share.coordinator.state.topic.num.partitions'',''share.coordinator.state.topic.prune.interval.ms'',''share.coordinator.state.topic.replication.factor'',''share.coordinator.state.topic.segment.bytes'',''share.coordinator.threads'',''share.coordinator.write.timeout.ms'',''share.fetch.purgatory.purge.interval.requests'',''socket.connection.setup.timeout.max.ms'',''socket.connection.setup.timeout.ms'',''socket.listen.backlog.size'',''socket.receive.buffer.bytes'',''socket.request.max.bytes'',''socket.send.buffer.bytes'',''ssl.allow.dn.changes'',''ssl.allow.san.changes'',''ssl.cipher.suites'',''ssl.client.auth'',''ssl.enabled.protocols'',''ssl.endpoint.identification.algorithm'',''ssl.engine.factory.class'',''ssl.key.password'',''ssl.keymanager.algorithm'',''ssl.keystore.certificate.chain'',''ssl.keystore.key'',''ssl.keystore.location'',''ssl.keystore.password'',''ssl.keystore.type'',''ssl.principal.mapping.rules'',''ssl.protocol'',''ssl.provider'',''ssl.secure.random.implementation'',''ssl.trustmanager.algorithm'',''ssl.truststore.certificates'',''ssl.truststore.location'',''ssl.truststore.password'',''ssl.truststore.type'',''super.users'',''telemetry.max.bytes'',''transaction.abort.timed.out.transaction.cleanup.interval.ms'',''transaction.max.timeout.ms'',''transaction.partition.verification.enable'',''transaction.remove.expired.transaction.cleanup.interval.ms'',''transaction.state.log.load.buffer.size'',''transaction.state.log.min.isr'',''transaction.state.log.num.partitions'',''transaction.state.log.replication.factor'',''transaction.state.log.segment.bytes'',''transaction.two.phase.commit.enable'',''transactional.id.expiration.ms'',''unclean.leader.election.enable'',''unclean.leader.election.interval.ms'',''unstable.api.versions.enable'',''unstable.feature.versions.enable'',''zookeeper.clientCnxnSocket'',''zookeeper.connect'',''zookeeper.connection.timeout.ms'',''zookeeper.max.in.flight.requests'',''zookeeper.metadata.migration.enable'',''zookeeper.session.timeout.ms'',''zookeeper.set.acl'',''zookeeper.ssl.client.enable'',''zookeeper.sync.time.ms'']))])'
                  reason: FieldValueForbidden
                  rule: self.all(n, n in ['add.partitions.to.txn.retry.backoff.max.ms','add.partitions.to.txn.retry.backoff.ms','advertised.host.name','advertised.listeners','advertised.port','allow.everyone.if.no.acl.found','alter.config.policy.class.name','alter.log.dirs.replication.quota.window.num','alter.log.dirs.replication.quota.window.size.seconds','authorizer.class.name','auto.create.topics.enable','auto.include.jmx.reporter','auto.leader.rebalance.enable','background.threads','broker.heartbeat.interval.ms','broker.id','broker.id.generation.enable','broker.rack','broker.session.timeout.ms','cleanup.policy','client.quota.callback.class','compression.gzip.level','compression.lz4.level','compression.type','compression.zstd.level','config.providers','connection.failed.authentication.delay.ms','connections.max.idle.ms','connections.max.reauth.ms','control.plane.listener.name','controlled.shutdown.enable','controlled.shutdown.max.retries','controlled.shutdown.retry.backoff.ms','controller.listener.names','controller.performance.always.log.threshold.ms','controller.performance.sample.period.ms','controller.quorum.append.linger.ms','controller.quorum.auto.join.enable','controller.quorum.bootstrap.servers','controller.quorum.election.backoff.max.ms','controller.quorum.election.timeout.ms','controller.quorum.fetch.max.bytes','controller.quorum.fetch.snapshot.max.bytes','controller.quorum.fetch.timeout.ms','controller.quorum.request.timeout.ms','controller.quorum.retry.backoff.ms','controller.quorum.voters','controller.quota.window.num','controller.quota.window.size.seconds','controller.socket.timeout.ms','cordoned.log.dirs','create.topic.policy.class.name','default.replication.factor','delegation.token.expiry.check.interval.ms','delegation.token.expiry.time.ms','delegation.token.master.key','delegation.token.max.lifetime.ms','delegation.token.secret.key','delete.records.purgatory.purge.interval.requests','delete.retention.ms','delete.topic.enable','early.start.listeners','errors.deadletterqueue.auto.create.topics.enable','errors.deadletterqueue.topic.name.prefix','fetch.max.bytes','fetch.purgatory.purge.interval.requests','file.delete.delay.ms','flush.messages','flush.ms','follower.fetch.last.tiered.offset.enable','follower.replication.throttled.rate','group.consumer.assignment.interval.ms','group.consumer.assignors','group.consumer.heartbeat.interval.ms','group.consumer.max.assignment.interval.ms','group.consumer.max.heartbeat.interval.ms','group.consumer.max.session.timeout.ms','group.consumer.max.size','group.consumer.migration.policy','group.consumer.min.assignment.interval.ms','group.consumer.min.heartbeat.interval.ms','group.consumer.min.session.timeout.ms','group.consumer.regex.refresh.interval.ms','group.consumer.session.timeout.ms','group.coordinator.append.linger.ms','group.coordinator.background.threads','group.coordinator.cached.buffer.max.bytes','group.coordinator.new.enable','group.coordinator.rebalance.protocols','group.coordinator.threads','group.initial.rebalance.delay.ms','group.max.session.timeout.ms','group.max.size','group.min.session.timeout.ms','group.share.assignment.interval.ms','group.share.assignors','group.share.delivery.count.limit','group.share.heartbeat.interval.ms','group.share.initialize.retry.interval.ms','group.share.max.assignment.interval.ms','group.share.max.delivery.count.limit','group.share.max.heartbeat.interval.ms','group.share.max.partition.max.record.locks','group.share.max.record.lock.duration.ms','group.share.max.session.timeout.ms','group.share.max.share.sessions','group.share.max.size','group.share.min.assignment.interval.ms','group.share.min.delivery.count.limit','group.share.min.heartbeat.interval.ms','group.share.min.partition.max.record.locks','group.share.min.record.lock.duration.ms','group.share.min.session.timeout.ms','group.share.partition.max.record.locks','group.share.persister.class.name','group.share.record.lock.duration.ms','group.share.session.timeout.ms','group.streams.assignment.interval.ms','group.streams.assignors','group.streams.heartbeat.interval.ms','group.streams.initial.rebalance.delay.ms','group.streams.max.assignment.interval.ms','group.streams.max.heartbeat.interval.ms','group.streams.max.session.timeout.ms','group.streams.max.size','group.streams.max.standby.replicas','group.streams.min.assignment.interval.ms','group.streams.min.heartbeat.interval.ms','group.streams.min.session.timeout.ms','group.streams.num.standby.replicas','group.streams.rack.aware.assignment.tags','group.streams.session.timeout.ms','group.streams.topology.description.plugin.class','host.name','index.interval.bytes','initial.broker.registration.timeout.ms','inter.broker.listener.name','inter.broker.protocol.version','internal.metadata.delete.delay.millis','internal.metadata.log.segment.bytes','internal.metadata.max.batch.size.in.bytes','kafka.metrics.polling.interval.secs','kafka.metrics.reporters','leader.imbalance.check.interval.seconds','leader.replication.throttled.rate','listener.security.protocol.map','listeners','local.retention.bytes','local.retention.ms','log.cleaner.backoff.ms','log.cleaner.dedupe.buffer.size','log.cleaner.delete.retention.ms','log.cleaner.enable','log.cleaner.hash.algorithm','log.cleaner.io.buffer.load.factor','log.cleaner.io.buffer.size','log.cleaner.io.max.bytes.per.second','log.cleaner.max.compaction.lag.ms','log.cleaner.min.cleanable.ratio','log.cleaner.min.compaction.lag.ms','log.cleaner.threads','log.cleanup.policy','log.dir','log.dir.failure.timeout.ms','log.dirs','log.flush.interval.messages','log.flush.interval.ms','log.flush.offset.checkpoint.interval.ms','log.flush.scheduler.interval.ms','log.flush.start.offset.checkpoint.interval.ms','log.index.interval.bytes','log.index.size.max.bytes','log.initial.task.delay.ms','log.local.retention.bytes','log.local.retention.ms','log.message.downconversion.enable','log.message.format.version','log.message.timestamp.after.max.ms','log.message.timestamp.before.max.ms','log.message.timestamp.difference.max.ms','log.message.timestamp.type','log.preallocate','log.remote.copy.lag.bytes','log.remote.copy.lag.ms','log.retention.bytes','log.retention.check.interval.ms','log.retention.hours','log.retention.minutes','log.retention.ms','log.roll.hours','log.roll.jitter.hours','log.roll.jitter.ms','log.roll.ms','log.segment.bytes','log.segment.delete.delay.ms','max.compaction.lag.ms','max.connection.creation.rate','max.connections','max.connections.per.ip','max.connections.per.ip.overrides','max.incremental.fetch.session.cache.slots','max.message.bytes','max.request.partition.size.limit','message.max.bytes','message.timestamp.after.max.ms','message.timestamp.before.max.ms','message.timestamp.type','metadata.log.dir','metadata.log.max.record.bytes.between.snapshots','metadata.log.max.snapshot.interval.ms','metadata.log.segment.bytes','metadata.log.segment.ms','metadata.max.idle.interval.ms','metadata.max.retention.bytes','metadata.max.retention.ms','metric.reporters','metrics.num.samples','metrics.recording.level','metrics.sample.window.ms','millrace.audit.topic.access','millrace.authentication.timeout.ms','millrace.balancer.dead.broker.timeout.ms','millrace.balancer.enabled','millrace.balancer.interval.ms','millrace.balancer.max.moves.per.broker','millrace.balancer.tolerance.percent','millrace.catch.up.backpressure.max.ms','millrace.catch.up.bytes.per.second','millrace.control.listener','millrace.controller.admin.enabled','millrace.deleted.topic.retention.ms','millrace.erase.delay.ms','millrace.ignore.dynamic.connection.limits','millrace.liveness.timeout.ms','millrace.log.budget.bytes','millrace.log.limit.bytes','millrace.log.replay.bytes','millrace.max.open.files','millrace.max.replicas.per.broker','millrace.memory.bytes','millrace.metadata.max.bytes','millrace.metrics.listener','millrace.metrics.max.group.topics','millrace.metrics.max.topics','millrace.min.free.bytes','millrace.peer.allow.plaintext','millrace.peer.allow.unauthenticated','millrace.peer.keepalive.ms','millrace.peer.secret.files','millrace.peer.timeout.ms','millrace.principal.allowance.percent','millrace.raft.tick.ms','millrace.raft.workers','millrace.reassignment.bytes.per.second','millrace.remote.storage.backup.interval.ms','millrace.remote.storage.backup.topics','millrace.remote.storage.backup.window.ms','millrace.remote.storage.delete.delay.ms','millrace.remote.storage.endpoint','millrace.remote.storage.region','millrace.remote.storage.restore.at','millrace.remote.storage.restore.cluster','millrace.remote.storage.restore.take.over','millrace.remote.storage.restore.url','millrace.remote.storage.schema.topics','millrace.remote.storage.url','millrace.sasl.oauthbearer.groups.claim.name','millrace.scrub.interval.ms','millrace.sealed.run.bytes','millrace.slow.request.ms','millrace.ssl.crl.location','millrace.ssl.recheck.connections','millrace.topic.rules.exempt.topics','millrace.topic.rules.max.partitions','millrace.topic.rules.max.retention.ms','millrace.topic.rules.min.replication.factor','millrace.topic.rules.name.pattern','min.cleanable.dirty.ratio','min.compaction.lag.ms','min.insync.replicas','node.id','num.io.threads','num.network.threads','num.partitions','num.recovery.threads.per.data.dir','num.replica.alter.log.dirs.threads','num.replica.fetchers','offset.metadata.max.bytes','offsets.commit.required.acks','offsets.commit.timeout.ms','offsets.load.buffer.size','offsets.retention.check.interval.ms','offsets.retention.minutes','offsets.topic.compression.codec','offsets.topic.num.partitions','offsets.topic.replication.factor','offsets.topic.segment.bytes','password.encoder.secret','port','preallocate','principal.builder.class','process.roles','producer.id.expiration.check.interval.ms','producer.id.expiration.ms','producer.purgatory.purge.interval.requests','queued.max.request.bytes','queued.max.requests','quota.consumer.default','quota.producer.default','quota.window.num','quota.window.size.seconds','remote.copy.lag.bytes','remote.copy.lag.ms','remote.fetch.max.wait.ms','remote.list.offsets.request.timeout.ms','remote.log.index.file.cache.total.size.bytes','remote.log.index.file.cache.ttl.ms','remote.log.manager.copier.thread.pool.size','remote.log.manager.copy.max.bytes.per.second','remote.log.manager.copy.quota.window.num','remote.log.manager.copy.quota.window.size.seconds','remote.log.manager.expiration.thread.pool.size','remote.log.manager.fetch.max.bytes.per.second','remote.log.manager.fetch.quota.window.num','remote.log.manager.fetch.quota.window.size.seconds','remote.log.manager.follower.thread.pool.size','remote.log.manager.task.interval.ms','remote.log.manager.task.retry.backoff.max.ms','remote.log.manager.task.retry.backoff.ms','remote.log.manager.task.retry.jitter','remote.log.manager.thread.pool.size','remote.log.metadata.custom.metadata.max.bytes','remote.log.metadata.manager.class.name','remote.log.metadata.manager.class.path','remote.log.metadata.manager.impl.prefix','remote.log.metadata.manager.listener.name','remote.log.reader.max.pending.tasks','remote.log.reader.threads','remote.log.storage.manager.class.name','remote.log.storage.manager.class.path','remote.log.storage.manager.impl.prefix','remote.log.storage.system.enable','replica.alter.log.dirs.io.max.bytes.per.second','replica.fetch.backoff.ms','replica.fetch.max.bytes','replica.fetch.min.bytes','replica.fetch.response.max.bytes','replica.fetch.wait.max.ms','replica.high.watermark.checkpoint.interval.ms','replica.lag.time.max.ms','replica.selector.class','replica.socket.receive.buffer.bytes','replica.socket.timeout.ms','replication.quota.window.num','replication.quota.window.size.seconds','request.timeout.ms','reserved.broker.max.id','retention.bytes','retention.ms','sasl.client.callback.handler.class','sasl.enabled.mechanisms','sasl.jaas.config','sasl.kerberos.kinit.cmd','sasl.kerberos.min.time.before.relogin','sasl.kerberos.principal.to.local.rules','sasl.kerberos.service.name','sasl.kerberos.ticket.renew.jitter','sasl.kerberos.ticket.renew.window.factor','sasl.login.callback.handler.class','sasl.login.class','sasl.login.connect.timeout.ms','sasl.login.read.timeout.ms','sasl.login.refresh.buffer.seconds','sasl.login.refresh.min.period.seconds','sasl.login.refresh.window.factor','sasl.login.refresh.window.jitter','sasl.login.retry.backoff.max.ms','sasl.login.retry.backoff.ms','sasl.mechanism.controller.protocol','sasl.mechanism.inter.broker.protocol','sasl.oauthbearer.allow.unverified.audience','sasl.oauthbearer.allow.unverified.issuer','sasl.oauthbearer.assertion.algorithm','sasl.oauthbearer.assertion.claim.aud','sasl.oauthbearer.assertion.claim.exp.seconds','sasl.oauthbearer.assertion.claim.iss','sasl.oauthbearer.assertion.claim.jti.include','sasl.oauthbearer.assertion.claim.nbf.seconds','sasl.oauthbearer.assertion.claim.sub','sasl.oauthbearer.assertion.file','sasl.oauthbearer.assertion.private.key.file','sasl.oauthbearer.assertion.private.key.passphrase','sasl.oauthbearer.assertion.template.file','sasl.oauthbearer.client.credentials.client.id','sasl.oauthbearer.client.credentials.client.secret','sasl.oauthbearer.clock.skew.seconds','sasl.oauthbearer.expected.audience','sasl.oauthbearer.expected.issuer','sasl.oauthbearer.jwks.endpoint.refresh.ms','sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms','sasl.oauthbearer.jwks.endpoint.retry.backoff.ms','sasl.oauthbearer.jwks.endpoint.url','sasl.oauthbearer.jwt.retriever.class','sasl.oauthbearer.jwt.validator.class','sasl.oauthbearer.scope','sasl.oauthbearer.scope.claim.name','sasl.oauthbearer.sub.claim.name','sasl.oauthbearer.token.endpoint.url','sasl.server.callback.handler.class','sasl.server.max.receive.size','security.inter.broker.protocol','security.providers','segment.bytes','segment.index.bytes','segment.jitter.ms','segment.ms','server.max.startup.time.ms','share.coordinator.append.linger.ms','share.coordinator.cached.buffer.max.bytes','share.coordinator.cold.partition.snapshot.interval.ms','share.coordinator.load.buffer.size','share.coordinator.snapshot.update.records.per.snapshot','share.coordinator.state.topic.compression.codec','share.coordinator.state.topic.min.isr','share.coordinator.state.topic.num.partitions','share.coordinator.state.topic.prune.interval.ms','share.coordinator.state.topic.replication.factor','share.coordinator.state.topic.segment.bytes','share.coordinator.threads','share.coordinator.write.timeout.ms','share.fetch.purgatory.purge.interval.requests','socket.connection.setup.timeout.max.ms','socket.connection.setup.timeout.ms','socket.listen.backlog.size','socket.receive.buffer.bytes','socket.request.max.bytes','socket.send.buffer.bytes','ssl.allow.dn.changes','ssl.allow.san.changes','ssl.cipher.suites','ssl.client.auth','ssl.enabled.protocols','ssl.endpoint.identification.algorithm','ssl.engine.factory.class','ssl.key.password','ssl.keymanager.algorithm','ssl.keystore.certificate.chain','ssl.keystore.key','ssl.keystore.location','ssl.keystore.password','ssl.keystore.type','ssl.principal.mapping.rules','ssl.protocol','ssl.provider','ssl.secure.random.implementation','ssl.trustmanager.algorithm','ssl.truststore.certificates','ssl.truststore.location','ssl.truststore.password','ssl.truststore.type','super.users','telemetry.max.bytes','transaction.abort.timed.out.transaction.cleanup.interval.ms','transaction.max.timeout.ms','transaction.partition.verification.enable','transaction.remove.expired.transaction.cleanup.interval.ms','transaction.state.log.load.buffer.size','transaction.state.log.min.isr','transaction.state.log.num.partitions','transaction.state.log.replication.factor','transaction.state.log.segment.bytes','transaction.two.phase.commit.enable','transactional.id.expiration.ms','unclean.leader.election.enable','unclean.leader.election.interval.ms','unstable.api.versions.enable','unstable.feature.versions.enable','zookeeper.clientCnxnSocket','zookeeper.connect','zookeeper.connection.timeout.ms','zookeeper.max.in.flight.requests','zookeeper.metadata.migration.enable','zookeeper.session.timeout.ms','zookeeper.set.acl','zookeeper.ssl.client.enable','zookeeper.sync.time.ms'])
                - message: the operator assigns broker IDs and roles; remove this setting
                  messageExpression: '''%s: the operator assigns broker IDs and roles; remove this setting''.format([[''node.id'',''broker.id'',''process.roles''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''node.id'',''broker.id'',''process.roles''].exists(n, n in self)'
                - message: configure listeners in spec.listeners instead
                  messageExpression: '''%s: configure listeners in spec.listeners instead''.format([[''listeners'',''advertised.listeners'',''listener.security.protocol.map'',''inter.broker.listener.name'',''security.inter.broker.protocol'',''controller.listener.names''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''listeners'',''advertised.listeners'',''listener.security.protocol.map'',''inter.broker.listener.name'',''security.inter.broker.protocol'',''controller.listener.names''].exists(n, n in self)'
                - message: configure volumes in spec.storage instead
                  messageExpression: '''%s: configure volumes in spec.storage instead''.format([[''log.dirs'',''log.dir'',''metadata.log.dir''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''log.dirs'',''log.dir'',''metadata.log.dir''].exists(n, n in self)'
                - message: configure racks in spec.rack instead
                  messageExpression: '''%s: configure racks in spec.rack instead''.format([[''broker.rack''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''broker.rack''].exists(n, n in self)'
                - message: the operator configures the brokers' internal connections; remove this setting
                  messageExpression: '''%s: the operator configures the brokers\'' internal connections; remove this setting''.format([[''controller.quorum.voters'',''controller.quorum.bootstrap.servers'',''millrace.peer.secret.files'',''millrace.metrics.listener'',''millrace.control.listener''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''controller.quorum.voters'',''controller.quorum.bootstrap.servers'',''millrace.peer.secret.files'',''millrace.metrics.listener'',''millrace.control.listener''].exists(n, n in self)'
                - message: configure ACLs in spec.authorization instead
                  messageExpression: '''%s: configure ACLs in spec.authorization instead''.format([[''authorizer.class.name'',''super.users''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''authorizer.class.name'',''super.users''].exists(n, n in self)'
                - message: configure TLS and authentication in spec.listeners instead
                  messageExpression: '''%s: configure TLS and authentication in spec.listeners instead''.format([[''sasl.enabled.mechanisms'',''ssl.client.auth'',''ssl.keystore.location'',''ssl.keystore.key'',''ssl.keystore.certificate.chain'',''ssl.truststore.location'',''ssl.truststore.certificates''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''sasl.enabled.mechanisms'',''ssl.client.auth'',''ssl.keystore.location'',''ssl.keystore.key'',''ssl.keystore.certificate.chain'',''ssl.truststore.location'',''ssl.truststore.certificates''].exists(n, n in self)'
                - message: spec.config is not secret; set the variable MILLRACE_DELEGATION_TOKEN_SECRET_KEY from a Secret in spec.template.podOverrides instead
                  messageExpression: '''%s: spec.config is not secret; set the variable MILLRACE_DELEGATION_TOKEN_SECRET_KEY from a Secret in spec.template.podOverrides instead''.format([[''delegation.token.secret.key''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''delegation.token.secret.key''].exists(n, n in self)'
                - message: use spec.interBroker.tls instead
                  messageExpression: '''%s: use spec.interBroker.tls instead''.format([[''millrace.peer.allow.plaintext''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''millrace.peer.allow.plaintext''].exists(n, n in self)'
                - message: configure the bucket in spec.tieredStorage instead
                  messageExpression: '''%s: configure the bucket in spec.tieredStorage instead''.format([[''remote.log.storage.system.enable'',''millrace.remote.storage.url'',''millrace.remote.storage.endpoint'',''millrace.remote.storage.region'',''millrace.remote.storage.restore.cluster'',''millrace.remote.storage.restore.url'',''millrace.remote.storage.restore.at'',''millrace.remote.storage.restore.take.over''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''remote.log.storage.system.enable'',''millrace.remote.storage.url'',''millrace.remote.storage.endpoint'',''millrace.remote.storage.region'',''millrace.remote.storage.restore.cluster'',''millrace.remote.storage.restore.url'',''millrace.remote.storage.restore.at'',''millrace.remote.storage.restore.take.over''].exists(n, n in self)'
                - message: is a topic-level setting; use log.cleanup.policy to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.cleanup.policy to set the default for all topics''.format([[''cleanup.policy''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''cleanup.policy''].exists(n, n in self)'
                - message: is a topic-level setting; use log.cleaner.delete.retention.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.cleaner.delete.retention.ms to set the default for all topics''.format([[''delete.retention.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''delete.retention.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use log.segment.delete.delay.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.segment.delete.delay.ms to set the default for all topics''.format([[''file.delete.delay.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''file.delete.delay.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use log.flush.interval.messages to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.flush.interval.messages to set the default for all topics''.format([[''flush.messages''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''flush.messages''].exists(n, n in self)'
                - message: is a topic-level setting; use log.flush.interval.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.flush.interval.ms to set the default for all topics''.format([[''flush.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''flush.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use log.index.interval.bytes to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.index.interval.bytes to set the default for all topics''.format([[''index.interval.bytes''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''index.interval.bytes''].exists(n, n in self)'
                - message: is a topic-level setting; use log.local.retention.bytes to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.local.retention.bytes to set the default for all topics''.format([[''local.retention.bytes''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''local.retention.bytes''].exists(n, n in self)'
                - message: is a topic-level setting; use log.local.retention.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.local.retention.ms to set the default for all topics''.format([[''local.retention.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''local.retention.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use log.cleaner.max.compaction.lag.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.cleaner.max.compaction.lag.ms to set the default for all topics''.format([[''max.compaction.lag.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''max.compaction.lag.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use message.max.bytes to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use message.max.bytes to set the default for all topics''.format([[''max.message.bytes''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''max.message.bytes''].exists(n, n in self)'
                - message: is a topic-level setting; use log.message.timestamp.after.max.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.message.timestamp.after.max.ms to set the default for all topics''.format([[''message.timestamp.after.max.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''message.timestamp.after.max.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use log.message.timestamp.before.max.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.message.timestamp.before.max.ms to set the default for all topics''.format([[''message.timestamp.before.max.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''message.timestamp.before.max.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use log.message.timestamp.type to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.message.timestamp.type to set the default for all topics''.format([[''message.timestamp.type''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''message.timestamp.type''].exists(n, n in self)'
                - message: is a topic-level setting; use log.cleaner.min.cleanable.ratio to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.cleaner.min.cleanable.ratio to set the default for all topics''.format([[''min.cleanable.dirty.ratio''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''min.cleanable.dirty.ratio''].exists(n, n in self)'
                - message: is a topic-level setting; use log.cleaner.min.compaction.lag.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.cleaner.min.compaction.lag.ms to set the default for all topics''.format([[''min.compaction.lag.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''min.compaction.lag.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use log.preallocate to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.preallocate to set the default for all topics''.format([[''preallocate''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''preallocate''].exists(n, n in self)'
                - message: is a topic-level setting; use log.retention.bytes to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.retention.bytes to set the default for all topics''.format([[''retention.bytes''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''retention.bytes''].exists(n, n in self)'
                - message: is a topic-level setting; use log.retention.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.retention.ms to set the default for all topics''.format([[''retention.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''retention.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use log.segment.bytes to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.segment.bytes to set the default for all topics''.format([[''segment.bytes''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''segment.bytes''].exists(n, n in self)'
                - message: is a topic-level setting; use log.index.size.max.bytes to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.index.size.max.bytes to set the default for all topics''.format([[''segment.index.bytes''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''segment.index.bytes''].exists(n, n in self)'
                - message: is a topic-level setting; use log.roll.jitter.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.roll.jitter.ms to set the default for all topics''.format([[''segment.jitter.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''segment.jitter.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use log.roll.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.roll.ms to set the default for all topics''.format([[''segment.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''segment.ms''].exists(n, n in self)'
                - message: is a topic-level setting; use log.remote.copy.lag.bytes to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.remote.copy.lag.bytes to set the default for all topics''.format([[''remote.copy.lag.bytes''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''remote.copy.lag.bytes''].exists(n, n in self)'
                - message: is a topic-level setting; use log.remote.copy.lag.ms to set the default for all topics
                  messageExpression: '''%s: is a topic-level setting; use log.remote.copy.lag.ms to set the default for all topics''.format([[''remote.copy.lag.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''remote.copy.lag.ms''].exists(n, n in self)'
                - message: log.retention.ms of 0 would retain no records; use 1 or more, or -1 for no limit
                  reason: FieldValueInvalid
                  rule: '!(''log.retention.ms'' in self && (self[''log.retention.ms''] != string(self[''log.retention.ms'']) || self[''log.retention.ms''].matches(''^(-?[0-9]{1,18}|9223372036854775807)$''))) || int(self[''log.retention.ms'']) != 0'
                - message: log.cleaner.min.compaction.lag.ms must not exceed log.cleaner.max.compaction.lag.ms
                  reason: FieldValueInvalid
                  rule: '!(''log.cleaner.min.compaction.lag.ms'' in self && (self[''log.cleaner.min.compaction.lag.ms''] != string(self[''log.cleaner.min.compaction.lag.ms'']) || self[''log.cleaner.min.compaction.lag.ms''].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && ''log.cleaner.max.compaction.lag.ms'' in self && (self[''log.cleaner.max.compaction.lag.ms''] != string(self[''log.cleaner.max.compaction.lag.ms'']) || self[''log.cleaner.max.compaction.lag.ms''].matches(''^(-?[0-9]{1,18}|9223372036854775807)$''))) || int(self[''log.cleaner.min.compaction.lag.ms'']) <= int(self[''log.cleaner.max.compaction.lag.ms''])'
                - message: Java classes cannot be loaded; remove this setting
                  messageExpression: '''%s: Java classes cannot be loaded; remove this setting''.format([[''client.quota.callback.class'',''group.streams.topology.description.plugin.class'',''principal.builder.class'',''security.providers'',''ssl.engine.factory.class'',''ssl.provider'',''log.cleaner.hash.algorithm''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''client.quota.callback.class'',''group.streams.topology.description.plugin.class'',''principal.builder.class'',''security.providers'',''ssl.engine.factory.class'',''ssl.provider'',''log.cleaner.hash.algorithm''].exists(n, n in self)'
                - message: Java classes cannot be loaded; use the settings millrace.topic.rules.* instead
                  messageExpression: '''%s: Java classes cannot be loaded; use the settings millrace.topic.rules.* instead''.format([[''create.topic.policy.class.name'',''alter.config.policy.class.name''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''create.topic.policy.class.name'',''alter.config.policy.class.name''].exists(n, n in self)'
                - message: an offset is committed once a majority of replicas has it; remove this setting
                  messageExpression: '''%s: an offset is committed once a majority of replicas has it; remove this setting''.format([[''offsets.commit.required.acks''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''offsets.commit.required.acks''].exists(n, n in self)'
                - message: compaction cannot be disabled globally; change cleanup.policy on the topics that must not be compacted
                  messageExpression: '''%s: compaction cannot be disabled globally; change cleanup.policy on the topics that must not be compacted''.format([[''log.cleaner.enable''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''log.cleaner.enable''].exists(n, n in self)'
                - message: metadata cannot be migrated from ZooKeeper; mirror the topics instead
                  messageExpression: '''%s: metadata cannot be migrated from ZooKeeper; mirror the topics instead''.format([[''zookeeper.metadata.migration.enable''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''zookeeper.metadata.migration.enable''].exists(n, n in self)'
                - message: only the producer can complete its transactions; leave this set to false
                  messageExpression: '''%s: only the producer can complete its transactions; leave this set to false''.format([[''transaction.two.phase.commit.enable''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''transaction.two.phase.commit.enable''].exists(n, n in self)'
                - message: tiered storage needs no plugin; remove this setting, and set millrace.remote.storage.url
                  messageExpression: '''%s: tiered storage needs no plugin; remove this setting, and set millrace.remote.storage.url''.format([[''remote.log.metadata.manager.class.name'',''remote.log.metadata.manager.class.path'',''remote.log.storage.manager.class.name'',''remote.log.storage.manager.class.path''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''remote.log.metadata.manager.class.name'',''remote.log.metadata.manager.class.path'',''remote.log.storage.manager.class.name'',''remote.log.storage.manager.class.path''].exists(n, n in self)'
                - message: use delegation.token.secret.key instead
                  messageExpression: '''%s: use delegation.token.secret.key instead''.format([[''delegation.token.master.key''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''delegation.token.master.key''].exists(n, n in self)'
                - message: use listeners=PLAINTEXT://host:port, and advertised.listeners for the address that clients connect to
                  messageExpression: '''%s: use listeners=PLAINTEXT://host:port, and advertised.listeners for the address that clients connect to''.format([[''host.name'',''port'',''advertised.host.name'',''advertised.port''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''host.name'',''port'',''advertised.host.name'',''advertised.port''].exists(n, n in self)'
                - message: use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms
                  messageExpression: '''%s: use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms''.format([[''log.message.timestamp.difference.max.ms''].filter(n, n in self)])'
                  reason: FieldValueForbidden
                  rule: '![''log.message.timestamp.difference.max.ms''].exists(n, n in self)'
                - message: must be an integer of at least -1
                  messageExpression: '''%s: must be an integer of at least -1''.format([[''group.coordinator.append.linger.ms'',''share.coordinator.append.linger.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -1 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''group.coordinator.append.linger.ms'',''share.coordinator.append.linger.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -1 && int(self[n]) <= 2147483647))'
                - message: must be an integer of at least -1
                  messageExpression: '''%s: must be an integer of at least -1''.format([[''millrace.balancer.dead.broker.timeout.ms'',''remote.log.index.file.cache.ttl.ms'',''log.remote.copy.lag.bytes'',''log.remote.copy.lag.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -1 && int(self[n]) <= 9223372036854775807))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.balancer.dead.broker.timeout.ms'',''remote.log.index.file.cache.ttl.ms'',''log.remote.copy.lag.bytes'',''log.remote.copy.lag.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -1 && int(self[n]) <= 9223372036854775807))'
                - message: must be an integer from -131072 to 22
                  messageExpression: '''%s: must be an integer from -131072 to 22''.format([[''compression.zstd.level''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -131072 && int(self[n]) <= 22))])'
                  reason: FieldValueInvalid
                  rule: '[''compression.zstd.level''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -131072 && int(self[n]) <= 22))'
                - message: must be an integer of at least -2
                  messageExpression: '''%s: must be an integer of at least -2''.format([[''log.local.retention.bytes'',''log.local.retention.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -2 && int(self[n]) <= 9223372036854775807))])'
                  reason: FieldValueInvalid
                  rule: '[''log.local.retention.bytes'',''log.local.retention.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -2 && int(self[n]) <= 9223372036854775807))'
                - message: must be an integer
                  messageExpression: '''%s: must be an integer''.format([[''broker.heartbeat.interval.ms'',''broker.session.timeout.ms'',''initial.broker.registration.timeout.ms'',''default.replication.factor'',''socket.receive.buffer.bytes'',''socket.send.buffer.bytes'',''request.timeout.ms'',''fetch.purgatory.purge.interval.requests'',''producer.purgatory.purge.interval.requests'',''delete.records.purgatory.purge.interval.requests'',''share.fetch.purgatory.purge.interval.requests'',''log.retention.minutes'',''log.retention.hours'',''num.replica.alter.log.dirs.threads'',''replica.fetch.min.bytes'',''replica.fetch.wait.max.ms'',''replica.socket.receive.buffer.bytes'',''replica.socket.timeout.ms'',''offset.metadata.max.bytes'',''offsets.topic.compression.codec'',''group.initial.rebalance.delay.ms'',''group.min.session.timeout.ms'',''group.max.session.timeout.ms'',''share.coordinator.state.topic.compression.codec'',''controller.socket.timeout.ms'',''internal.metadata.log.segment.bytes'',''internal.metadata.max.batch.size.in.bytes'',''sasl.login.connect.timeout.ms'',''sasl.login.read.timeout.ms'',''sasl.oauthbearer.clock.skew.seconds'',''zookeeper.connection.timeout.ms'',''zookeeper.session.timeout.ms'',''zookeeper.sync.time.ms'',''zookeeper.max.in.flight.requests'',''reserved.broker.max.id'',''controlled.shutdown.max.retries'',''port'',''advertised.port''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -2147483648 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''broker.heartbeat.interval.ms'',''broker.session.timeout.ms'',''initial.broker.registration.timeout.ms'',''default.replication.factor'',''socket.receive.buffer.bytes'',''socket.send.buffer.bytes'',''request.timeout.ms'',''fetch.purgatory.purge.interval.requests'',''producer.purgatory.purge.interval.requests'',''delete.records.purgatory.purge.interval.requests'',''share.fetch.purgatory.purge.interval.requests'',''log.retention.minutes'',''log.retention.hours'',''num.replica.alter.log.dirs.threads'',''replica.fetch.min.bytes'',''replica.fetch.wait.max.ms'',''replica.socket.receive.buffer.bytes'',''replica.socket.timeout.ms'',''offset.metadata.max.bytes'',''offsets.topic.compression.codec'',''group.initial.rebalance.delay.ms'',''group.min.session.timeout.ms'',''group.max.session.timeout.ms'',''share.coordinator.state.topic.compression.codec'',''controller.socket.timeout.ms'',''internal.metadata.log.segment.bytes'',''internal.metadata.max.batch.size.in.bytes'',''sasl.login.connect.timeout.ms'',''sasl.login.read.timeout.ms'',''sasl.oauthbearer.clock.skew.seconds'',''zookeeper.connection.timeout.ms'',''zookeeper.session.timeout.ms'',''zookeeper.sync.time.ms'',''zookeeper.max.in.flight.requests'',''reserved.broker.max.id'',''controlled.shutdown.max.retries'',''port'',''advertised.port''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -2147483648 && int(self[n]) <= 2147483647))'
                - message: must be an integer from -32768 to 32767
                  messageExpression: '''%s: must be an integer from -32768 to 32767''.format([[''sasl.login.refresh.buffer.seconds'',''sasl.login.refresh.min.period.seconds'',''offsets.commit.required.acks''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -32768 && int(self[n]) <= 32767))])'
                  reason: FieldValueInvalid
                  rule: '[''sasl.login.refresh.buffer.seconds'',''sasl.login.refresh.min.period.seconds'',''offsets.commit.required.acks''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -32768 && int(self[n]) <= 32767))'
                - message: must be an integer
                  messageExpression: '''%s: must be an integer''.format([[''connections.max.idle.ms'',''connections.max.reauth.ms'',''queued.max.request.bytes'',''socket.connection.setup.timeout.ms'',''socket.connection.setup.timeout.max.ms'',''log.retention.ms'',''log.retention.bytes'',''log.roll.ms'',''log.roll.jitter.ms'',''log.flush.interval.ms'',''log.flush.scheduler.interval.ms'',''log.cleaner.dedupe.buffer.size'',''replica.lag.time.max.ms'',''replica.high.watermark.checkpoint.interval.ms'',''metadata.log.segment.ms'',''metadata.max.retention.bytes'',''metadata.max.retention.ms'',''internal.metadata.delete.delay.millis'',''sasl.kerberos.min.time.before.relogin'',''sasl.login.retry.backoff.max.ms'',''sasl.login.retry.backoff.ms'',''sasl.oauthbearer.jwks.endpoint.refresh.ms'',''sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms'',''sasl.oauthbearer.jwks.endpoint.retry.backoff.ms'',''log.message.timestamp.difference.max.ms'',''controlled.shutdown.retry.backoff.ms'',''quota.producer.default'',''quota.consumer.default''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -9223372036854775807 && int(self[n]) <= 9223372036854775807))])'
                  reason: FieldValueInvalid
                  rule: '[''connections.max.idle.ms'',''connections.max.reauth.ms'',''queued.max.request.bytes'',''socket.connection.setup.timeout.ms'',''socket.connection.setup.timeout.max.ms'',''log.retention.ms'',''log.retention.bytes'',''log.roll.ms'',''log.roll.jitter.ms'',''log.flush.interval.ms'',''log.flush.scheduler.interval.ms'',''log.cleaner.dedupe.buffer.size'',''replica.lag.time.max.ms'',''replica.high.watermark.checkpoint.interval.ms'',''metadata.log.segment.ms'',''metadata.max.retention.bytes'',''metadata.max.retention.ms'',''internal.metadata.delete.delay.millis'',''sasl.kerberos.min.time.before.relogin'',''sasl.login.retry.backoff.max.ms'',''sasl.login.retry.backoff.ms'',''sasl.oauthbearer.jwks.endpoint.refresh.ms'',''sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms'',''sasl.oauthbearer.jwks.endpoint.retry.backoff.ms'',''log.message.timestamp.difference.max.ms'',''controlled.shutdown.retry.backoff.ms'',''quota.producer.default'',''quota.consumer.default''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= -9223372036854775807 && int(self[n]) <= 9223372036854775807))'
                - message: must be an integer from 0 to 100
                  messageExpression: '''%s: must be an integer from 0 to 100''.format([[''millrace.balancer.tolerance.percent''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 100))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.balancer.tolerance.percent''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 100))'
                - message: must be an integer from 0 to 100000
                  messageExpression: '''%s: must be an integer from 0 to 100000''.format([[''millrace.metrics.max.topics'',''millrace.metrics.max.group.topics''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 100000))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.metrics.max.topics'',''millrace.metrics.max.group.topics''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 100000))'
                - message: must be an integer of at least 0
                  messageExpression: '''%s: must be an integer of at least 0''.format([[''max.connections'',''max.connections.per.ip'',''max.connection.creation.rate'',''connection.failed.authentication.delay.ms'',''max.incremental.fetch.session.cache.slots'',''message.max.bytes'',''log.roll.jitter.hours'',''log.index.interval.bytes'',''log.flush.offset.checkpoint.interval.ms'',''log.flush.start.offset.checkpoint.interval.ms'',''log.cleaner.threads'',''log.cleaner.io.buffer.size'',''replica.fetch.backoff.ms'',''replica.fetch.max.bytes'',''replica.fetch.response.max.bytes'',''group.consumer.assignment.interval.ms'',''group.consumer.max.assignment.interval.ms'',''group.consumer.min.assignment.interval.ms'',''group.streams.assignment.interval.ms'',''group.streams.initial.rebalance.delay.ms'',''group.streams.max.assignment.interval.ms'',''group.streams.max.standby.replicas'',''group.streams.min.assignment.interval.ms'',''group.streams.num.standby.replicas'',''add.partitions.to.txn.retry.backoff.max.ms'',''group.share.assignment.interval.ms'',''group.share.max.assignment.interval.ms'',''group.share.min.assignment.interval.ms'',''controller.quorum.append.linger.ms'',''controller.quorum.election.backoff.max.ms'',''controller.quorum.election.timeout.ms'',''controller.quorum.fetch.timeout.ms'',''controller.quorum.request.timeout.ms'',''controller.quorum.retry.backoff.ms'',''metadata.max.idle.interval.ms'',''remote.log.metadata.custom.metadata.max.bytes''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''max.connections'',''max.connections.per.ip'',''max.connection.creation.rate'',''connection.failed.authentication.delay.ms'',''max.incremental.fetch.session.cache.slots'',''message.max.bytes'',''log.roll.jitter.hours'',''log.index.interval.bytes'',''log.flush.offset.checkpoint.interval.ms'',''log.flush.start.offset.checkpoint.interval.ms'',''log.cleaner.threads'',''log.cleaner.io.buffer.size'',''replica.fetch.backoff.ms'',''replica.fetch.max.bytes'',''replica.fetch.response.max.bytes'',''group.consumer.assignment.interval.ms'',''group.consumer.max.assignment.interval.ms'',''group.consumer.min.assignment.interval.ms'',''group.streams.assignment.interval.ms'',''group.streams.initial.rebalance.delay.ms'',''group.streams.max.assignment.interval.ms'',''group.streams.max.standby.replicas'',''group.streams.min.assignment.interval.ms'',''group.streams.num.standby.replicas'',''add.partitions.to.txn.retry.backoff.max.ms'',''group.share.assignment.interval.ms'',''group.share.max.assignment.interval.ms'',''group.share.min.assignment.interval.ms'',''controller.quorum.append.linger.ms'',''controller.quorum.election.backoff.max.ms'',''controller.quorum.election.timeout.ms'',''controller.quorum.fetch.timeout.ms'',''controller.quorum.request.timeout.ms'',''controller.quorum.retry.backoff.ms'',''metadata.max.idle.interval.ms'',''remote.log.metadata.custom.metadata.max.bytes''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 2147483647))'
                - message: must be an integer from 0 to 3600
                  messageExpression: '''%s: must be an integer from 0 to 3600''.format([[''sasl.oauthbearer.assertion.claim.nbf.seconds''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 3600))])'
                  reason: FieldValueInvalid
                  rule: '[''sasl.oauthbearer.assertion.claim.nbf.seconds''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 3600))'
                - message: must be an integer from 0 to 500
                  messageExpression: '''%s: must be an integer from 0 to 500''.format([[''share.coordinator.snapshot.update.records.per.snapshot''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 500))])'
                  reason: FieldValueInvalid
                  rule: '[''share.coordinator.snapshot.update.records.per.snapshot''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 500))'
                - message: must be an integer from 0 to 64
                  messageExpression: '''%s: must be an integer from 0 to 64''.format([[''millrace.raft.workers''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 64))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.raft.workers''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 64))'
                - message: must be an integer from 0 to 86400
                  messageExpression: '''%s: must be an integer from 0 to 86400''.format([[''sasl.oauthbearer.assertion.claim.exp.seconds''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 86400))])'
                  reason: FieldValueInvalid
                  rule: '[''sasl.oauthbearer.assertion.claim.exp.seconds''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 86400))'
                - message: must be an integer of at least 0
                  messageExpression: '''%s: must be an integer of at least 0''.format([[''server.max.startup.time.ms'',''log.message.timestamp.before.max.ms'',''log.message.timestamp.after.max.ms'',''log.segment.delete.delay.ms'',''log.initial.task.delay.ms'',''log.cleaner.backoff.ms'',''log.cleaner.min.compaction.lag.ms'',''log.cleaner.delete.retention.ms'',''millrace.min.free.bytes'',''millrace.deleted.topic.retention.ms'',''millrace.catch.up.backpressure.max.ms'',''millrace.slow.request.ms'',''leader.replication.throttled.rate'',''follower.replication.throttled.rate'',''replica.alter.log.dirs.io.max.bytes.per.second'',''controller.performance.always.log.threshold.ms'',''metadata.log.max.snapshot.interval.ms'',''millrace.remote.storage.delete.delay.ms'',''millrace.remote.storage.backup.window.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 9223372036854775807))])'
                  reason: FieldValueInvalid
                  rule: '[''server.max.startup.time.ms'',''log.message.timestamp.before.max.ms'',''log.message.timestamp.after.max.ms'',''log.segment.delete.delay.ms'',''log.initial.task.delay.ms'',''log.cleaner.backoff.ms'',''log.cleaner.min.compaction.lag.ms'',''log.cleaner.delete.retention.ms'',''millrace.min.free.bytes'',''millrace.deleted.topic.retention.ms'',''millrace.catch.up.backpressure.max.ms'',''millrace.slow.request.ms'',''leader.replication.throttled.rate'',''follower.replication.throttled.rate'',''replica.alter.log.dirs.io.max.bytes.per.second'',''controller.performance.always.log.threshold.ms'',''metadata.log.max.snapshot.interval.ms'',''millrace.remote.storage.delete.delay.ms'',''millrace.remote.storage.backup.window.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 0 && int(self[n]) <= 9223372036854775807))'
                - message: must be an integer from 1 to 100
                  messageExpression: '''%s: must be an integer from 1 to 100''.format([[''millrace.principal.allowance.percent''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 100))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.principal.allowance.percent''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 100))'
                - message: must be an integer from 1 to 1000
                  messageExpression: '''%s: must be an integer from 1 to 1000''.format([[''millrace.balancer.max.moves.per.broker'',''group.share.max.size''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 1000))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.balancer.max.moves.per.broker'',''group.share.max.size''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 1000))'
                - message: must be an integer from 1 to 17
                  messageExpression: '''%s: must be an integer from 1 to 17''.format([[''compression.lz4.level''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 17))])'
                  reason: FieldValueInvalid
                  rule: '[''compression.lz4.level''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 17))'
                - message: must be an integer of at least 1
                  messageExpression: '''%s: must be an integer of at least 1''.format([[''num.partitions'',''millrace.topic.rules.max.partitions'',''quota.window.num'',''quota.window.size.seconds'',''controller.quota.window.num'',''controller.quota.window.size.seconds'',''replication.quota.window.num'',''replication.quota.window.size.seconds'',''alter.log.dirs.replication.quota.window.num'',''alter.log.dirs.replication.quota.window.size.seconds'',''metrics.num.samples'',''kafka.metrics.polling.interval.secs'',''telemetry.max.bytes'',''socket.request.max.bytes'',''queued.max.requests'',''socket.listen.backlog.size'',''num.network.threads'',''num.io.threads'',''background.threads'',''max.request.partition.size.limit'',''min.insync.replicas'',''log.roll.hours'',''num.recovery.threads.per.data.dir'',''num.replica.fetchers'',''offsets.retention.minutes'',''offsets.commit.timeout.ms'',''offsets.load.buffer.size'',''offsets.topic.num.partitions'',''offsets.topic.segment.bytes'',''group.max.size'',''group.coordinator.background.threads'',''group.coordinator.threads'',''group.consumer.heartbeat.interval.ms'',''group.consumer.max.heartbeat.interval.ms'',''group.consumer.max.session.timeout.ms'',''group.consumer.max.size'',''group.consumer.min.heartbeat.interval.ms'',''group.consumer.min.session.timeout.ms'',''group.consumer.session.timeout.ms'',''group.streams.heartbeat.interval.ms'',''group.streams.max.heartbeat.interval.ms'',''group.streams.max.session.timeout.ms'',''group.streams.max.size'',''group.streams.min.heartbeat.interval.ms'',''group.streams.min.session.timeout.ms'',''group.streams.session.timeout.ms'',''transactional.id.expiration.ms'',''transaction.max.timeout.ms'',''transaction.abort.timed.out.transaction.cleanup.interval.ms'',''transaction.remove.expired.transaction.cleanup.interval.ms'',''transaction.state.log.num.partitions'',''transaction.state.log.min.isr'',''transaction.state.log.segment.bytes'',''transaction.state.log.load.buffer.size'',''add.partitions.to.txn.retry.backoff.ms'',''producer.id.expiration.ms'',''producer.id.expiration.check.interval.ms'',''group.share.heartbeat.interval.ms'',''group.share.initialize.retry.interval.ms'',''group.share.max.heartbeat.interval.ms'',''group.share.max.session.timeout.ms'',''group.share.max.share.sessions'',''group.share.min.heartbeat.interval.ms'',''group.share.min.session.timeout.ms'',''group.share.session.timeout.ms'',''share.coordinator.cold.partition.snapshot.interval.ms'',''share.coordinator.load.buffer.size'',''share.coordinator.state.topic.num.partitions'',''share.coordinator.state.topic.prune.interval.ms'',''share.coordinator.state.topic.segment.bytes'',''share.coordinator.threads'',''share.coordinator.write.timeout.ms'',''controller.quorum.fetch.max.bytes'',''controller.quorum.fetch.snapshot.max.bytes'',''remote.fetch.max.wait.ms'',''remote.log.manager.copier.thread.pool.size'',''remote.log.manager.copy.quota.window.num'',''remote.log.manager.copy.quota.window.size.seconds'',''remote.log.manager.expiration.thread.pool.size'',''remote.log.manager.fetch.quota.window.num'',''remote.log.manager.fetch.quota.window.size.seconds'',''remote.log.manager.follower.thread.pool.size'',''remote.log.manager.thread.pool.size'',''remote.log.reader.max.pending.tasks'',''remote.log.reader.threads''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''num.partitions'',''millrace.topic.rules.max.partitions'',''quota.window.num'',''quota.window.size.seconds'',''controller.quota.window.num'',''controller.quota.window.size.seconds'',''replication.quota.window.num'',''replication.quota.window.size.seconds'',''alter.log.dirs.replication.quota.window.num'',''alter.log.dirs.replication.quota.window.size.seconds'',''metrics.num.samples'',''kafka.metrics.polling.interval.secs'',''telemetry.max.bytes'',''socket.request.max.bytes'',''queued.max.requests'',''socket.listen.backlog.size'',''num.network.threads'',''num.io.threads'',''background.threads'',''max.request.partition.size.limit'',''min.insync.replicas'',''log.roll.hours'',''num.recovery.threads.per.data.dir'',''num.replica.fetchers'',''offsets.retention.minutes'',''offsets.commit.timeout.ms'',''offsets.load.buffer.size'',''offsets.topic.num.partitions'',''offsets.topic.segment.bytes'',''group.max.size'',''group.coordinator.background.threads'',''group.coordinator.threads'',''group.consumer.heartbeat.interval.ms'',''group.consumer.max.heartbeat.interval.ms'',''group.consumer.max.session.timeout.ms'',''group.consumer.max.size'',''group.consumer.min.heartbeat.interval.ms'',''group.consumer.min.session.timeout.ms'',''group.consumer.session.timeout.ms'',''group.streams.heartbeat.interval.ms'',''group.streams.max.heartbeat.interval.ms'',''group.streams.max.session.timeout.ms'',''group.streams.max.size'',''group.streams.min.heartbeat.interval.ms'',''group.streams.min.session.timeout.ms'',''group.streams.session.timeout.ms'',''transactional.id.expiration.ms'',''transaction.max.timeout.ms'',''transaction.abort.timed.out.transaction.cleanup.interval.ms'',''transaction.remove.expired.transaction.cleanup.interval.ms'',''transaction.state.log.num.partitions'',''transaction.state.log.min.isr'',''transaction.state.log.segment.bytes'',''transaction.state.log.load.buffer.size'',''add.partitions.to.txn.retry.backoff.ms'',''producer.id.expiration.ms'',''producer.id.expiration.check.interval.ms'',''group.share.heartbeat.interval.ms'',''group.share.initialize.retry.interval.ms'',''group.share.max.heartbeat.interval.ms'',''group.share.max.session.timeout.ms'',''group.share.max.share.sessions'',''group.share.min.heartbeat.interval.ms'',''group.share.min.session.timeout.ms'',''group.share.session.timeout.ms'',''share.coordinator.cold.partition.snapshot.interval.ms'',''share.coordinator.load.buffer.size'',''share.coordinator.state.topic.num.partitions'',''share.coordinator.state.topic.prune.interval.ms'',''share.coordinator.state.topic.segment.bytes'',''share.coordinator.threads'',''share.coordinator.write.timeout.ms'',''controller.quorum.fetch.max.bytes'',''controller.quorum.fetch.snapshot.max.bytes'',''remote.fetch.max.wait.ms'',''remote.log.manager.copier.thread.pool.size'',''remote.log.manager.copy.quota.window.num'',''remote.log.manager.copy.quota.window.size.seconds'',''remote.log.manager.expiration.thread.pool.size'',''remote.log.manager.fetch.quota.window.num'',''remote.log.manager.fetch.quota.window.size.seconds'',''remote.log.manager.follower.thread.pool.size'',''remote.log.manager.thread.pool.size'',''remote.log.reader.max.pending.tasks'',''remote.log.reader.threads''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 2147483647))'
                - message: must be an integer from 1 to 32767
                  messageExpression: '''%s: must be an integer from 1 to 32767''.format([[''millrace.topic.rules.min.replication.factor'',''offsets.topic.replication.factor'',''transaction.state.log.replication.factor'',''share.coordinator.state.topic.min.isr'',''share.coordinator.state.topic.replication.factor''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 32767))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.topic.rules.min.replication.factor'',''offsets.topic.replication.factor'',''transaction.state.log.replication.factor'',''share.coordinator.state.topic.min.isr'',''share.coordinator.state.topic.replication.factor''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 32767))'
                - message: must be an integer of at least 1
                  messageExpression: '''%s: must be an integer of at least 1''.format([[''millrace.topic.rules.max.retention.ms'',''metrics.sample.window.ms'',''log.dir.failure.timeout.ms'',''log.retention.check.interval.ms'',''log.flush.interval.messages'',''log.cleaner.max.compaction.lag.ms'',''unclean.leader.election.interval.ms'',''leader.imbalance.check.interval.seconds'',''offsets.retention.check.interval.ms'',''metadata.log.max.record.bytes.between.snapshots'',''millrace.remote.storage.backup.interval.ms'',''remote.list.offsets.request.timeout.ms'',''remote.log.index.file.cache.total.size.bytes'',''remote.log.manager.copy.max.bytes.per.second'',''remote.log.manager.fetch.max.bytes.per.second'',''remote.log.manager.task.interval.ms'',''remote.log.manager.task.retry.backoff.max.ms'',''remote.log.manager.task.retry.backoff.ms'',''delegation.token.expiry.check.interval.ms'',''delegation.token.expiry.time.ms'',''delegation.token.max.lifetime.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 9223372036854775807))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.topic.rules.max.retention.ms'',''metrics.sample.window.ms'',''log.dir.failure.timeout.ms'',''log.retention.check.interval.ms'',''log.flush.interval.messages'',''log.cleaner.max.compaction.lag.ms'',''unclean.leader.election.interval.ms'',''leader.imbalance.check.interval.seconds'',''offsets.retention.check.interval.ms'',''metadata.log.max.record.bytes.between.snapshots'',''millrace.remote.storage.backup.interval.ms'',''remote.list.offsets.request.timeout.ms'',''remote.log.index.file.cache.total.size.bytes'',''remote.log.manager.copy.max.bytes.per.second'',''remote.log.manager.fetch.max.bytes.per.second'',''remote.log.manager.task.interval.ms'',''remote.log.manager.task.retry.backoff.max.ms'',''remote.log.manager.task.retry.backoff.ms'',''delegation.token.expiry.check.interval.ms'',''delegation.token.expiry.time.ms'',''delegation.token.max.lifetime.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 9223372036854775807))'
                - message: must be an integer from 10 to 10000
                  messageExpression: '''%s: must be an integer from 10 to 10000''.format([[''millrace.raft.tick.ms'',''millrace.peer.keepalive.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 10 && int(self[n]) <= 10000))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.raft.tick.ms'',''millrace.peer.keepalive.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 10 && int(self[n]) <= 10000))'
                - message: must be an integer from 100 to 10000
                  messageExpression: '''%s: must be an integer from 100 to 10000''.format([[''group.share.partition.max.record.locks''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 100 && int(self[n]) <= 10000))])'
                  reason: FieldValueInvalid
                  rule: '[''group.share.partition.max.record.locks''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 100 && int(self[n]) <= 10000))'
                - message: must be an integer from 100 to 2000
                  messageExpression: '''%s: must be an integer from 100 to 2000''.format([[''group.share.min.partition.max.record.locks''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 100 && int(self[n]) <= 2000))])'
                  reason: FieldValueInvalid
                  rule: '[''group.share.min.partition.max.record.locks''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 100 && int(self[n]) <= 2000))'
                - message: must be an integer of at least 100
                  messageExpression: '''%s: must be an integer of at least 100''.format([[''millrace.liveness.timeout.ms'',''millrace.authentication.timeout.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 100 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.liveness.timeout.ms'',''millrace.authentication.timeout.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 100 && int(self[n]) <= 2147483647))'
                - message: must be an integer from 100 to 60000
                  messageExpression: '''%s: must be an integer from 100 to 60000''.format([[''millrace.peer.timeout.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 100 && int(self[n]) <= 60000))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.peer.timeout.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 100 && int(self[n]) <= 60000))'
                - message: must be an integer of at least 100
                  messageExpression: '''%s: must be an integer of at least 100''.format([[''millrace.balancer.interval.ms'',''controller.performance.sample.period.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 100 && int(self[n]) <= 9223372036854775807))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.balancer.interval.ms'',''controller.performance.sample.period.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 100 && int(self[n]) <= 9223372036854775807))'
                - message: must be an integer from 1000 to 30000
                  messageExpression: '''%s: must be an integer from 1000 to 30000''.format([[''group.share.min.record.lock.duration.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1000 && int(self[n]) <= 30000))])'
                  reason: FieldValueInvalid
                  rule: '[''group.share.min.record.lock.duration.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1000 && int(self[n]) <= 30000))'
                - message: must be an integer from 1000 to 3600000
                  messageExpression: '''%s: must be an integer from 1000 to 3600000''.format([[''group.share.record.lock.duration.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1000 && int(self[n]) <= 3600000))])'
                  reason: FieldValueInvalid
                  rule: '[''group.share.record.lock.duration.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1000 && int(self[n]) <= 3600000))'
                - message: must be an integer of at least 1000
                  messageExpression: '''%s: must be an integer of at least 1000''.format([[''millrace.scrub.interval.ms'',''millrace.erase.delay.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1000 && int(self[n]) <= 9223372036854775807))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.scrub.interval.ms'',''millrace.erase.delay.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1000 && int(self[n]) <= 9223372036854775807))'
                - message: must be an integer of at least 10000
                  messageExpression: '''%s: must be an integer of at least 10000''.format([[''group.consumer.regex.refresh.interval.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 10000 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''group.consumer.regex.refresh.interval.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 10000 && int(self[n]) <= 2147483647))'
                - message: must be an integer of at least 1024
                  messageExpression: '''%s: must be an integer of at least 1024''.format([[''fetch.max.bytes'',''sasl.server.max.receive.size''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1024 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''fetch.max.bytes'',''sasl.server.max.receive.size''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1024 && int(self[n]) <= 2147483647))'
                - message: must be an integer of at least 1048576
                  messageExpression: '''%s: must be an integer of at least 1048576''.format([[''log.segment.bytes''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1048576 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''log.segment.bytes''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1048576 && int(self[n]) <= 2147483647))'
                - message: must be an integer of at least 1048576
                  messageExpression: '''%s: must be an integer of at least 1048576''.format([[''millrace.sealed.run.bytes'',''millrace.catch.up.bytes.per.second'',''millrace.reassignment.bytes.per.second''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1048576 && int(self[n]) <= 9223372036854775807))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.sealed.run.bytes'',''millrace.catch.up.bytes.per.second'',''millrace.reassignment.bytes.per.second''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1048576 && int(self[n]) <= 9223372036854775807))'
                - message: must be an integer from 2 to 10
                  messageExpression: '''%s: must be an integer from 2 to 10''.format([[''group.share.delivery.count.limit''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 2 && int(self[n]) <= 10))])'
                  reason: FieldValueInvalid
                  rule: '[''group.share.delivery.count.limit''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 2 && int(self[n]) <= 10))'
                - message: must be an integer from 2 to 5
                  messageExpression: '''%s: must be an integer from 2 to 5''.format([[''group.share.min.delivery.count.limit''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 2 && int(self[n]) <= 5))])'
                  reason: FieldValueInvalid
                  rule: '[''group.share.min.delivery.count.limit''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 2 && int(self[n]) <= 5))'
                - message: must be an integer from 2000 to 10000
                  messageExpression: '''%s: must be an integer from 2000 to 10000''.format([[''group.share.max.partition.max.record.locks''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 2000 && int(self[n]) <= 10000))])'
                  reason: FieldValueInvalid
                  rule: '[''group.share.max.partition.max.record.locks''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 2000 && int(self[n]) <= 10000))'
                - message: must be an integer from 30000 to 3600000
                  messageExpression: '''%s: must be an integer from 30000 to 3600000''.format([[''group.share.max.record.lock.duration.ms''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 30000 && int(self[n]) <= 3600000))])'
                  reason: FieldValueInvalid
                  rule: '[''group.share.max.record.lock.duration.ms''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 30000 && int(self[n]) <= 3600000))'
                - message: must be an integer of at least 4
                  messageExpression: '''%s: must be an integer of at least 4''.format([[''log.index.size.max.bytes''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 4 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''log.index.size.max.bytes''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 4 && int(self[n]) <= 2147483647))'
                - message: must be an integer from 5 to 25
                  messageExpression: '''%s: must be an integer from 5 to 25''.format([[''group.share.max.delivery.count.limit''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 5 && int(self[n]) <= 25))])'
                  reason: FieldValueInvalid
                  rule: '[''group.share.max.delivery.count.limit''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 5 && int(self[n]) <= 25))'
                - message: must be an integer of at least 524288
                  messageExpression: '''%s: must be an integer of at least 524288''.format([[''group.coordinator.cached.buffer.max.bytes'',''share.coordinator.cached.buffer.max.bytes''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 524288 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''group.coordinator.cached.buffer.max.bytes'',''share.coordinator.cached.buffer.max.bytes''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 524288 && int(self[n]) <= 2147483647))'
                - message: must be an integer of at least 64
                  messageExpression: '''%s: must be an integer of at least 64''.format([[''millrace.max.open.files''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 64 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.max.open.files''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 64 && int(self[n]) <= 2147483647))'
                - message: must be an integer of at least 8388608
                  messageExpression: '''%s: must be an integer of at least 8388608''.format([[''metadata.log.segment.bytes''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 8388608 && int(self[n]) <= 2147483647))])'
                  reason: FieldValueInvalid
                  rule: '[''metadata.log.segment.bytes''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 8388608 && int(self[n]) <= 2147483647))'
                - message: must be a number from 0 to 0.5, in quotes
                  messageExpression: '''%s: must be a number from 0 to 0.5, in quotes''.format([[''remote.log.manager.task.retry.jitter''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^-?[0-9]+([.][0-9]+)?$'')) && double(self[n]) >= 0.0 && double(self[n]) <= 0.5))])'
                  reason: FieldValueInvalid
                  rule: '[''remote.log.manager.task.retry.jitter''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^-?[0-9]+([.][0-9]+)?$'')) && double(self[n]) >= 0.0 && double(self[n]) <= 0.5))'
                - message: must be a number from 0 to 1, in quotes
                  messageExpression: '''%s: must be a number from 0 to 1, in quotes''.format([[''log.cleaner.min.cleanable.ratio''].filter(n, n in self && !((self[n] != string(self[n]) || self[n].matches(''^-?[0-9]+([.][0-9]+)?$'')) && double(self[n]) >= 0.0 && double(self[n]) <= 1.0))])'
                  reason: FieldValueInvalid
                  rule: '[''log.cleaner.min.cleanable.ratio''].all(n, !(n in self) || ((self[n] != string(self[n]) || self[n].matches(''^-?[0-9]+([.][0-9]+)?$'')) && double(self[n]) >= 0.0 && double(self[n]) <= 1.0))'
                - message: must be non-empty
                  messageExpression: '''%s: must be non-empty''.format([[''remote.log.metadata.manager.class.name'',''remote.log.metadata.manager.impl.prefix'',''remote.log.metadata.manager.listener.name'',''remote.log.storage.manager.class.name'',''remote.log.storage.manager.impl.prefix'',''millrace.sasl.oauthbearer.groups.claim.name'',''millrace.ssl.crl.location''].filter(n, n in self && !(self[n] != ''''))])'
                  reason: FieldValueInvalid
                  rule: '[''remote.log.metadata.manager.class.name'',''remote.log.metadata.manager.impl.prefix'',''remote.log.metadata.manager.listener.name'',''remote.log.storage.manager.class.name'',''remote.log.storage.manager.impl.prefix'',''millrace.sasl.oauthbearer.groups.claim.name'',''millrace.ssl.crl.location''].all(n, !(n in self) || (self[n] != ''''))'
                - message: must be a number, in quotes
                  messageExpression: '''%s: must be a number, in quotes''.format([[''log.cleaner.io.buffer.load.factor'',''log.cleaner.io.max.bytes.per.second'',''sasl.kerberos.ticket.renew.jitter'',''sasl.kerberos.ticket.renew.window.factor'',''sasl.login.refresh.window.factor'',''sasl.login.refresh.window.jitter''].filter(n, n in self && !(self[n] != string(self[n]) || self[n].matches(''^-?[0-9]+([.][0-9]+)?$'')))])'
                  reason: FieldValueInvalid
                  rule: '[''log.cleaner.io.buffer.load.factor'',''log.cleaner.io.max.bytes.per.second'',''sasl.kerberos.ticket.renew.jitter'',''sasl.kerberos.ticket.renew.window.factor'',''sasl.login.refresh.window.factor'',''sasl.login.refresh.window.jitter''].all(n, !(n in self) || (self[n] != string(self[n]) || self[n].matches(''^-?[0-9]+([.][0-9]+)?$'')))'
                - message: must be a list of compact, delete
                  messageExpression: '''%s: must be a list of compact, delete''.format([[''log.cleanup.policy''].filter(n, n in self && !(self[n] == string(self[n]) && self[n].matches(''^((compact|delete)( *, *(compact|delete))*)?$'')))])'
                  reason: FieldValueInvalid
                  rule: '[''log.cleanup.policy''].all(n, !(n in self) || (self[n] == string(self[n]) && self[n].matches(''^((compact|delete)( *, *(compact|delete))*)?$'')))'
                - message: must be a list of consumer, classic, share, streams
                  messageExpression: '''%s: must be a list of consumer, classic, share, streams''.format([[''group.coordinator.rebalance.protocols''].filter(n, n in self && !(self[n] == string(self[n]) && self[n].matches(''^((consumer|classic|share|streams)( *, *(consumer|classic|share|streams))*)?$'')))])'
                  reason: FieldValueInvalid
                  rule: '[''group.coordinator.rebalance.protocols''].all(n, !(n in self) || (self[n] == string(self[n]) && self[n].matches(''^((consumer|classic|share|streams)( *, *(consumer|classic|share|streams))*)?$'')))'
                - message: must be a list of simple, org.apache.kafka.coordinator.group.assignor.SimpleAssignor
                  messageExpression: '''%s: must be a list of simple, org.apache.kafka.coordinator.group.assignor.SimpleAssignor''.format([[''group.share.assignors''].filter(n, n in self && !(self[n] == string(self[n]) && self[n].matches(''^((simple|org.apache.kafka.coordinator.group.assignor.SimpleAssignor)( *, *(simple|org.apache.kafka.coordinator.group.assignor.SimpleAssignor))*)?$'')))])'
                  reason: FieldValueInvalid
                  rule: '[''group.share.assignors''].all(n, !(n in self) || (self[n] == string(self[n]) && self[n].matches(''^((simple|org.apache.kafka.coordinator.group.assignor.SimpleAssignor)( *, *(simple|org.apache.kafka.coordinator.group.assignor.SimpleAssignor))*)?$'')))'
                - message: must be a list of sticky
                  messageExpression: '''%s: must be a list of sticky''.format([[''group.streams.assignors''].filter(n, n in self && !(self[n] == string(self[n]) && self[n].matches(''^((sticky)( *, *(sticky))*)?$'')))])'
                  reason: FieldValueInvalid
                  rule: '[''group.streams.assignors''].all(n, !(n in self) || (self[n] == string(self[n]) && self[n].matches(''^((sticky)( *, *(sticky))*)?$'')))'
                - message: must be a list of uniform, range, org.apache.kafka.coordinator.group.assignor.UniformAssignor, org.apache.kafka.coordinator.group.assignor.RangeAssignor
                  messageExpression: '''%s: must be a list of uniform, range, org.apache.kafka.coordinator.group.assignor.UniformAssignor, org.apache.kafka.coordinator.group.assignor.RangeAssignor''.format([[''group.consumer.assignors''].filter(n, n in self && !(self[n] == string(self[n]) && self[n].matches(''^((uniform|range|org.apache.kafka.coordinator.group.assignor.UniformAssignor|org.apache.kafka.coordinator.group.assignor.RangeAssignor)( *, *(uniform|range|org.apache.kafka.coordinator.group.assignor.UniformAssignor|org.apache.kafka.coordinator.group.assignor.RangeAssignor))*)?$'')))])'
                  reason: FieldValueInvalid
                  rule: '[''group.consumer.assignors''].all(n, !(n in self) || (self[n] == string(self[n]) && self[n].matches(''^((uniform|range|org.apache.kafka.coordinator.group.assignor.UniformAssignor|org.apache.kafka.coordinator.group.assignor.RangeAssignor)( *, *(uniform|range|org.apache.kafka.coordinator.group.assignor.UniformAssignor|org.apache.kafka.coordinator.group.assignor.RangeAssignor))*)?$'')))'
                - message: must be one of DISABLED, DOWNGRADE, UPGRADE, BIDIRECTIONAL
                  messageExpression: '''%s: must be one of DISABLED, DOWNGRADE, UPGRADE, BIDIRECTIONAL''.format([[''group.consumer.migration.policy''].filter(n, n in self && !(self[n] == string(self[n]) && self[n].matches(''^(?i)(DISABLED|DOWNGRADE|UPGRADE|BIDIRECTIONAL)$'')))])'
                  reason: FieldValueInvalid
                  rule: '[''group.consumer.migration.policy''].all(n, !(n in self) || (self[n] == string(self[n]) && self[n].matches(''^(?i)(DISABLED|DOWNGRADE|UPGRADE|BIDIRECTIONAL)$'')))'
                - message: must be one of ES256, RS256
                  messageExpression: '''%s: must be one of ES256, RS256''.format([[''sasl.oauthbearer.assertion.algorithm''].filter(n, n in self && !(self[n] == string(self[n]) && self[n].matches(''^(?i)(ES256|RS256)$'')))])'
                  reason: FieldValueInvalid
                  rule: '[''sasl.oauthbearer.assertion.algorithm''].all(n, !(n in self) || (self[n] == string(self[n]) && self[n].matches(''^(?i)(ES256|RS256)$'')))'
                - message: must be one of CreateTime, LogAppendTime
                  messageExpression: '''%s: must be one of CreateTime, LogAppendTime''.format([[''log.message.timestamp.type''].filter(n, n in self && !(self[n] in [''CreateTime'',''LogAppendTime'']))])'
                  reason: FieldValueInvalid
                  rule: '[''log.message.timestamp.type''].all(n, !(n in self) || (self[n] in [''CreateTime'',''LogAppendTime'']))'
                - message: must be one of org.apache.kafka.common.replica.LeaderSelector, org.apache.kafka.common.replica.RackAwareReplicaSelector
                  messageExpression: '''%s: must be one of org.apache.kafka.common.replica.LeaderSelector, org.apache.kafka.common.replica.RackAwareReplicaSelector''.format([[''replica.selector.class''].filter(n, n in self && !(self[n] in [''org.apache.kafka.common.replica.LeaderSelector'',''org.apache.kafka.common.replica.RackAwareReplicaSelector'']))])'
                  reason: FieldValueInvalid
                  rule: '[''replica.selector.class''].all(n, !(n in self) || (self[n] in [''org.apache.kafka.common.replica.LeaderSelector'',''org.apache.kafka.common.replica.RackAwareReplicaSelector'']))'
                - message: must be one of org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator, org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator
                  messageExpression: '''%s: must be one of org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator, org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator''.format([[''sasl.oauthbearer.jwt.validator.class''].filter(n, n in self && !(self[n] in [''org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator'',''org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator'']))])'
                  reason: FieldValueInvalid
                  rule: '[''sasl.oauthbearer.jwt.validator.class''].all(n, !(n in self) || (self[n] in [''org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator'',''org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator'']))'
                - message: must be one of org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler, org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler, org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler, org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler
                  messageExpression: '''%s: must be one of org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler, org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler, org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler, org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler''.format([[''sasl.server.callback.handler.class''].filter(n, n in self && !(self[n] in [''org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler'',''org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler'',''org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler'',''org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler'']))])'
                  reason: FieldValueInvalid
                  rule: '[''sasl.server.callback.handler.class''].all(n, !(n in self) || (self[n] in [''org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler'',''org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler'',''org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler'',''org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler'']))'
                - message: must be "true" or "false", in quotes
                  messageExpression: '''%s: must be "true" or "false", in quotes''.format([[''controlled.shutdown.enable'',''auto.create.topics.enable'',''delete.topic.enable'',''unstable.api.versions.enable'',''unstable.feature.versions.enable'',''log.preallocate'',''log.cleaner.enable'',''millrace.ignore.dynamic.connection.limits'',''millrace.peer.allow.unauthenticated'',''millrace.controller.admin.enabled'',''millrace.balancer.enabled'',''unclean.leader.election.enable'',''auto.leader.rebalance.enable'',''transaction.partition.verification.enable'',''transaction.two.phase.commit.enable'',''errors.deadletterqueue.auto.create.topics.enable'',''controller.quorum.auto.join.enable'',''follower.fetch.last.tiered.offset.enable'',''allow.everyone.if.no.acl.found'',''millrace.audit.topic.access'',''millrace.ssl.recheck.connections'',''ssl.allow.dn.changes'',''ssl.allow.san.changes'',''sasl.oauthbearer.assertion.claim.jti.include'',''sasl.oauthbearer.allow.unverified.audience'',''sasl.oauthbearer.allow.unverified.issuer'',''zookeeper.set.acl'',''zookeeper.ssl.client.enable'',''zookeeper.metadata.migration.enable'',''broker.id.generation.enable'',''log.message.downconversion.enable'',''auto.include.jmx.reporter'',''group.coordinator.new.enable''].filter(n, n in self && !(self[n] in [''true'',''false'',''True'',''False'',''TRUE'',''FALSE'']))])'
                  reason: FieldValueInvalid
                  rule: '[''controlled.shutdown.enable'',''auto.create.topics.enable'',''delete.topic.enable'',''unstable.api.versions.enable'',''unstable.feature.versions.enable'',''log.preallocate'',''log.cleaner.enable'',''millrace.ignore.dynamic.connection.limits'',''millrace.peer.allow.unauthenticated'',''millrace.controller.admin.enabled'',''millrace.balancer.enabled'',''unclean.leader.election.enable'',''auto.leader.rebalance.enable'',''transaction.partition.verification.enable'',''transaction.two.phase.commit.enable'',''errors.deadletterqueue.auto.create.topics.enable'',''controller.quorum.auto.join.enable'',''follower.fetch.last.tiered.offset.enable'',''allow.everyone.if.no.acl.found'',''millrace.audit.topic.access'',''millrace.ssl.recheck.connections'',''ssl.allow.dn.changes'',''ssl.allow.san.changes'',''sasl.oauthbearer.assertion.claim.jti.include'',''sasl.oauthbearer.allow.unverified.audience'',''sasl.oauthbearer.allow.unverified.issuer'',''zookeeper.set.acl'',''zookeeper.ssl.client.enable'',''zookeeper.metadata.migration.enable'',''broker.id.generation.enable'',''log.message.downconversion.enable'',''auto.include.jmx.reporter'',''group.coordinator.new.enable''].all(n, !(n in self) || (self[n] in [''true'',''false'',''True'',''False'',''TRUE'',''FALSE'']))'
                - message: must be one of uncompressed, zstd, lz4, snappy, gzip, producer
                  messageExpression: '''%s: must be one of uncompressed, zstd, lz4, snappy, gzip, producer''.format([[''compression.type''].filter(n, n in self && !(self[n] in [''uncompressed'',''zstd'',''lz4'',''snappy'',''gzip'',''producer'']))])'
                  reason: FieldValueInvalid
                  rule: '[''compression.type''].all(n, !(n in self) || (self[n] in [''uncompressed'',''zstd'',''lz4'',''snappy'',''gzip'',''producer'']))'
                - message: must be an integer of at least 1, or -1
                  messageExpression: '''%s: must be an integer of at least 1, or -1''.format([[''millrace.max.replicas.per.broker''].filter(n, n in self && !(self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 2147483647)))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.max.replicas.per.broker''].all(n, !(n in self) || (self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 2147483647)))'
                - message: must be an integer from 1 to 9, or -1
                  messageExpression: '''%s: must be an integer from 1 to 9, or -1''.format([[''compression.gzip.level''].filter(n, n in self && !(self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 9)))])'
                  reason: FieldValueInvalid
                  rule: '[''compression.gzip.level''].all(n, !(n in self) || (self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1 && int(self[n]) <= 9)))'
                - message: must be an integer from 1048576 to 1073741824, or -1
                  messageExpression: '''%s: must be an integer from 1048576 to 1073741824, or -1''.format([[''millrace.metadata.max.bytes''].filter(n, n in self && !(self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1048576 && int(self[n]) <= 1073741824)))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.metadata.max.bytes''].all(n, !(n in self) || (self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 1048576 && int(self[n]) <= 1073741824)))'
                - message: must be an integer from 134217728 to 1099511627776, or -1
                  messageExpression: '''%s: must be an integer from 134217728 to 1099511627776, or -1''.format([[''millrace.log.budget.bytes''].filter(n, n in self && !(self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 134217728 && int(self[n]) <= 1099511627776)))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.log.budget.bytes''].all(n, !(n in self) || (self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 134217728 && int(self[n]) <= 1099511627776)))'
                - message: must be an integer from 134217728 to 2199023255552, or -1
                  messageExpression: '''%s: must be an integer from 134217728 to 2199023255552, or -1''.format([[''millrace.log.limit.bytes''].filter(n, n in self && !(self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 134217728 && int(self[n]) <= 2199023255552)))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.log.limit.bytes''].all(n, !(n in self) || (self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 134217728 && int(self[n]) <= 2199023255552)))'
                - message: must be an integer from 134217728 to 8589934592, or -1
                  messageExpression: '''%s: must be an integer from 134217728 to 8589934592, or -1''.format([[''millrace.log.replay.bytes''].filter(n, n in self && !(self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 134217728 && int(self[n]) <= 8589934592)))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.log.replay.bytes''].all(n, !(n in self) || (self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 134217728 && int(self[n]) <= 8589934592)))'
                - message: must be an integer from 67108864 to 1099511627776, or -1
                  messageExpression: '''%s: must be an integer from 67108864 to 1099511627776, or -1''.format([[''millrace.memory.bytes''].filter(n, n in self && !(self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 67108864 && int(self[n]) <= 1099511627776)))])'
                  reason: FieldValueInvalid
                  rule: '[''millrace.memory.bytes''].all(n, !(n in self) || (self[n] in [-1] || self[n] in [''-1''] || ((self[n] != string(self[n]) || self[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self[n]) >= 67108864 && int(self[n]) <= 1099511627776)))'
              gateway:
                description: |-
                  If set, even to `{}`, the operator runs the REST API, the web console and the schema
                  registry behind the Service `<cluster>-gateway`.
                properties:
                  alternativeNames:
                    description: More host names or IP addresses for the certificate.
                    items:
                      maxLength: 253
                      pattern: ^([*][.])?[-A-Za-z0-9.:]+$
                      type: string
                    maxItems: 50
                    type: array
                  config:
                    additionalProperties:
                      maxLength: 1000
                      x-kubernetes-int-or-string: true
                    description: |-
                      More gateway settings, such as `schema.compatibility.level`. Settings that the operator
                      manages are rejected. Boolean values must be quoted.
                    maxProperties: 200
                    type: object
                    x-kubernetes-validations:
                    - message: choose the brokers' listener with spec.gateway.listener instead
                      messageExpression: '''%s: choose the brokers\'' listener with spec.gateway.listener instead''.format([[''bootstrap.servers'',''client.security.protocol'',''client.sasl.mechanism'',''kafkastore.bootstrap.servers'',''kafkastore.security.protocol''].filter(n, n in self)])'
                      reason: FieldValueForbidden
                      rule: '![''bootstrap.servers'',''client.security.protocol'',''client.sasl.mechanism'',''kafkastore.bootstrap.servers'',''kafkastore.security.protocol''].exists(n, n in self)'
                    - message: the operator configures the gateway's addresses and secrets; remove this setting
                      messageExpression: '''%s: the operator configures the gateway\''s addresses and secrets; remove this setting''.format([[''listeners'',''metrics.listener'',''peers'',''session.secret'',''broker.metrics.urls'',''connect.file'',''ssl.keystore.location''].filter(n, n in self)])'
                      reason: FieldValueForbidden
                      rule: '![''listeners'',''metrics.listener'',''peers'',''session.secret'',''broker.metrics.urls'',''connect.file'',''ssl.keystore.location''].exists(n, n in self)'
                    - message: use spec.gateway.schemaRegistry instead
                      messageExpression: '''%s: use spec.gateway.schemaRegistry instead''.format([[''schema.registry.listeners''].filter(n, n in self)])'
                      reason: FieldValueForbidden
                      rule: '![''schema.registry.listeners''].exists(n, n in self)'
                    - message: use spec.gateway.readOnly instead
                      messageExpression: '''%s: use spec.gateway.readOnly instead''.format([[''read.only''].filter(n, n in self)])'
                      reason: FieldValueForbidden
                      rule: '![''read.only''].exists(n, n in self)'
                    - message: use spec.gateway.oidc instead
                      messageExpression: '''%s: use spec.gateway.oidc instead''.format([[''oidc.issuer.url'',''oidc.client.id'',''oidc.client.secret''].filter(n, n in self)])'
                      reason: FieldValueForbidden
                      rule: '![''oidc.issuer.url'',''oidc.client.id'',''oidc.client.secret''].exists(n, n in self)'
                  httpRoute:
                    description: |-
                      If set, the operator publishes the console and the REST API with an HTTPRoute of the
                      Kubernetes Gateway API. If the pods serve HTTPS, it also creates a BackendTLSPolicy.
                    properties:
                      hostnames:
                        description: The host names under which browsers reach the console.
                        items:
                          maxLength: 253
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                      parentRefs:
                        description: The Gateways that the route attaches to.
                        items:
                          description: A Gateway that a route attaches to.
                          properties:
                            group:
                              description: API group of the kind. Can be omitted.
                              enum:
                              - gateway.networking.k8s.io
                              type: string
                            kind:
                              description: '`Gateway`, the default, or `ListenerSet`.'
                              enum:
                              - Gateway
                              - ListenerSet
                              type: string
                            name:
                              description: Name of the Gateway.
                              maxLength: 253
                              minLength: 1
                              type: string
                            namespace:
                              description: Namespace of the Gateway. Defaults to the cluster's.
                              type: string
                            port:
                              description: Selects the Gateway's listeners by their port.
                              format: int32
                              maximum: 65535.0
                              minimum: 1.0
                              type: integer
                            sectionName:
                              description: Name of one of the Gateway's listeners. Defaults to all that allow the route.
                              type: string
                          required:
                          - name
                          type: object
                        maxItems: 32
                        minItems: 1
                        type: array
                    required:
                    - hostnames
                    - parentRefs
                    type: object
                  image:
                    description: Gateway image. Defaults to the one that matches the operator.
                    type: string
                  listener:
                    description: |-
                      Name of the listener that the gateway uses with each caller's credentials. It cannot have
                      `tls` authentication. The default prefers `scram-sha-512`, then `plain`, `scram-sha-256`,
                      `oauth` and no authentication, and among those an internal listener.
                    maxLength: 15
                    minLength: 1
                    type: string
                  networkPolicyPeers:
                    description: |-
                      The sources that may connect, as in the `from` field of a NetworkPolicy. Defaults to the
                      listener's `networkPolicyPeers`.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              type: string
                            except:
                              items:
                                type: string
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                      type: object
                    maxItems: 50
                    type: array
                  oidc:
                    description: |-
                      Single sign-on for the console. It needs a listener with `oauth` authentication, whose
                      issuer and trusted certificates it uses.
                    properties:
                      clientId:
                        description: The client's ID.
                        maxLength: 255
                        minLength: 1
                        type: string
                      clientSecret:
                        description: The client's secret. Omit it for a public client. The pods restart when it changes.
                        properties:
                          secretKeyRef:
                            description: A key of a Secret in this namespace.
                            properties:
                              key:
                                description: Key in the Secret.
                                type: string
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                                type: string
                            required:
                            - key
                            - name
                            type: object
                        required:
                        - secretKeyRef
                        type: object
                      redirectUrl:
                        description: |-
                          The URL to which the provider sends the browser back. Defaults to `/api/oidc/callback` on
                          the host of the request.
                        maxLength: 500
                        pattern: ^https?://
                        type: string
                      scope:
                        description: The scopes to request, separated by spaces. Defaults to `openid`.
                        maxLength: 500
                        minLength: 1
                        type: string
                    required:
                    - clientId
                    type: object
                  readOnly:
                    default: false
                    description: If true, the gateway rejects every change, including produced records and new schemas.
                    type: boolean
                  replicas:
                    default: 1
                    description: The number of pods. Defaults to 1.
                    format: int32
                    maximum: 100.0
                    minimum: 1.0
                    type: integer
                  resources:
                    description: Resources of each pod. Defaults to 50m of CPU, 64Mi, and a limit of 512Mi.
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        type: object
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        type: object
                    type: object
                  schemaRegistry:
                    default: true
                    description: Whether to serve the schema registry on port 8081. Defaults to true.
                    type: boolean
                  template:
                    default: {}
                    description: Customization of the pods.
                    properties:
                      objectMetadata:
                        description: |-
                          Labels and annotations for the objects that the operator creates. Later entries take
                          precedence. A change that applies to pods restarts them.
                        items:
                          description: Labels and annotations for the objects of some or all kinds.
                          properties:
                            annotations:
                              additionalProperties:
                                type: string
                              description: Annotations to add.
                              maxProperties: 64
                              type: object
                              x-kubernetes-validations:
                              - message: 'a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them'
                                messageExpression: '''%s: a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them''.format([self.filter(k, !(k.matches(''^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'') && !k.matches(''^[-a-z0-9.]{254}'')))])'
                                reason: FieldValueInvalid
                                rule: self.all(k, (k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !k.matches('^[-a-z0-9.]{254}')))
                              - message: the prefix millrace.dev/ is reserved for the operator; use your own domain
                                reason: FieldValueForbidden
                                rule: '!self.exists(k, k.startsWith(''millrace.dev/''))'
                            kinds:
                              description: The kinds of objects, such as `PersistentVolumeClaim`. Defaults to all, including pods.
                              items:
                                enum:
                                - BackendTLSPolicy
                                - Certificate
                                - ConfigMap
                                - Deployment
                                - HTTPRoute
                                - Job
                                - KafkaUser
                                - NetworkPolicy
                                - PersistentVolumeClaim
                                - Pod
                                - PodDisruptionBudget
                                - PodMonitor
                                - Role
                                - RoleBinding
                                - Secret
                                - Service
                                - ServiceAccount
                                - StatefulSet
                                - TLSRoute
                                type: string
                              minItems: 1
                              type: array
                            labels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels to add.
                              maxProperties: 64
                              type: object
                              x-kubernetes-validations:
                              - message: 'a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them'
                                messageExpression: '''%s: a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them''.format([self.filter(k, !(k.matches(''^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'') && !k.matches(''^[-a-z0-9.]{254}'')))])'
                                reason: FieldValueInvalid
                                rule: self.all(k, (k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !k.matches('^[-a-z0-9.]{254}')))
                              - message: the prefix millrace.dev/ is reserved for the operator; use your own domain
                                reason: FieldValueForbidden
                                rule: '!self.exists(k, k.startsWith(''millrace.dev/''))'
                              - message: the operator sets app.kubernetes.io/name, instance, component and managed-by; use another label, such as app.kubernetes.io/part-of
                                reason: FieldValueForbidden
                                rule: '!self.exists(k, k in [''app.kubernetes.io/name'',''app.kubernetes.io/instance'',''app.kubernetes.io/component'',''app.kubernetes.io/managed-by''])'
                          type: object
                        maxItems: 20
                        type: array
                      podOverrides:
                        description: |-
                          Patch for every pod template (`metadata` and `spec`, as in a Deployment). Containers and
                          volumes are merged by name, and the container is named `main`. Host access and privileges
                          are rejected unless the operator is installed with `allowPrivilegedPods`.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      serviceAccountAnnotations:
                        additionalProperties:
                          type: string
                        description: Annotations for the pods' ServiceAccount, for example to assign a cloud role.
                        type: object
                    type: object
                  tls:
                    description: |-
                      Whether to serve HTTPS, with a certificate from the cluster CA. Defaults to true if the
                      listener has TLS or authentication.
                    type: boolean
                type: object
              grants:
                description: |-
                  Access for the KafkaTopics and KafkaUsers of other namespaces, limited to name prefixes.
                  Grants add to each other.
                items:
                  description: Access to the cluster for the KafkaTopics and KafkaUsers of another namespace.
                  properties:
                    adoptExisting:
                      default: false
                      description: |-
                        Whether the namespace may take over existing topics and users with these prefixes, and so
                        reconfigure or delete them. Defaults to false.
                      type: boolean
                    namespace:
                      description: Name of the namespace, or `*` for all namespaces.
                      maxLength: 63
                      type: string
                      x-kubernetes-validations:
                      - message: must be the name of a namespace, or "*" for all
                        reason: FieldValueInvalid
                        rule: self.matches('^([*]|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$')
                    prefixes:
                      description: |-
                        Prefixes of the names that the namespace may use, such as `shop.`. They apply to topics, to
                        users, and to the topics, groups and transactional IDs in ACLs. They are matched literally.
                        The empty string matches every name.
                      items:
                        maxLength: 249
                        type: string
                        x-kubernetes-validations:
                        - message: must be the literal start of a name, without wildcards, such as shop.
                          reason: FieldValueInvalid
                          rule: self.matches('^[a-zA-Z0-9._-]*$')
                      maxItems: 20
                      minItems: 1
                      type: array
                  required:
                  - namespace
                  - prefixes
                  type: object
                maxItems: 100
                type: array
              image:
                description: Broker image. Defaults to the image of the operator's release.
                maxLength: 500
                type: string
                x-kubernetes-validations:
                - message: must be an image name, such as registry.example/millrace/broker:0.1.0; omit it to use the operator's default
                  reason: FieldValueInvalid
                  rule: self.matches('^[^ ]+$')
              interBroker:
                default:
                  tls: true
                description: Options for the traffic between brokers.
                properties:
                  tls:
                    default: true
                    description: |-
                      Whether brokers use mutual TLS with each other. Defaults to true. A change causes two
                      rolling restarts.
                    type: boolean
                type: object
              kerberos:
                description: The keytab for listeners with `kerberos` authentication.
                properties:
                  secretName:
                    description: |-
                      Name of a Secret with the keys `krb5.conf` and `keytab`. The keytab needs the principal
                      `kafka/<host>` for each host name that clients connect to.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - secretName
                type: object
              listeners:
                default:
                - configuration: {}
                  name: plain
                  port: 9092
                  tls: false
                  type: internal
                description: Listeners that clients connect to. Defaults to one listener named `plain` on port 9092.
                items:
                  description: A listener that clients connect to.
                  properties:
                    authentication:
                      description: How clients authenticate. If unset, every client is `User:ANONYMOUS`.
                      properties:
                        audiences:
                          description: 'For `oauth`: a token''s `aud` claim must contain one of these values.'
                          items:
                            maxLength: 253
                            pattern: ^[^,]+$
                            type: string
                          maxItems: 10
                          minItems: 1
                          type: array
                        groupsClaim:
                          description: |-
                            For `oauth`: the claim that lists the user's groups, to which the ACLs of `Group:` principals
                            apply. Dots select a nested claim, as in `realm_access.roles`.
                          maxLength: 253
                          minLength: 1
                          type: string
                        jwksEndpointUri:
                          description: 'For `oauth`: the URL of the provider''s signing keys.'
                          maxLength: 500
                          type: string
                        maxSecondsWithoutReauthentication:
                          description: |-
                            For all types but `tls`: the longest time before a client must authenticate again.
                            By default, a session lasts until its token expires or its connection is closed.
                          format: int32
                          maximum: 2147483647
                          minimum: 1.0
                          type: integer
                        tlsTrustedCertificates:
                          description: 'For `oauth`: the CAs of the provider''s HTTPS endpoint. Defaults to the public CAs.'
                          items:
                            description: PEM certificates in a Secret in the cluster's namespace.
                            properties:
                              certificate:
                                description: Key of the certificates in the Secret. Defaults to `ca.crt`.
                                type: string
                              secretName:
                                description: Name of the Secret.
                                maxLength: 253
                                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                                type: string
                            required:
                            - secretName
                            type: object
                          maxItems: 5
                          type: array
                        type:
                          description: |-
                            `tls` for client certificates, `oauth` for signed tokens, `kerberos` for tickets, or
                            `scram-sha-512`, `scram-sha-256` or `plain` for passwords. `tls`, `kerberos` and `plain`
                            need an encrypted listener.
                          enum:
                          - tls
                          - scram-sha-512
                          - scram-sha-256
                          - plain
                          - oauth
                          - kerberos
                          type: string
                        userNameClaim:
                          description: 'For `oauth`: the claim that holds the user name. Defaults to `sub`.'
                          maxLength: 253
                          minLength: 1
                          type: string
                        validIssuerUri:
                          description: 'For `oauth`: the value that a token''s `iss` claim must have.'
                          maxLength: 500
                          minLength: 1
                          type: string
                      required:
                      - type
                      type: object
                      x-kubernetes-validations:
                      - message: oauth needs jwksEndpointUri, validIssuerUri and audiences, so that only tokens for this cluster are accepted
                        reason: FieldValueInvalid
                        rule: self.type != 'oauth' || (has(self.jwksEndpointUri) && has(self.validIssuerUri) && has(self.audiences))
                      - fieldPath: .jwksEndpointUri
                        message: must be a URL, such as https://login.example.com/keys
                        reason: FieldValueInvalid
                        rule: '!has(self.jwksEndpointUri) || self.jwksEndpointUri.matches(''^https?://[^ ]+$'')'
                      - message: 'jwksEndpointUri, validIssuerUri, audiences, userNameClaim, groupsClaim and tlsTrustedCertificates need type: oauth'
                        reason: FieldValueForbidden
                        rule: self.type == 'oauth' || !(has(self.jwksEndpointUri) || has(self.validIssuerUri) || has(self.audiences) || has(self.userNameClaim) || has(self.groupsClaim) || has(self.tlsTrustedCertificates))
                      - fieldPath: .maxSecondsWithoutReauthentication
                        message: 'needs type: scram-sha-512, scram-sha-256, plain, oauth or kerberos'
                        reason: FieldValueForbidden
                        rule: self.type != 'tls' || !has(self.maxSecondsWithoutReauthentication)
                    configuration:
                      default: {}
                      description: Addresses, Services, certificate and limits of the listener.
                      properties:
                        advertisedHostTemplate:
                          description: |-
                            The host that each broker advertises, in which `{nodeId}` stands for the broker's ID, such
                            as `kafka-{nodeId}.example.com`.
                          maxLength: 200
                          type: string
                          x-kubernetes-validations:
                          - message: must be a host name that contains {nodeId}, such as kafka-{nodeId}.example.com
                            reason: FieldValueInvalid
                            rule: self.matches('^[-A-Za-z0-9.]*([{]nodeId[}][-A-Za-z0-9.]*)+$')
                        advertisedPort:
                          description: |-
                            The port that each broker advertises, such as 443 behind a proxy that routes by host name.
                            For `tlsRoute`, it is the port of the Gateway, and defaults to 443.
                          format: int32
                          maximum: 65535.0
                          minimum: 1.0
                          type: integer
                        bootstrap:
                          description: The address that clients connect to first.
                          properties:
                            advertisedHost:
                              description: |-
                                The bootstrap host for the status, the certificate and the Secrets of KafkaUsers. Set it if
                                a DNS record or a proxy is in front of the bootstrap Service.
                              maxLength: 253
                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?|[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:]*)$
                              type: string
                            advertisedPort:
                              description: The bootstrap port for the status and the Secrets of KafkaUsers.
                              format: int32
                              maximum: 65535.0
                              minimum: 1.0
                              type: integer
                            alternativeNames:
                              description: More host names or IP addresses for the listener's certificate.
                              items:
                                maxLength: 253
                                pattern: ^([*][.])?[-A-Za-z0-9.:]+$
                                type: string
                              maxItems: 50
                              type: array
                            annotations:
                              additionalProperties:
                                type: string
                              description: Annotations to add.
                              type: object
                            labels:
                              additionalProperties:
                                type: string
                              description: Labels to add, for example for your own selectors.
                              type: object
                            loadBalancerIP:
                              description: 'For `loadBalancer`: the address to request.'
                              type: string
                            nodePort:
                              description: 'For `nodePort` and `loadBalancer`: the Service''s node port. By default, Kubernetes chooses.'
                              format: int32
                              maximum: 65535.0
                              minimum: 1.0
                              type: integer
                          type: object
                        brokerCertChainAndKey:
                          description: |-
                            Your own certificate for this listener, in place of one from the cluster CA. Brokers load a
                            renewed certificate without a restart.
                          properties:
                            certificate:
                              description: Key of the certificate chain in the Secret. Defaults to `tls.crt`.
                              type: string
                            key:
                              description: Key of the private key in the Secret. Defaults to `tls.key`.
                              type: string
                            secretName:
                              description: Name of the Secret. If it has a `ca.crt`, that is passed on to the Secrets of KafkaUsers.
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                              type: string
                          required:
                          - secretName
                          type: object
                        brokers:
                          description: Overrides for single brokers.
                          items:
                            description: The address of one broker on a listener.
                            properties:
                              advertisedHost:
                                description: The host that the broker tells clients to connect to. It is added to the certificate.
                                maxLength: 253
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?|[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:]*)$
                                type: string
                              advertisedPort:
                                description: The port that the broker tells clients to connect to.
                                format: int32
                                maximum: 65535.0
                                minimum: 1.0
                                type: integer
                              annotations:
                                additionalProperties:
                                  type: string
                                description: Annotations to add.
                                type: object
                              broker:
                                description: ID of the broker.
                                format: int32
                                maximum: 2147483647
                                minimum: 0.0
                                type: integer
                              labels:
                                additionalProperties:
                                  type: string
                                description: Labels to add, for example for your own selectors.
                                type: object
                              loadBalancerIP:
                                description: 'For `loadBalancer`: the address to request.'
                                type: string
                              nodePort:
                                description: 'For `nodePort` and `loadBalancer`: the Service''s node port. By default, Kubernetes chooses.'
                                format: int32
                                maximum: 65535.0
                                minimum: 1.0
                                type: integer
                            required:
                            - broker
                            type: object
                          maxItems: 1000
                          type: array
                          x-kubernetes-list-map-keys:
                          - broker
                          x-kubernetes-list-type: map
                        class:
                          description: 'For `loadBalancer`: the Services'' `loadBalancerClass`.'
                          type: string
                        externalTrafficPolicy:
                          description: |-
                            For `nodePort` and `loadBalancer`: the Services' `externalTrafficPolicy`. `Local` preserves
                            the clients' addresses.
                          enum:
                          - Cluster
                          - Local
                          type: string
                        issuerRef:
                          description: |-
                            A cert-manager issuer that signs this listener's certificate, in place of the cluster CA.
                            The operator maintains a Certificate with the listener's addresses.
                          properties:
                            group:
                              description: API group of an external issuer. Defaults to `cert-manager.io`.
                              maxLength: 253
                              minLength: 1
                              type: string
                            kind:
                              description: |-
                                Kind of the issuer, such as `ClusterIssuer`. Defaults to `Issuer`, which must be in the
                                cluster's namespace.
                              maxLength: 63
                              minLength: 1
                              type: string
                            name:
                              description: Name of the issuer.
                              maxLength: 253
                              minLength: 1
                              type: string
                          required:
                          - name
                          type: object
                        loadBalancerSourceRanges:
                          description: 'For `loadBalancer`: the CIDR ranges from which clients may connect.'
                          items:
                            type: string
                          type: array
                        maxConnectionCreationRate:
                          description: The maximum number of new connections per second to each broker on this listener.
                          format: int32
                          maximum: 2147483647
                          minimum: 1.0
                          type: integer
                        maxConnections:
                          description: The maximum number of connections to each broker on this listener.
                          format: int32
                          maximum: 2147483647
                          minimum: 1.0
                          type: integer
                        parentRefs:
                          description: 'For `tlsRoute`: the Gateways that the routes attach to. They must pass TLS through.'
                          items:
                            description: A Gateway that a route attaches to.
                            properties:
                              group:
                                description: API group of the kind. Can be omitted.
                                enum:
                                - gateway.networking.k8s.io
                                type: string
                              kind:
                                description: '`Gateway`, the default, or `ListenerSet`.'
                                enum:
                                - Gateway
                                - ListenerSet
                                type: string
                              name:
                                description: Name of the Gateway.
                                maxLength: 253
                                minLength: 1
                                type: string
                              namespace:
                                description: Namespace of the Gateway. Defaults to the cluster's.
                                type: string
                              port:
                                description: Selects the Gateway's listeners by their port.
                                format: int32
                                maximum: 65535.0
                                minimum: 1.0
                                type: integer
                              sectionName:
                                description: Name of one of the Gateway's listeners. Defaults to all that allow the route.
                                type: string
                            required:
                            - name
                            type: object
                          maxItems: 32
                          minItems: 1
                          type: array
                        perBrokerAnnotationsTemplate:
                          additionalProperties:
                            type: string
                          description: |-
                            Annotations for each broker's Service and route, with the same placeholders as
                            `perBrokerLabelsTemplate`.
                          type: object
                        perBrokerLabelsTemplate:
                          additionalProperties:
                            type: string
                          description: |-
                            Labels for each broker's Service and route. In a value, `{nodeId}` stands for the broker's
                            ID, and `{nodePodName}` for the name of its pod.
                          type: object
                        preferredNodePortAddressType:
                          description: |-
                            For `nodePort`: the type of node address to advertise. By default, it is the first that
                            exists of `ExternalDNS`, `ExternalIP`, `InternalDNS`, `InternalIP` and `Hostname`.
                          enum:
                          - ExternalDNS
                          - ExternalIP
                          - InternalDNS
                          - InternalIP
                          - Hostname
                          type: string
                        serviceMetadata:
                          description: Labels and annotations for all Services and routes of the listener.
                          properties:
                            annotations:
                              additionalProperties:
                                type: string
                              description: Annotations to add.
                              type: object
                            labels:
                              additionalProperties:
                                type: string
                              description: Labels to add, for example for your own selectors.
                              type: object
                          type: object
                      type: object
                    name:
                      description: Name of the listener. Also used as the port name in Services.
                      maxLength: 15
                      type: string
                      x-kubernetes-validations:
                      - message: must consist of lowercase letters and digits and start with a letter, such as `plain`
                        reason: FieldValueInvalid
                        rule: self.matches('^[a-z][a-z0-9]*$')
                    networkPolicyPeers:
                      description: The sources that may connect, as in the `from` field of a NetworkPolicy. Defaults to all.
                      items:
                        properties:
                          ipBlock:
                            properties:
                              cidr:
                                type: string
                              except:
                                items:
                                  type: string
                                type: array
                            required:
                            - cidr
                            type: object
                          namespaceSelector:
                            properties:
                              matchExpressions:
                                items:
                                  properties:
                                    key:
                                      type: string
                                    operator:
                                      type: string
                                    values:
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                type: object
                            type: object
                          podSelector:
                            properties:
                              matchExpressions:
                                items:
                                  properties:
                                    key:
                                      type: string
                                    operator:
                                      type: string
                                    values:
                                      items:
                                        type: string
                                      type: array
                                  required:
                                  - key
                                  - operator
                                  type: object
                                type: array
                              matchLabels:
                                additionalProperties:
                                  type: string
                                type: object
                            type: object
                        type: object
                      maxItems: 50
                      type: array
                    port:
                      description: Port number of the listener.
                      format: int32
                      maximum: 65535.0
                      minimum: 1024.0
                      type: integer
                    tls:
                      default: false
                      description: Whether connections are encrypted with TLS. Defaults to false.
                      type: boolean
                    type:
                      default: internal
                      description: How the listener is exposed.
                      enum:
                      - internal
                      - nodePort
                      - loadBalancer
                      - clusterIP
                      - tlsRoute
                      - nodeport
                      - loadbalancer
                      - cluster-ip
                      - tlsroute
                      type: string
                  required:
                  - name
                  - port
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .authentication
                    message: 'client certificates need an encrypted listener; set tls: true'
                    reason: FieldValueInvalid
                    rule: '!has(self.authentication) || self.authentication.type != ''tls'' || (has(self.tls) && self.tls)'
                  - fieldPath: .authentication
                    message: 'plain sends the password itself, and needs an encrypted listener; set tls: true'
                    reason: FieldValueInvalid
                    rule: '!has(self.authentication) || self.authentication.type != ''plain'' || (has(self.tls) && self.tls)'
                  - fieldPath: .authentication
                    message: 'kerberos needs an encrypted listener, or a login could be replayed to another broker; set tls: true'
                    reason: FieldValueInvalid
                    rule: '!has(self.authentication) || self.authentication.type != ''kerberos'' || (has(self.tls) && self.tls)'
                  - fieldPath: .configuration
                    message: 'brokerCertChainAndKey needs an encrypted listener; set tls: true'
                    reason: FieldValueForbidden
                    rule: '!has(self.configuration) || (has(self.tls) && self.tls) || !(has(self.configuration.brokerCertChainAndKey))'
                  - fieldPath: .configuration
                    message: 'issuerRef needs tls: true, and cannot be combined with brokerCertChainAndKey'
                    reason: FieldValueForbidden
                    rule: '!has(self.configuration) || ((has(self.tls) && self.tls) && !has(self.configuration.brokerCertChainAndKey)) || !(has(self.configuration.issuerRef))'
                  - fieldPath: .configuration
                    message: 'preferredNodePortAddressType needs type: nodePort'
                    reason: FieldValueForbidden
                    rule: '!has(self.configuration) || (has(self.type) && self.type in [''nodePort'', ''nodeport'']) || !(has(self.configuration.preferredNodePortAddressType))'
                  - fieldPath: .configuration
                    message: 'class, loadBalancerSourceRanges and loadBalancerIP need type: loadBalancer'
                    reason: FieldValueForbidden
                    rule: '!has(self.configuration) || (has(self.type) && self.type in [''loadBalancer'', ''loadbalancer'']) || !(has(self.configuration.class) || has(self.configuration.loadBalancerSourceRanges) || (has(self.configuration.bootstrap) && has(self.configuration.bootstrap.loadBalancerIP)) || (has(self.configuration.brokers) && self.configuration.brokers.exists(b, has(b.loadBalancerIP))))'
                  - fieldPath: .configuration
                    message: 'externalTrafficPolicy and nodePort need type: nodePort or loadBalancer'
                    reason: FieldValueForbidden
                    rule: '!has(self.configuration) || (has(self.type) && self.type in [''nodePort'', ''nodeport'']) || (has(self.type) && self.type in [''loadBalancer'', ''loadbalancer'']) || !(has(self.configuration.externalTrafficPolicy) || (has(self.configuration.bootstrap) && has(self.configuration.bootstrap.nodePort)) || (has(self.configuration.brokers) && self.configuration.brokers.exists(b, has(b.nodePort))))'
                  - fieldPath: .tls
                    message: 'a Gateway routes by the server name in the TLS handshake; set tls: true'
                    reason: FieldValueInvalid
                    rule: '!(has(self.type) && self.type in [''tlsRoute'', ''tlsroute'']) || (has(self.tls) && self.tls)'
                  - fieldPath: .configuration
                    message: type tlsRoute needs parentRefs, advertisedHostTemplate and bootstrap.advertisedHost
                    reason: FieldValueInvalid
                    rule: '!(has(self.type) && self.type in [''tlsRoute'', ''tlsroute'']) || (has(self.configuration) && has(self.configuration.parentRefs) && has(self.configuration.advertisedHostTemplate) && has(self.configuration.bootstrap) && has(self.configuration.bootstrap.advertisedHost))'
                  - fieldPath: .configuration
                    message: 'parentRefs needs type: tlsRoute'
                    reason: FieldValueForbidden
                    rule: '!has(self.configuration) || (has(self.type) && self.type in [''tlsRoute'', ''tlsroute'']) || !(has(self.configuration.parentRefs))'
                  - fieldPath: .configuration
                    message: 'an internal listener has no Services of its own to label or annotate; use type: clusterIP, nodePort or loadBalancer'
                    reason: FieldValueForbidden
                    rule: '!has(self.configuration) || (has(self.type) && self.type != ''internal'') || !(has(self.configuration.serviceMetadata) || has(self.configuration.perBrokerLabelsTemplate) || has(self.configuration.perBrokerAnnotationsTemplate) || (has(self.configuration.bootstrap) && has(self.configuration.bootstrap.annotations)) || (has(self.configuration.brokers) && self.configuration.brokers.exists(b, has(b.annotations))) || (has(self.configuration.bootstrap) && has(self.configuration.bootstrap.labels)) || (has(self.configuration.brokers) && self.configuration.brokers.exists(b, has(b.labels))))'
                maxItems: 8
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: each listener must have a unique port
                  reason: FieldValueInvalid
                  rule: self.all(l, self.exists_one(o, o.port == l.port))
                - message: ports 9093 and 9644 to 9646 are reserved; use another port, such as 9092 or 9094
                  reason: FieldValueInvalid
                  rule: '!self.exists(l, l.port in [9093, 9644, 9645, 9646])'
                - message: the names admin, controller, operator and peers are reserved; use another name, such as `plain`
                  reason: FieldValueInvalid
                  rule: '!self.exists(l, l.name in [''admin'', ''controller'', ''operator'', ''peers''])'
              monitoring:
                default:
                  podMonitor: true
                description: Monitoring options.
                properties:
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels to add to the PodMonitor, so that a Prometheus selects it.
                    type: object
                  podMonitor:
                    default: true
                    description: Whether to create a PodMonitor, if that kind exists. Defaults to true.
                    type: boolean
                type: object
              networkPolicy:
                default:
                  enabled: true
                description: NetworkPolicy options.
                properties:
                  enabled:
                    default: true
                    description: |-
                      Whether to create a NetworkPolicy, which applies each listener's `networkPolicyPeers` and
                      restricts the internal ports to the brokers and the operator. Defaults to true.
                    type: boolean
                  metricsPeers:
                    description: |-
                      The sources that may reach the metrics port of the brokers and the gateway, as in the `from`
                      field of a NetworkPolicy. The operator and the cluster's own pods always may. Defaults to
                      all, and an empty list admits no others.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              type: string
                            except:
                              items:
                                type: string
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                      type: object
                    maxItems: 50
                    type: array
                type: object
              objectMetadata:
                description: |-
                  Labels and annotations for the objects of the cluster and its gateway, including volume
                  claims. Later entries take precedence. A change that applies to pods restarts them.
                items:
                  description: Labels and annotations for the objects of some or all kinds.
                  properties:
                    annotations:
                      additionalProperties:
                        type: string
                      description: Annotations to add.
                      maxProperties: 64
                      type: object
                      x-kubernetes-validations:
                      - message: 'a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them'
                        messageExpression: '''%s: a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them''.format([self.filter(k, !(k.matches(''^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'') && !k.matches(''^[-a-z0-9.]{254}'')))])'
                        reason: FieldValueInvalid
                        rule: self.all(k, (k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !k.matches('^[-a-z0-9.]{254}')))
                      - message: the prefix millrace.dev/ is reserved for the operator; use your own domain
                        reason: FieldValueForbidden
                        rule: '!self.exists(k, k.startsWith(''millrace.dev/''))'
                    kinds:
                      description: The kinds of objects, such as `PersistentVolumeClaim`. Defaults to all, including pods.
                      items:
                        enum:
                        - BackendTLSPolicy
                        - Certificate
                        - ConfigMap
                        - Deployment
                        - HTTPRoute
                        - Job
                        - KafkaUser
                        - NetworkPolicy
                        - PersistentVolumeClaim
                        - Pod
                        - PodDisruptionBudget
                        - PodMonitor
                        - Role
                        - RoleBinding
                        - Secret
                        - Service
                        - ServiceAccount
                        - StatefulSet
                        - TLSRoute
                        type: string
                      minItems: 1
                      type: array
                    labels:
                      additionalProperties:
                        maxLength: 63
                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                        type: string
                      description: Labels to add.
                      maxProperties: 64
                      type: object
                      x-kubernetes-validations:
                      - message: 'a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them'
                        messageExpression: '''%s: a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them''.format([self.filter(k, !(k.matches(''^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'') && !k.matches(''^[-a-z0-9.]{254}'')))])'
                        reason: FieldValueInvalid
                        rule: self.all(k, (k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !k.matches('^[-a-z0-9.]{254}')))
                      - message: the prefix millrace.dev/ is reserved for the operator; use your own domain
                        reason: FieldValueForbidden
                        rule: '!self.exists(k, k.startsWith(''millrace.dev/''))'
                      - message: the operator sets app.kubernetes.io/name, instance, component and managed-by; use another label, such as app.kubernetes.io/part-of
                        reason: FieldValueForbidden
                        rule: '!self.exists(k, k in [''app.kubernetes.io/name'',''app.kubernetes.io/instance'',''app.kubernetes.io/component'',''app.kubernetes.io/managed-by''])'
                  type: object
                maxItems: 20
                type: array
              paused:
                default: false
                description: If true, the operator makes no changes to this cluster. The brokers keep running.
                type: boolean
              podDisruptionBudget:
                default:
                  enabled: true
                description: PodDisruptionBudget options.
                properties:
                  enabled:
                    default: true
                    description: |-
                      Whether to create budgets for the brokers and the gateway. Without them, node drains can
                      evict several brokers at once and take partitions offline. Defaults to true.
                    type: boolean
                type: object
              pools:
                description: |-
                  Groups of brokers, each with its own size, storage and resources. Use instead of `replicas`
                  and `storage`. Removing a pool drains its brokers, and then deletes their pods and volumes.
                items:
                  description: A group of identically configured brokers.
                  properties:
                    name:
                      description: |-
                        Name of the pool. Its pods are named `<cluster>-<pool>-<ordinal>`. A cluster without `pools`
                        has one implicit pool named `broker`.
                      maxLength: 15
                      type: string
                      x-kubernetes-validations:
                      - message: must consist of lowercase letters and digits and start with a letter, such as `large`
                        reason: FieldValueInvalid
                        rule: self.matches('^[a-z][a-z0-9]*$')
                    replicas:
                      description: |-
                        Number of nodes in the pool. Lowering it drains the last nodes, and then deletes their pods
                        and volumes.
                      format: int32
                      maximum: 1000.0
                      minimum: 1.0
                      type: integer
                    resources:
                      description: CPU and memory for each broker in the pool. Replaces the cluster's `resources`.
                      properties:
                        limits:
                          additionalProperties:
                            maxLength: 32
                            x-kubernetes-int-or-string: true
                          description: Maximum resources that each broker may use.
                          maxProperties: 16
                          type: object
                        requests:
                          additionalProperties:
                            maxLength: 32
                            x-kubernetes-int-or-string: true
                          description: Resources reserved for each broker.
                          maxProperties: 16
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - fieldPath: .requests
                        message: 'must be quantities, such as cpu: "2" and memory: 4Gi'
                        reason: FieldValueInvalid
                        rule: '!has(self.requests) || self.requests.all(n, (self.requests[n] != string(self.requests[n]) || isQuantity(self.requests[n])))'
                      - fieldPath: .limits
                        message: 'must be quantities, such as cpu: "2" and memory: 4Gi'
                        reason: FieldValueInvalid
                        rule: '!has(self.limits) || self.limits.all(n, (self.limits[n] != string(self.limits[n]) || isQuantity(self.limits[n])))'
                      - fieldPath: .requests
                        message: must not exceed the limits, or the pods cannot start
                        reason: FieldValueInvalid
                        rule: '!has(self.requests) || !has(self.limits) || self.requests.all(n, !(n in self.limits) || !(self.requests[n] != string(self.requests[n]) || isQuantity(self.requests[n])) || !(self.limits[n] != string(self.limits[n]) || isQuantity(self.limits[n])) || (self.requests[n] != string(self.requests[n]) ? quantity(''0'').add(self.requests[n]) : quantity(self.requests[n])).compareTo((self.limits[n] != string(self.limits[n]) ? quantity(''0'').add(self.limits[n]) : quantity(self.limits[n]))) <= 0)'
                    roles:
                      default:
                      - broker
                      - controller
                      description: |-
                        Roles of the pool's nodes. Brokers hold partitions and serve clients, and controllers vote
                        on the metadata. Defaults to both. Cannot be updated.
                      items:
                        enum:
                        - broker
                        - controller
                        type: string
                      maxItems: 2
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: set
                    storage:
                      default:
                        deletionPolicy: Retain
                        size: 10Gi
                      description: Persistent storage for each broker in the pool.
                      properties:
                        deletionPolicy:
                          default: Retain
                          description: |-
                            Whether the volumes are retained or deleted when the cluster is deleted. Defaults to
                            `Retain`.
                          enum:
                          - Retain
                          - Delete
                          type: string
                        maxSize:
                          description: |-
                            Size up to which the volumes grow by themselves, such as `1Ti`. All volumes of the node pool
                            grow by half when one is 80% full. The StorageClass must allow expansion. If unset, the
                            volumes grow only with `size`.
                          maxLength: 32
                          type: string
                        replaceAfterNodeLossSeconds:
                          description: |-
                            For local disks: how long the Kubernetes node of a volume must be gone before the operator
                            replaces the volume with an empty one, which the other brokers refill. It does so only while
                            every partition has a live majority. If unset, the broker waits for its node.
                          format: int32
                          maximum: 2147483647
                          minimum: 1.0
                          type: integer
                        size:
                          default: 10Gi
                          description: Size of each volume, such as `100Gi`. A lower size applies only to new volumes.
                          maxLength: 32
                          type: string
                        storageClass:
                          description: |-
                            Name of the StorageClass for the volumes. Defaults to the default StorageClass. Cannot be
                            changed once a volume exists.
                          maxLength: 253
                          type: string
                      type: object
                      x-kubernetes-validations:
                      - fieldPath: .size
                        message: must be a size of at least 100Mi, such as 100Gi
                        reason: FieldValueInvalid
                        rule: isQuantity(self.size) && quantity(self.size).compareTo(quantity('100Mi')) >= 0
                      - fieldPath: .maxSize
                        message: must be a size that is not below storage.size, such as 1Ti
                        reason: FieldValueInvalid
                        rule: '!has(self.maxSize) || !isQuantity(self.size) || (isQuantity(self.maxSize) && quantity(self.maxSize).compareTo(quantity(self.size)) >= 0)'
                    template:
                      description: Pod template for this pool. Replaces the cluster's `template`.
                      properties:
                        pod:
                          description: Common options for the broker pods.
                          properties:
                            affinity:
                              description: |-
                                Scheduling affinity of the pods. By default, brokers of the same cluster prefer different
                                nodes.
                              properties:
                                nodeAffinity:
                                  properties:
                                    preferredDuringSchedulingIgnoredDuringExecution:
                                      items:
                                        properties:
                                          preference:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                type: array
                                              matchFields:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                type: array
                                            type: object
                                          weight:
                                            format: int32
                                            maximum: 2147483647
                                            minimum: -2147483648
                                            type: integer
                                        required:
                                        - preference
                                        - weight
                                        type: object
                                      type: array
                                    requiredDuringSchedulingIgnoredDuringExecution:
                                      properties:
                                        nodeSelectorTerms:
                                          items:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                type: array
                                              matchFields:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                type: array
                                            type: object
                                          type: array
                                      required:
                                      - nodeSelectorTerms
                                      type: object
                                  type: object
                                podAffinity:
                                  properties:
                                    preferredDuringSchedulingIgnoredDuringExecution:
                                      items:
                                        properties:
                                          podAffinityTerm:
                                            properties:
                                              labelSelector:
                                                properties:
                                                  matchExpressions:
                                                    items:
                                                      properties:
                                                        key:
                                                          type: string
                                                        operator:
                                                          type: string
                                                        values:
                                                          items:
                                                            type: string
                                                          type: array
                                                      required:
                                                      - key
                                                      - operator
                                                      type: object
                                                    type: array
                                                  matchLabels:
                                                    additionalProperties:
                                                      type: string
                                                    type: object
                                                type: object
                                              matchLabelKeys:
                                                items:
                                                  type: string
                                                type: array
                                              mismatchLabelKeys:
                                                items:
                                                  type: string
                                                type: array
                                              namespaceSelector:
                                                properties:
                                                  matchExpressions:
                                                    items:
                                                      properties:
                                                        key:
                                                          type: string
                                                        operator:
                                                          type: string
                                                        values:
                                                          items:
                                                            type: string
                                                          type: array
                                                      required:
                                                      - key
                                                      - operator
                                                      type: object
                                                    type: array
                                                  matchLabels:
                                                    additionalProperties:
                                                      type: string
                                                    type: object
                                                type: object
                                              namespaces:
                                                items:
                                                  type: string
                                                type: array
                                              topologyKey:
                                                type: string
                                            required:
                                            - topologyKey
                                            type: object
                                          weight:
                                            format: int32
                                            maximum: 2147483647
                                            minimum: -2147483648
                                            type: integer
                                        required:
                                        - podAffinityTerm
                                        - weight
                                        type: object
                                      type: array
                                    requiredDuringSchedulingIgnoredDuringExecution:
                                      items:
                                        properties:
                                          labelSelector:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                type: array
                                              matchLabels:
                                                additionalProperties:
                                                  type: string
                                                type: object
                                            type: object
                                          matchLabelKeys:
                                            items:
                                              type: string
                                            type: array
                                          mismatchLabelKeys:
                                            items:
                                              type: string
                                            type: array
                                          namespaceSelector:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                type: array
                                              matchLabels:
                                                additionalProperties:
                                                  type: string
                                                type: object
                                            type: object
                                          namespaces:
                                            items:
                                              type: string
                                            type: array
                                          topologyKey:
                                            type: string
                                        required:
                                        - topologyKey
                                        type: object
                                      type: array
                                  type: object
                                podAntiAffinity:
                                  properties:
                                    preferredDuringSchedulingIgnoredDuringExecution:
                                      items:
                                        properties:
                                          podAffinityTerm:
                                            properties:
                                              labelSelector:
                                                properties:
                                                  matchExpressions:
                                                    items:
                                                      properties:
                                                        key:
                                                          type: string
                                                        operator:
                                                          type: string
                                                        values:
                                                          items:
                                                            type: string
                                                          type: array
                                                      required:
                                                      - key
                                                      - operator
                                                      type: object
                                                    type: array
                                                  matchLabels:
                                                    additionalProperties:
                                                      type: string
                                                    type: object
                                                type: object
                                              matchLabelKeys:
                                                items:
                                                  type: string
                                                type: array
                                              mismatchLabelKeys:
                                                items:
                                                  type: string
                                                type: array
                                              namespaceSelector:
                                                properties:
                                                  matchExpressions:
                                                    items:
                                                      properties:
                                                        key:
                                                          type: string
                                                        operator:
                                                          type: string
                                                        values:
                                                          items:
                                                            type: string
                                                          type: array
                                                      required:
                                                      - key
                                                      - operator
                                                      type: object
                                                    type: array
                                                  matchLabels:
                                                    additionalProperties:
                                                      type: string
                                                    type: object
                                                type: object
                                              namespaces:
                                                items:
                                                  type: string
                                                type: array
                                              topologyKey:
                                                type: string
                                            required:
                                            - topologyKey
                                            type: object
                                          weight:
                                            format: int32
                                            maximum: 2147483647
                                            minimum: -2147483648
                                            type: integer
                                        required:
                                        - podAffinityTerm
                                        - weight
                                        type: object
                                      type: array
                                    requiredDuringSchedulingIgnoredDuringExecution:
                                      items:
                                        properties:
                                          labelSelector:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                type: array
                                              matchLabels:
                                                additionalProperties:
                                                  type: string
                                                type: object
                                            type: object
                                          matchLabelKeys:
                                            items:
                                              type: string
                                            type: array
                                          mismatchLabelKeys:
                                            items:
                                              type: string
                                            type: array
                                          namespaceSelector:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                type: array
                                              matchLabels:
                                                additionalProperties:
                                                  type: string
                                                type: object
                                            type: object
                                          namespaces:
                                            items:
                                              type: string
                                            type: array
                                          topologyKey:
                                            type: string
                                        required:
                                        - topologyKey
                                        type: object
                                      type: array
                                  type: object
                              type: object
                            imagePullSecrets:
                              description: Secrets used to pull the broker image.
                              items:
                                description: LocalObjectReference contains enough information to let you locate the referenced object inside the same namespace.
                                properties:
                                  name:
                                    description: 'Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                                    type: string
                                required:
                                - name
                                type: object
                              type: array
                            metadata:
                              description: Labels and annotations to add to the pods, in addition to the operator's own.
                              properties:
                                annotations:
                                  additionalProperties:
                                    type: string
                                  description: Annotations to add.
                                  type: object
                                labels:
                                  additionalProperties:
                                    type: string
                                  description: Labels to add, for example for your own selectors.
                                  type: object
                              type: object
                            nodeSelector:
                              additionalProperties:
                                type: string
                              description: Labels that a node must have for brokers to be scheduled on it.
                              type: object
                            priorityClassName:
                              description: Name of the PriorityClass for the pods.
                              type: string
                            terminationGracePeriodSeconds:
                              description: Time in seconds that a broker has to transfer its leaderships and shut down. Defaults to 60.
                              format: int64
                              type: integer
                            tolerations:
                              description: Node taints that the pods tolerate.
                              items:
                                properties:
                                  effect:
                                    type: string
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  tolerationSeconds:
                                    format: int64
                                    type: integer
                                  value:
                                    type: string
                                type: object
                              type: array
                            topologySpreadConstraints:
                              description: |-
                                How the pods are spread across nodes and zones. By default, they are spread evenly across
                                racks. `spec.rack.spread` applies in addition, unless a `DoNotSchedule` constraint here has
                                the same key.
                              items:
                                properties:
                                  labelSelector:
                                    properties:
                                      matchExpressions:
                                        items:
                                          properties:
                                            key:
                                              type: string
                                            operator:
                                              type: string
                                            values:
                                              items:
                                                type: string
                                              type: array
                                          required:
                                          - key
                                          - operator
                                          type: object
                                        type: array
                                      matchLabels:
                                        additionalProperties:
                                          type: string
                                        type: object
                                    type: object
                                  matchLabelKeys:
                                    items:
                                      type: string
                                    type: array
                                  maxSkew:
                                    format: int32
                                    maximum: 2147483647
                                    minimum: -2147483648
                                    type: integer
                                  minDomains:
                                    format: int32
                                    maximum: 2147483647
                                    minimum: -2147483648
                                    type: integer
                                  nodeAffinityPolicy:
                                    type: string
                                  nodeTaintsPolicy:
                                    type: string
                                  topologyKey:
                                    type: string
                                  whenUnsatisfiable:
                                    type: string
                                required:
                                - maxSkew
                                - topologyKey
                                - whenUnsatisfiable
                                type: object
                              type: array
                          type: object
                        podOverrides:
                          description: |-
                            Patch applied last to the whole pod template (`metadata` and `spec`, as in a Deployment),
                            for options that `pod` does not cover.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                  required:
                  - name
                  - replicas
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .roles
                    message: cannot be changed; add a pool with the new roles, and remove this one
                    reason: FieldValueForbidden
                    rule: self.roles == oldSelf.roles
                  - fieldPath: .storage
                    message: only the volumes of brokers grow by themselves; remove maxSize from this pool
                    reason: FieldValueForbidden
                    rule: '!has(self.storage) || !has(self.storage.maxSize) || ''broker'' in self.roles'
                maxItems: 10
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              rack:
                description: Rack awareness. If set, the replicas of each partition are spread across racks or zones.
                properties:
                  spread:
                    default: Required
                    description: |-
                      With `Required`, the default, a new broker or controller waits until it can be placed so
                      that its pool is spread evenly across at least three racks. With `Preferred`, it starts in
                      any rack that has room. Neither keeps a broker from returning to its volume.
                    enum:
                    - Required
                    - Preferred
                    type: string
                  topologyKey:
                    description: Node label whose value identifies the node's rack, such as `topology.kubernetes.io/zone`.
                    maxLength: 317
                    type: string
                    x-kubernetes-validations:
                    - message: must be a node label key, such as topology.kubernetes.io/zone
                      reason: FieldValueInvalid
                      rule: self.matches('^([a-z0-9.-]+/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')
                required:
                - topologyKey
                type: object
              replicas:
                default: 3
                description: |-
                  Number of brokers. Can be changed with `kubectl scale` or an autoscaler. Lowering it drains
                  the last brokers, and then deletes their pods and volumes. With `pools`, it is unused and
                  must keep its default of 3.
                format: int32
                maximum: 1000.0
                minimum: 1.0
                type: integer
              resources:
                description: |-
                  CPU and memory for each broker. Defaults to requests of 100m CPU and 512Mi of memory, and a
                  memory limit of 1Gi. A pool's own `resources` take precedence.
                properties:
                  limits:
                    additionalProperties:
                      maxLength: 32
                      x-kubernetes-int-or-string: true
                    description: Maximum resources that each broker may use.
                    maxProperties: 16
                    type: object
                  requests:
                    additionalProperties:
                      maxLength: 32
                      x-kubernetes-int-or-string: true
                    description: Resources reserved for each broker.
                    maxProperties: 16
                    type: object
                type: object
                x-kubernetes-validations:
                - fieldPath: .requests
                  message: 'must be quantities, such as cpu: "2" and memory: 4Gi'
                  reason: FieldValueInvalid
                  rule: '!has(self.requests) || self.requests.all(n, (self.requests[n] != string(self.requests[n]) || isQuantity(self.requests[n])))'
                - fieldPath: .limits
                  message: 'must be quantities, such as cpu: "2" and memory: 4Gi'
                  reason: FieldValueInvalid
                  rule: '!has(self.limits) || self.limits.all(n, (self.limits[n] != string(self.limits[n]) || isQuantity(self.limits[n])))'
                - fieldPath: .requests
                  message: must not exceed the limits, or the pods cannot start
                  reason: FieldValueInvalid
                  rule: '!has(self.requests) || !has(self.limits) || self.requests.all(n, !(n in self.limits) || !(self.requests[n] != string(self.requests[n]) || isQuantity(self.requests[n])) || !(self.limits[n] != string(self.limits[n]) || isQuantity(self.limits[n])) || (self.requests[n] != string(self.requests[n]) ? quantity(''0'').add(self.requests[n]) : quantity(self.requests[n])).compareTo((self.limits[n] != string(self.limits[n]) ? quantity(''0'').add(self.limits[n]) : quantity(self.limits[n]))) <= 0)'
              rollout:
                default:
                  pauseAfterFirst: false
                description: Pace at which a new image, pod template or static setting reaches the nodes.
                properties:
                  maxUnavailable:
                    description: |-
                      Maximum number of nodes that may be down at once, including nodes that are down for another
                      reason. By default, as many nodes restart together as the brokers consider safe.
                    format: int32
                    maximum: 2147483647
                    minimum: 1.0
                    type: integer
                  pauseAfterFirst:
                    default: false
                    description: If true, a rollout waits after its first node until this is set to false.
                    type: boolean
                  soakSeconds:
                    description: |-
                      How long the first updated node must stay healthy before the others follow. Defaults to 120,
                      unless the operator was installed with another `rolloutSoakSeconds`.
                    format: int32
                    maximum: 2147483647
                    minimum: 0.0
                    type: integer
                type: object
              storage:
                description: |-
                  Persistent storage for each broker. Defaults to a 10Gi volume. Cannot be set together with
                  `pools`.
                properties:
                  deletionPolicy:
                    default: Retain
                    description: |-
                      Whether the volumes are retained or deleted when the cluster is deleted. Defaults to
                      `Retain`.
                    enum:
                    - Retain
                    - Delete
                    type: string
                  maxSize:
                    description: |-
                      Size up to which the volumes grow by themselves, such as `1Ti`. All volumes of the node pool
                      grow by half when one is 80% full. The StorageClass must allow expansion. If unset, the
                      volumes grow only with `size`.
                    maxLength: 32
                    type: string
                  replaceAfterNodeLossSeconds:
                    description: |-
                      For local disks: how long the Kubernetes node of a volume must be gone before the operator
                      replaces the volume with an empty one, which the other brokers refill. It does so only while
                      every partition has a live majority. If unset, the broker waits for its node.
                    format: int32
                    maximum: 2147483647
                    minimum: 1.0
                    type: integer
                  size:
                    default: 10Gi
                    description: Size of each volume, such as `100Gi`. A lower size applies only to new volumes.
                    maxLength: 32
                    type: string
                  storageClass:
                    description: |-
                      Name of the StorageClass for the volumes. Defaults to the default StorageClass. Cannot be
                      changed once a volume exists.
                    maxLength: 253
                    type: string
                type: object
                x-kubernetes-validations:
                - fieldPath: .size
                  message: must be a size of at least 100Mi, such as 100Gi
                  reason: FieldValueInvalid
                  rule: isQuantity(self.size) && quantity(self.size).compareTo(quantity('100Mi')) >= 0
                - fieldPath: .maxSize
                  message: must be a size that is not below storage.size, such as 1Ti
                  reason: FieldValueInvalid
                  rule: '!has(self.maxSize) || !isQuantity(self.size) || (isQuantity(self.maxSize) && quantity(self.maxSize).compareTo(quantity(self.size)) >= 0)'
              template:
                description: Pod template for brokers. A pool's own `template` takes precedence.
                properties:
                  pod:
                    description: Common options for the broker pods.
                    properties:
                      affinity:
                        description: |-
                          Scheduling affinity of the pods. By default, brokers of the same cluster prefer different
                          nodes.
                        properties:
                          nodeAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    preference:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    weight:
                                      format: int32
                                      maximum: 2147483647
                                      minimum: -2147483648
                                      type: integer
                                  required:
                                  - preference
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                properties:
                                  nodeSelectorTerms:
                                    items:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    type: array
                                required:
                                - nodeSelectorTerms
                                type: object
                            type: object
                          podAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      maximum: 2147483647
                                      minimum: -2147483648
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                          podAntiAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      maximum: 2147483647
                                      minimum: -2147483648
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                        type: object
                      imagePullSecrets:
                        description: Secrets used to pull the broker image.
                        items:
                          description: LocalObjectReference contains enough information to let you locate the referenced object inside the same namespace.
                          properties:
                            name:
                              description: 'Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      metadata:
                        description: Labels and annotations to add to the pods, in addition to the operator's own.
                        properties:
                          annotations:
                            additionalProperties:
                              type: string
                            description: Annotations to add.
                            type: object
                          labels:
                            additionalProperties:
                              type: string
                            description: Labels to add, for example for your own selectors.
                            type: object
                        type: object
                      nodeSelector:
                        additionalProperties:
                          type: string
                        description: Labels that a node must have for brokers to be scheduled on it.
                        type: object
                      priorityClassName:
                        description: Name of the PriorityClass for the pods.
                        type: string
                      terminationGracePeriodSeconds:
                        description: Time in seconds that a broker has to transfer its leaderships and shut down. Defaults to 60.
                        format: int64
                        type: integer
                      tolerations:
                        description: Node taints that the pods tolerate.
                        items:
                          properties:
                            effect:
                              type: string
                            key:
                              type: string
                            operator:
                              type: string
                            tolerationSeconds:
                              format: int64
                              type: integer
                            value:
                              type: string
                          type: object
                        type: array
                      topologySpreadConstraints:
                        description: |-
                          How the pods are spread across nodes and zones. By default, they are spread evenly across
                          racks. `spec.rack.spread` applies in addition, unless a `DoNotSchedule` constraint here has
                          the same key.
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            maxSkew:
                              format: int32
                              maximum: 2147483647
                              minimum: -2147483648
                              type: integer
                            minDomains:
                              format: int32
                              maximum: 2147483647
                              minimum: -2147483648
                              type: integer
                            nodeAffinityPolicy:
                              type: string
                            nodeTaintsPolicy:
                              type: string
                            topologyKey:
                              type: string
                            whenUnsatisfiable:
                              type: string
                          required:
                          - maxSkew
                          - topologyKey
                          - whenUnsatisfiable
                          type: object
                        type: array
                    type: object
                  podOverrides:
                    description: |-
                      Patch applied last to the whole pod template (`metadata` and `spec`, as in a Deployment),
                      for options that `pod` does not cover.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
              tieredStorage:
                description: |-
                  If set, topics with `remote.storage.enable` keep their older records in object storage. Can
                  be added to an existing cluster, but not removed.
                properties:
                  credentialsRef:
                    description: |-
                      A Secret whose keys that start with `AWS_`, `AZURE_` or `GOOGLE_` become environment
                      variables of the brokers. Other keys are ignored. A change restarts the brokers. Without
                      credentials, the brokers use the role of their ServiceAccount or node.
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                  endpoint:
                    description: |-
                      URL of an S3-compatible server, or of Azurite. Defaults to the cloud's own service. A new
                      value must lead to the same objects.
                    maxLength: 500
                    pattern: ^https?://[-._~:/\[\]a-zA-Z0-9]+$
                    type: string
                  region:
                    description: Region of an S3 bucket.
                    maxLength: 63
                    pattern: ^[-_a-zA-Z0-9]+$
                    type: string
                  restoreFrom:
                    description: |-
                      Fills a new cluster with the topics, ACLs and group offsets that another cluster has
                      uploaded. Can be set only when the KafkaCluster is created, and can be removed later.
                    properties:
                      at:
                        description: |-
                          The time to go back to, such as `2027-01-31T12:00:00Z`. The last restore point up to then is
                          used, and by default the newest. With `newest-records`, each partition gets its newest
                          records instead, and transactions can be restored in part.
                        maxLength: 40
                        type: string
                        x-kubernetes-validations:
                        - message: must be a time with its zone, such as 2027-01-31T12:00:00Z, or newest-records
                          reason: FieldValueInvalid
                          rule: self == 'newest-records' || self.matches('^[0-9]{4}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])T([01][0-9]|2[0-3])(:[0-5][0-9]){2}([.][0-9]{1,9})?(Z|[-+][01][0-9]:[0-5][0-9])$')
                      clusterId:
                        description: |-
                          The `status.clusterId` of the original cluster, or the name of its directory in the bucket,
                          which is that ID, a dot and 8 hexadecimal digits.
                        maxLength: 64
                        type: string
                        x-kubernetes-validations:
                        - message: must be the status.clusterId of the original cluster, or the name of its directory in the bucket
                          reason: FieldValueInvalid
                          rule: self.matches('^[-_a-zA-Z0-9]{22}([.][0-9a-f]{8})?$')
                      takeOver:
                        default: false
                        description: |-
                          If true, this cluster uses the original objects instead of copies, and deletes them when
                          their retention ends. The original cluster must never run again. Defaults to false.
                        type: boolean
                      url:
                        description: |-
                          The `tieredStorage.url` of the original cluster. Defaults to that of this cluster. It is
                          read with this cluster's endpoint, region and credentials.
                        maxLength: 500
                        type: string
                        x-kubernetes-validations:
                        - message: must be s3://BUCKET, gs://BUCKET or az://CONTAINER, optionally followed by /PREFIX
                          reason: FieldValueInvalid
                          rule: self.matches('^(s3|gs|az)://[a-z0-9][-a-z0-9_.]+(/[-a-zA-Z0-9_.]+)*/?$')
                    required:
                    - clusterId
                    type: object
                  serviceAccountAnnotations:
                    additionalProperties:
                      type: string
                    description: |-
                      Annotations for the brokers' ServiceAccount, which has the cluster's name, for example to
                      assign a cloud role. A change restarts the brokers.
                    type: object
                  url:
                    description: |-
                      `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or `az://CONTAINER/PREFIX`. The prefix is
                      optional. Cannot be updated.
                    maxLength: 500
                    type: string
                    x-kubernetes-validations:
                    - message: must be s3://BUCKET, gs://BUCKET or az://CONTAINER, optionally followed by /PREFIX
                      reason: FieldValueInvalid
                      rule: self.matches('^(s3|gs|az)://[a-z0-9][-a-z0-9_.]+(/[-a-zA-Z0-9_.]+)*/?$')
                required:
                - url
                type: object
                x-kubernetes-validations:
                - fieldPath: .endpoint
                  message: applies only to s3:// and az:// URLs; remove it
                  reason: FieldValueForbidden
                  rule: '!has(self.endpoint) || !self.url.startsWith(''gs://'')'
                - fieldPath: .region
                  message: applies only to s3:// URLs; remove it
                  reason: FieldValueForbidden
                  rule: '!has(self.region) || self.url.startsWith(''s3://'')'
                - fieldPath: .restoreFrom
                  message: takeOver leaves the objects where they are; set tieredStorage.url to the original cluster's URL, or remove takeOver to copy them
                  reason: FieldValueInvalid
                  rule: '!has(self.restoreFrom) || !has(self.restoreFrom.takeOver) || !self.restoreFrom.takeOver || !has(self.restoreFrom.url) || self.restoreFrom.url == self.url'
              upgrade:
                default:
                  skipImageCheck: false
                description: |-
                  When to finalize an upgrade. By default, the feature level is held after a change of the
                  image, so that a rollback stays possible.
                properties:
                  featureLevel:
                    description: |-
                      Raises `millrace.version` to this level, once all nodes are updated and all partitions are
                      healthy. This cannot be undone, and images that lack the level are refused afterward.
                    format: int32
                    maximum: 32767.0
                    minimum: 1.0
                    type: integer
                  finalizeAfterSeconds:
                    description: |-
                      Raises `millrace.version` to the highest level of the image, even beyond `featureLevel`,
                      once the cluster has been Ready for this many seconds without interruption.
                    format: int32
                    maximum: 31536000.0
                    minimum: 0.0
                    type: integer
                  skipImageCheck:
                    default: false
                    description: |-
                      If true, a new image is rolled out without first running a Job that reads its feature
                      levels. Use it only if that Job cannot run.
                    type: boolean
                type: object
            type: object
            x-kubernetes-validations:
            - fieldPath: .replicas
              message: cannot be set together with spec.pools; set spec.pools[].replicas instead
              reason: FieldValueForbidden
              rule: '!has(self.pools) || (has(self.replicas) ? self.replicas : 3) == 3'
            - fieldPath: .listeners
              message: networkPolicyPeers has no effect without a NetworkPolicy; remove it, or set networkPolicy.enabled to true
              reason: FieldValueInvalid
              rule: '!has(self.networkPolicy) || !has(self.networkPolicy.enabled) || self.networkPolicy.enabled || !has(self.listeners) || !self.listeners.exists(l, has(l.networkPolicyPeers))'
            - fieldPath: .networkPolicy
              message: metricsPeers has no effect without a NetworkPolicy; remove it, or set enabled to true
              reason: FieldValueInvalid
              rule: '!has(self.networkPolicy) || !has(self.networkPolicy.enabled) || self.networkPolicy.enabled || !has(self.networkPolicy.metricsPeers)'
            - fieldPath: .storage
              message: cannot be set together with spec.pools; set spec.pools[].storage instead
              reason: FieldValueForbidden
              rule: '!has(self.pools) || !has(self.storage)'
            - fieldPath: .pools
              message: must include a pool with the broker role and a pool with the controller role
              reason: FieldValueInvalid
              rule: '!has(self.pools) || (self.pools.exists(p, ''broker'' in p.roles) && self.pools.exists(p, ''controller'' in p.roles))'
            - fieldPath: .pools
              message: the existing brokers form the pool `broker`; give it both roles
              reason: FieldValueForbidden
              rule: '!has(self.pools) || has(oldSelf.pools) || self.pools.all(p, p.name != ''broker'') || self.pools.exists(p, p.name == ''broker'' && p.roles.size() == 2)'
            - fieldPath: .pools
              message: cannot be removed, because all brokers would be replaced; first add a pool `broker` with both roles
              reason: FieldValueForbidden
              rule: '!has(oldSelf.pools) || has(self.pools) || oldSelf.pools.exists(p, p.name == ''broker'' && p.roles.size() == 2)'
            - fieldPath: .config
              message: must not exceed the number of brokers
              messageExpression: '''%s: must not exceed the number of brokers''.format([[''default.replication.factor'',''min.insync.replicas'',''offsets.topic.replication.factor'',''transaction.state.log.min.isr'',''transaction.state.log.replication.factor''].filter(n, n in self.config && (self.config[n] != string(self.config[n]) || self.config[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) && int(self.config[n]) > (has(self.pools) ? self.pools.map(p, ''broker'' in p.roles ? p.replicas : 0).sum() : (has(self.replicas) ? self.replicas : 3)))])'
              reason: FieldValueInvalid
              rule: '!has(self.config) || [''default.replication.factor'',''min.insync.replicas'',''offsets.topic.replication.factor'',''transaction.state.log.min.isr'',''transaction.state.log.replication.factor''].all(n, !(n in self.config) || !(self.config[n] != string(self.config[n]) || self.config[n].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) || int(self.config[n]) <= (has(self.pools) ? self.pools.map(p, ''broker'' in p.roles ? p.replicas : 0).sum() : (has(self.replicas) ? self.replicas : 3)))'
            - fieldPath: .config
              message: min.insync.replicas must be at most default.replication.factor, or topics will reject writes
              reason: FieldValueInvalid
              rule: '!has(self.config) || !(''default.replication.factor'' in self.config) || !(''min.insync.replicas'' in self.config) || !(self.config[''default.replication.factor''] != string(self.config[''default.replication.factor'']) || self.config[''default.replication.factor''].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) || !(self.config[''min.insync.replicas''] != string(self.config[''min.insync.replicas'']) || self.config[''min.insync.replicas''].matches(''^(-?[0-9]{1,18}|9223372036854775807)$'')) || int(self.config[''min.insync.replicas'']) <= int(self.config[''default.replication.factor''])'
            - fieldPath: .listeners
              message: a kerberos listener needs a keytab; set spec.kerberos.secretName
              reason: FieldValueInvalid
              rule: has(self.kerberos) || !has(self.listeners) || !self.listeners.exists(l, has(l.authentication) && l.authentication.type == 'kerberos')
            - fieldPath: .gateway
              message: listener must be the name of an entry in spec.listeners
              reason: FieldValueInvalid
              rule: '!has(self.gateway) || (!has(self.listeners) || self.listeners.exists(l, (!has(self.gateway.listener) || l.name == self.gateway.listener)))'
            - fieldPath: .gateway
              message: the gateway cannot present its callers' client certificates or Kerberos tickets to the brokers; add or choose a listener with authentication type scram-sha-512 or oauth
              reason: FieldValueInvalid
              rule: '!has(self.gateway) || !(!has(self.listeners) || self.listeners.exists(l, (!has(self.gateway.listener) || l.name == self.gateway.listener))) || (!has(self.listeners) || self.listeners.exists(l, (!has(self.gateway.listener) || l.name == self.gateway.listener) && !((has(l.authentication) ? l.authentication.type : '''') in [''tls'', ''kerberos''])))'
            - fieldPath: .gateway
              message: oidc needs a listener with authentication type oauth, which checks the users' tokens
              reason: FieldValueInvalid
              rule: '!has(self.gateway) || !has(self.gateway.oidc) || (has(self.listeners) && (!has(self.listeners) || self.listeners.exists(l, (!has(self.gateway.listener) || l.name == self.gateway.listener) && (has(l.authentication) ? l.authentication.type : '''') == ''oauth'')))'
            - fieldPath: .gateway
              message: the schema registry cannot log in to an oauth listener; add a listener with authentication type scram-sha-512 or tls, or set schemaRegistry to false
              reason: FieldValueInvalid
              rule: '!has(self.gateway) || (has(self.gateway.schemaRegistry) && !self.gateway.schemaRegistry) || (!has(self.listeners) || self.listeners.exists(l, !((has(l.authentication) ? l.authentication.type : '''') in [''oauth'', ''kerberos''])))'
            - fieldPath: .tieredStorage.url
              message: cannot be changed or removed, because the bucket may hold the only copy of records; restore the previous value
              reason: FieldValueForbidden
              rule: '!has(oldSelf.tieredStorage) || (has(self.tieredStorage) && self.tieredStorage.url == oldSelf.tieredStorage.url)'
            - fieldPath: .tieredStorage.restoreFrom
              message: can be set only when the cluster is created; create a new KafkaCluster, or use `millrace restore` for single topics
              reason: FieldValueForbidden
              rule: '!(has(self.tieredStorage) && has(self.tieredStorage.restoreFrom)) || ((has(oldSelf.tieredStorage) && has(oldSelf.tieredStorage.restoreFrom)) && self.tieredStorage.restoreFrom == oldSelf.tieredStorage.restoreFrom)'
          status:
            description: Most recently observed status of the cluster.
            properties:
              brokers:
                description: Status of each broker.
                items:
                  description: Status of a broker.
                  properties:
                    id:
                      description: The broker's `node.id`.
                      format: int32
                      maximum: 2147483647
                      minimum: -2147483648
                      type: integer
                    pod:
                      description: Name of the broker's pod.
                      type: string
                    podUid:
                      default: ''
                      description: UID of the pod. After replacing a pod, wait for its new UID before you rely on `Ready`.
                      type: string
                    ready:
                      description: Whether the broker is ready to serve clients.
                      type: boolean
                  required:
                  - id
                  - pod
                  - ready
                  type: object
                type: array
              certificateAuthorities:
                description: State of each certificate authority.
                items:
                  description: The current state of a CA.
                  properties:
                    fingerprint:
                      description: SHA-256 fingerprint of the CA's certificate.
                      type: string
                    name:
                      description: '`cluster`, `clients`, or `internal` for the CA that only brokers and the operator use.'
                      enum:
                      - cluster
                      - clients
                      - internal
                      type: string
                    notAfter:
                      description: When the CA's certificate expires.
                      format: date-time
                      type: string
                    previousServedUntil:
                      description: |-
                        For your own cluster CA: when the brokers stop presenting certificates from the replaced CA,
                        at the latest. Clients must load the new `ca.crt` before then.
                      format: date-time
                      type: string
                    previousTrustedUntil:
                      description: Until when the most recently replaced CA remains trusted.
                      format: date-time
                      type: string
                    rotation:
                      description: The value of `rotation` for which the CA was generated. Unset for your own CA.
                      format: int32
                      maximum: 2147483647
                      minimum: -2147483648
                      type: integer
                  required:
                  - fingerprint
                  - name
                  - notAfter
                  type: object
                type: array
              clusterId:
                description: Kafka cluster ID. Taken from the volumes, or generated if they are empty.
                type: string
              conditions:
                description: Current conditions.
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
              gateway:
                description: Addresses and readiness of the gateway.
                properties:
                  certificates:
                    description: The CAs that HTTPS clients must trust, in PEM format.
                    items:
                      type: string
                    type: array
                  conditions:
                    description: The gateway's own conditions, which do not affect the cluster's. `Ready` is always present.
                    items:
                      description: Condition contains details for one aspect of the current state of this API Resource.
                      properties:
                        lastTransitionTime:
                          description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                          format: date-time
                          type: string
                        message:
                          description: message is a human readable message indicating details about the transition. This may be an empty string.
                          type: string
                        observedGeneration:
                          description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                          format: int64
                          type: integer
                        reason:
                          description: reason contains a programmatic identifier indicating the reason for the condition's last transition.
                          type: string
                        status:
                          description: status of the condition, one of True, False, Unknown.
                          type: string
                        type:
                          description: type of condition in CamelCase or in foo.example.com/CamelCase.
                          type: string
                      required:
                      - lastTransitionTime
                      - message
                      - reason
                      - status
                      - type
                      type: object
                    type: array
                  readyReplicas:
                    default: 0
                    description: Number of ready pods.
                    format: int32
                    maximum: 2147483647
                    minimum: -2147483648
                    type: integer
                  schemaRegistryUrl:
                    description: Value for the clients' `schema.registry.url` setting.
                    type: string
                  url:
                    description: The URL of the REST API and the console.
                    type: string
                type: object
              lastRestorePoint:
                description: |-
                  Time of the newest complete restore point in the bucket, as `restoreFrom.at` accepts it.
                  The condition `BackedUp` says whether that point is recent, and otherwise why not.
                type: string
              listeners:
                description: Addresses and certificates of each listener.
                items:
                  description: Addresses and certificates of a listener.
                  properties:
                    bootstrapServers:
                      description: Value for the clients' `bootstrap.servers` setting. Unset until the address is assigned.
                      type: string
                    brokers:
                      description: The address that each broker advertises, unless it is the pod's own DNS name.
                      items:
                        description: The address that a broker advertises.
                        properties:
                          address:
                            description: Host and port.
                            type: string
                          broker:
                            description: ID of the broker.
                            format: int32
                            maximum: 2147483647
                            minimum: -2147483648
                            type: integer
                        required:
                        - address
                        - broker
                        type: object
                      type: array
                    certificates:
                      description: The CAs that clients must trust, in PEM format.
                      items:
                        type: string
                      type: array
                    name:
                      description: Name of the listener.
                      type: string
                  required:
                  - name
                  type: object
                type: array
              observedGeneration:
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              pools:
                description: Status and broker ID range of each pool.
                items:
                  description: Status of a pool of brokers.
                  properties:
                    firstId:
                      description: ID of the pool's first broker. The other brokers have consecutive IDs.
                      format: int32
                      maximum: 2147483647
                      minimum: -2147483648
                      type: integer
                    name:
                      description: Name of the pool.
                      maxLength: 63
                      type: string
                    readyReplicas:
                      default: 0
                      description: Number of ready brokers in the pool.
                      format: int32
                      maximum: 2147483647
                      minimum: -2147483648
                      type: integer
                    replicas:
                      default: 0
                      description: Number of brokers in the pool.
                      format: int32
                      maximum: 2147483647
                      minimum: -2147483648
                      type: integer
                    roles:
                      default:
                      - broker
                      - controller
                      description: Roles of the pool's nodes.
                      items:
                        enum:
                        - broker
                        - controller
                        type: string
                      type: array
                    volumes:
                      description: The pool's volumes. Unset while none of its claims is bound.
                      properties:
                        size:
                          description: Size of the smallest volume.
                          maxLength: 32
                          type: string
                        storageClass:
                          description: StorageClass of the volumes. Unset if they have different classes.
                          maxLength: 253
                          type: string
                      required:
                      - size
                      type: object
                  required:
                  - firstId
                  - name
                  type: object
                maxItems: 100
                type: array
              previousRevisions:
                description: Revisions that the last finished rollout has replaced. A return to them needs no soak.
                items:
                  type: string
                type: array
              replicas:
                default: 0
                description: Total number of brokers, excluding dedicated controllers.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              roll:
                description: Progress of the current rolling restart.
                properties:
                  batch:
                    description: IDs of the restarting brokers.
                    items:
                      format: int32
                      maximum: 2147483647
                      minimum: -2147483648
                      type: integer
                    type: array
                  blockedBy:
                    description: Why no further broker can be restarted safely.
                    items:
                      description: A partition that restarting a broker would put at risk.
                      properties:
                        broker:
                          description: ID of the broker that cannot be restarted.
                          format: int32
                          maximum: 2147483647
                          minimum: -2147483648
                          type: integer
                        partition:
                          description: Number of the affected partition.
                          format: int32
                          maximum: 2147483647
                          minimum: -2147483648
                          type: integer
                        reason:
                          description: What would happen if the broker restarted.
                          type: string
                        topic:
                          description: Name of the affected topic. Unset if the metadata quorum is affected.
                          type: string
                      required:
                      - broker
                      - reason
                      type: object
                    type: array
                  id:
                    default: ''
                    description: |-
                      Identifies this rolling restart. Setting the annotation `millrace.dev/force-restart` to this
                      value restarts blocked brokers one at a time, even if partitions become unavailable.
                    type: string
                  pending:
                    description: IDs of the brokers waiting to restart.
                    items:
                      format: int32
                      maximum: 2147483647
                      minimum: -2147483648
                      type: integer
                    type: array
                  phase:
                    description: Current phase of the rolling restart.
                    enum:
                    - Restarting
                    - Blocked
                    - Soaking
                    - Paused
                    - Failed
                    type: string
                  reason:
                    description: Why the brokers are being restarted.
                    type: string
                  startedAt:
                    description: When the rolling restart started.
                    format: date-time
                    type: string
                required:
                - phase
                - startedAt
                type: object
              scaleDown:
                description: Progress of the removal of brokers.
                properties:
                  brokers:
                    description: IDs of the brokers being removed.
                    items:
                      format: int32
                      maximum: 2147483647
                      minimum: -2147483648
                      type: integer
                    type: array
                  message:
                    description: What the operator is waiting for.
                    type: string
                  phase:
                    description: Current phase. Restoring the spec cancels the removal, unless the phase is `Removing`.
                    enum:
                    - Draining
                    - Blocked
                    - Removing
                    type: string
                  remainingReplicas:
                    description: Number of partition replicas that are still on these brokers.
                    format: int32
                    maximum: 2147483647
                    minimum: -2147483648
                    type: integer
                required:
                - brokers
                - message
                - phase
                type: object
              selector:
                description: Label selector for the broker pods.
                type: string
              stableRevisions:
                description: |-
                  Revisions of the nodes when all nodes were last up to date and ready. Nodes return to these
                  revisions without a soak.
                items:
                  type: string
                type: array
              superUsers:
                description: |-
                  Super users on the brokers' client listeners. A name that is removed from the spec remains
                  until every broker has restarted.
                items:
                  type: string
                type: array
              upgrade:
                description: |-
                  The image, the feature level, and whether a rollback is possible. Unset until the brokers
                  have reported their level.
                properties:
                  featureLevel:
                    description: The finalized level of `millrace.version`.
                    format: int32
                    maximum: 2147483647
                    minimum: -2147483648
                    type: integer
                  finalizesAt:
                    description: When `finalizeAfterSeconds` will raise the level, if the cluster stays Ready.
                    format: date-time
                    type: string
                  image:
                    description: The accepted image, which the nodes run or are being updated to.
                    type: string
                  refusedImage:
                    description: The requested image, if it lacks the finalized level.
                    type: string
                  rollbackImage:
                    description: The previous image. While this is set, a rollback to that image is possible.
                    type: string
                  supportedFeatureLevel:
                    description: The highest level that `image` supports. Unset until all nodes run that image.
                    format: int32
                    maximum: 2147483647
                    minimum: -2147483648
                    type: integer
                required:
                - featureLevel
                - image
                type: object
            type: object
        title: KafkaCluster
        type: object
        x-kubernetes-validations:
        - message: metadata.name must consist of at most 36 lowercase letters, digits and dashes, and start with a letter, because Services and pods are named after it
          reason: FieldValueInvalid
          rule: self.metadata.name.size() <= 36 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - fieldPath: .spec
          message: storageClass cannot be changed for existing volumes; restore the previous value, or add a pool with the new class
          reason: FieldValueForbidden
          rule: '!has(oldSelf.status) || !has(oldSelf.status.pools) || oldSelf.status.pools.all(s, !has(s.volumes) || !(has(self.spec.pools) ? self.spec.pools.exists(p, p.name == s.name && (has(p.storage.storageClass) && has(s.volumes.storageClass) && p.storage.storageClass != s.volumes.storageClass)) : s.name == ''broker'' && (has(self.spec.storage) ? (has(self.spec.storage.storageClass) && has(s.volumes.storageClass) && self.spec.storage.storageClass != s.volumes.storageClass) : false)) || (has(oldSelf.spec.pools) ? oldSelf.spec.pools.exists(p, p.name == s.name && (has(p.storage.storageClass) && has(s.volumes.storageClass) && p.storage.storageClass != s.volumes.storageClass)) : s.name == ''broker'' && (has(oldSelf.spec.storage) ? (has(oldSelf.spec.storage.storageClass) && has(s.volumes.storageClass) && oldSelf.spec.storage.storageClass != s.volumes.storageClass) : false)) || !(has(oldSelf.spec.pools) ? oldSelf.spec.pools.exists(p, p.name == s.name && true) : s.name == ''broker'' && (has(oldSelf.spec.storage) ? true : true)))'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
