# Prometheus alert rules for Millrace. Load this file with `rule_files`, or let the Helm chart wrap
# it in a PrometheusRule. See docs/operations/monitoring.md, and e2e/broker/monitoring for the
# tests.
#
# Each cluster must have its own `job`, as it does with the operator's PodMonitors. The `namespace`
# and `pod` labels are optional. Aggregations keep `namespace` so that Alertmanager can route by it.
groups:
  - name: millrace-cluster
    rules:
      # The `up` series does not say which jobs are Millrace clusters, so earlier samples identify
      # them. A cluster whose targets have disappeared, as unscheduled pods do, is remembered for an
      # hour. A cluster that still has targets is remembered for a day.
      - alert: MillraceClusterUnavailable
        expr: |
          (
            group by (namespace, job) (last_over_time(millrace_build_info[1h]))
            or
            group by (namespace, job) (last_over_time(millrace_build_info[1d]))
              and on (namespace, job) up
          )
          unless on (namespace, job) millrace_ready == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No broker of the cluster is serving.
          description: >-
            Every broker of {{ $labels.job }} is down, starting or unreachable from Prometheus.
          runbook: docs/operations/runbooks.md#millraceclusterunavailable

      - alert: MillraceBrokerDown
        expr: max by (namespace, job) (millrace_brokers{state="down"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A broker is down.
          description: >-
            {{ $value }} broker(s) of {{ $labels.job }} are down. Another failure may cause an
            outage.
          runbook: docs/operations/runbooks.md#millracebrokerdown

      - alert: MillraceBrokerNotReady
        expr: millrace_ready == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A broker is running but does not serve clients.
          description: >-
            Broker {{ or $labels.pod $labels.instance }} of {{ $labels.job }} has been starting or
            stopping for 15 minutes.
          runbook: docs/operations/runbooks.md#millracebrokernotready

      - alert: MillraceScrapeFailing
        expr: |
          up == 0
          and on (namespace, job) max by (namespace, job) (millrace_brokers{state="down"}) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Prometheus cannot scrape a running broker.
          description: >-
            All brokers of {{ $labels.job }} are up, but {{ or $labels.pod $labels.instance }}
            cannot be scraped. Alerts about that broker cannot fire.
          runbook: docs/operations/runbooks.md#millracescrapefailing

      - alert: MillraceNoActiveController
        expr: sum by (namespace, job) (millrace_metadata_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster has no active controller.
          description: >-
            No broker of {{ $labels.job }} leads the metadata quorum. Topics cannot be changed, and
            no broker can start.
          runbook: docs/operations/runbooks.md#millracenoactivecontroller

      - alert: MillraceMetadataMajorityAtRisk
        expr: |
          max by (namespace, job) (millrace_metadata_voters{state="down"}) > 0
          and
          2 * (max by (namespace, job) (millrace_metadata_voters{state="down"}) + 1)
            >= max by (namespace, job) (sum without (state) (millrace_metadata_voters))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The metadata quorum cannot tolerate another failure.
          description: >-
            {{ $value }} voter(s) of {{ $labels.job }} are down.
          runbook: docs/operations/runbooks.md#millracemetadatamajorityatrisk

      # Every broker counts all partitions of the cluster, so the rule takes the maximum.
      - alert: MillracePartitionsOffline
        expr: max by (namespace, job) (millrace_offline_partitions) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Partitions have no leader.
          description: >-
            {{ $value }} partition(s) of {{ $labels.job }} cannot be read or written.
          runbook: docs/operations/runbooks.md#millracepartitionsoffline

      - alert: MillraceUnderMinIsr
        expr: sum by (namespace, job) (millrace_under_min_isr_partitions) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Partitions reject writes with acks=all.
          description: >-
            {{ $value }} partition(s) of {{ $labels.job }} have fewer in-sync replicas than
            min.insync.replicas.
          runbook: docs/operations/runbooks.md#millraceunderminisr

      - alert: MillraceUnderReplicated
        expr: sum by (namespace, job) (millrace_under_replicated_partitions) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Partitions are under-replicated.
          description: >-
            {{ $value }} partition(s) of {{ $labels.job }} have replicas that are down or behind.
          runbook: docs/operations/runbooks.md#millraceunderreplicated

      - alert: MillraceCatchUpStalled
        expr: millrace_catch_ups_stalled > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Followers are not catching up.
          description: >-
            Snapshot transfers from {{ or $labels.pod $labels.instance }} of {{ $labels.job }} bring
            {{ $value }} follower(s) no closer. The reason is {{ $labels.reason }}.
          runbook: docs/operations/runbooks.md#millracecatchupstalled

      # A move by the balancer can cause two elections.
      - alert: MillraceFrequentElections
        expr: |
          sum by (namespace, job) (rate(millrace_leader_elections_total[10m])) > 0.2
          and
          max by (namespace, job) (millrace_brokers{state="down"}) == 0
          unless
          sum by (namespace, job) (rate(millrace_balancer_moves_total[10m])) > 0.1
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: Leaders keep changing although all brokers are up.
          description: >-
            {{ $labels.job }} has {{ $value | humanize }} leader elections per second.
          runbook: docs/operations/runbooks.md#millracefrequentelections

      - alert: MillraceUncleanElection
        expr: sum by (namespace, job) (increase(millrace_unclean_leader_elections_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: An unclean leader election may have lost records.
          description: >-
            An administrator ran an unclean election in {{ $labels.job }} in the last 15 minutes.
          runbook: docs/operations/runbooks.md#millraceuncleanelection

      # During a reassignment, the preferred replica may be one that is still being filled.
      - alert: MillraceLeaderImbalance
        expr: |
          sum by (namespace, job) (millrace_preferred_replica_imbalance_partitions) > 0
          unless on (namespace, job) millrace_reassignments > 0
        for: 30m
        labels: { severity: info }
        annotations:
          summary: Partitions are not led by their preferred replicas.
          description: >-
            {{ $value }} partition(s) of {{ $labels.job }} have another leader, so the load may be
            uneven.
          runbook: docs/operations/runbooks.md#millraceleaderimbalance

      # Only the active controller reports a value other than 0.
      - alert: MillraceBalancerBlocked
        expr: max by (namespace, job) (millrace_balancer_blocked_replicas) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Replicas cannot leave a draining or dead broker.
          description: >-
            {{ $value }} replica(s) of {{ $labels.job }} have no broker to move to, or no leader to
            be copied from.
          runbook: docs/operations/runbooks.md#millracebalancerblocked

      - alert: MillracePeerMessagesDropped
        expr: rate(millrace_peer_dropped_messages_total[5m]) > 0 and millrace_peer_up == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Raft messages to a connected broker are dropped.
          description: >-
            The queue from {{ or $labels.pod $labels.instance }} of {{ $labels.job }} to broker
            {{ $labels.broker }} keeps overflowing.
          runbook: docs/operations/runbooks.md#millracepeermessagesdropped

  - name: millrace-storage
    rules:
      - alert: MillraceLogDirectoryOffline
        expr: millrace_directory_online == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A log directory has failed.
          description: >-
            {{ $labels.directory }} on {{ or $labels.pod $labels.instance }} of {{ $labels.job }} is
            offline, with all its replicas.
          runbook: docs/operations/runbooks.md#millracelogdirectoryoffline

      - alert: MillraceDiskFull
        expr: millrace_directory_has_free_space == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A log directory rejects new records.
          description: >-
            {{ $labels.directory }} on {{ or $labels.pod $labels.instance }} of {{ $labels.job }}
            has less free space than millrace.min.free.bytes.
          runbook: docs/operations/runbooks.md#millracediskfull

      # The first condition ignores a disk that is less than half full, where retention may not have
      # started yet. 512 MiB is the default of millrace.min.free.bytes.
      - alert: MillraceDiskFilling
        expr: |
          millrace_directory_free_bytes < millrace_column_family_size_bytes + millrace_log_size_bytes
          and
          predict_linear(millrace_directory_free_bytes[1h], 6 * 3600) < 512 * 1024 * 1024
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: A disk will be full within six hours.
          description: >-
            {{ $labels.directory }} on {{ or $labels.pod $labels.instance }} of {{ $labels.job }}
            has {{ $value | humanize1024 }}B left.
          runbook: docs/operations/runbooks.md#millracediskfilling

      - alert: MillraceBrokerSick
        expr: millrace_broker_symptom == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A broker is up, but sick.
          description: >-
            {{ or $labels.pod $labels.instance }} of {{ $labels.job }} has the symptom
            {{ $labels.symptom }}.
          runbook: docs/operations/runbooks.md#millracebrokersick

      - alert: MillraceSlowDisk
        expr: histogram_quantile(0.99, rate(millrace_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Syncs are slow on a disk.
          description: >-
            The 99th percentile of syncs in {{ $labels.directory }} on
            {{ or $labels.pod $labels.instance }} of {{ $labels.job }} is
            {{ $value | humanizeDuration }}.
          runbook: docs/operations/runbooks.md#millraceslowdisk

      # A backlog of 16 MiB limits each connection to 256 MiB/s, and every 8 MiB more halve that.
      - alert: MillraceProducersSlowed
        expr: avg_over_time(millrace_log_backlog_bytes[5m]) > 16 * 1024 * 1024
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The busiest producers are slowed down, because a disk cannot keep up.
          description: >-
            Writes to {{ $labels.directory }} on {{ or $labels.pod $labels.instance }} of
            {{ $labels.job }} are {{ $value | humanize1024 }}B too far ahead of sealing.
          runbook: docs/operations/runbooks.md#millraceproducersslowed

      - alert: MillraceWritesStalled
        expr: rate(millrace_log_stall_duration_seconds_sum[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: More data arrives than a disk can sustain.
          description: >-
            Writes to {{ $labels.directory }} on {{ or $labels.pod $labels.instance }} of
            {{ $labels.job }} wait {{ $value | humanizeDuration }} per second for space in the
            shared log.
          runbook: docs/operations/runbooks.md#millracewritesstalled

      - alert: MillraceReplicasOffline
        expr: millrace_partitions{state="offline"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Replicas are offline.
          description: >-
            {{ $value }} replica(s) on {{ or $labels.pod $labels.instance }} of {{ $labels.job }}
            are corrupt, have violated an invariant, or are in a failed log directory.
          runbook: docs/operations/runbooks.md#millracereplicasoffline

      - alert: MillraceReplicaRebuilt
        expr: increase(millrace_replicas_rebuilt_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: A broker found a corrupt replica.
          description: >-
            {{ or $labels.pod $labels.instance }} of {{ $labels.job }} rebuilt a replica in the last
            hour. Its disk or memory may be faulty.
          runbook: docs/operations/runbooks.md#millracereplicarebuilt

      - alert: MillraceDamagedRecords
        expr: millrace_damaged_runs > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: A broker cannot repair damaged records.
          description: >-
            {{ $labels.directory }} on {{ or $labels.pod $labels.instance }} of {{ $labels.job }}
            has {{ $value }} damaged file(s) that the other replicas have not replaced.
          runbook: docs/operations/runbooks.md#millracedamagedrecords

      - alert: MillraceDamageFound
        expr: increase(millrace_damaged_runs_found_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: A broker found a damaged file.
          description: >-
            {{ $labels.directory }} on {{ or $labels.pod $labels.instance }} of {{ $labels.job }}
            had a damaged file in the last hour. Its disk or memory may be faulty.
          runbook: docs/operations/runbooks.md#millracedamagefound

      - alert: MillraceReplicasPaused
        expr: millrace_directory_paused_replicas > 0 and millrace_directory_has_free_space == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Followers wait for disk space.
          description: >-
            {{ $value }} replica(s) in {{ $labels.directory }} on
            {{ or $labels.pod $labels.instance }} of {{ $labels.job }} lack more records than the
            disk has room for.
          runbook: docs/operations/runbooks.md#millracereplicaspaused

      - alert: MillraceStrayReplicas
        expr: millrace_stray_replicas > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A broker keeps replicas that the metadata does not account for.
          description: >-
            {{ $value }} replica(s) on {{ or $labels.pod $labels.instance }} of {{ $labels.job }}
            must be adopted or deleted.
          runbook: docs/operations/runbooks.md#millracestrayreplicas

      - alert: MillraceErasureOverdue
        expr: >-
          millrace_erasure_pending_age_seconds
          > ignoring (directory) group_left () millrace_erasure_delay_seconds
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Removed records stay on disk for longer than the erase delay.
          description: >-
            {{ $labels.directory }} on {{ or $labels.pod $labels.instance }} of {{ $labels.job }}
            may still hold records that were removed {{ $value | humanizeDuration }} ago.
          runbook: docs/operations/runbooks.md#millraceerasureoverdue

  # Only brokers with tiered storage report these metrics.
  - name: millrace-tiered-storage
    rules:
      - alert: MillraceRemoteStorageUnreachable
        expr: millrace_remote_storage_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A broker cannot use the bucket of tiered storage.
          description: >-
            {{ or $labels.pod $labels.instance }} of {{ $labels.job }} cannot write, read, list or
            delete objects. Uploads and reads of remote records may fail.
          runbook: docs/operations/runbooks.md#millraceremotestorageunreachable

      # The rule uses the delay, because the normal lag in bytes grows with the partition count.
      - alert: MillraceRemoteUploadDelayed
        expr: millrace_remote_upload_delay_seconds > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Uploads to tiered storage are falling behind.
          description: >-
            A partition on {{ or $labels.pod $labels.instance }} of {{ $labels.job }} has been due
            for an upload for {{ $value | humanizeDuration }}. Its records stay on the local disks.
          runbook: docs/operations/runbooks.md#millraceremoteuploaddelayed

      # Only the active controller has the age, so the rule drops the labels that change with it.
      - alert: MillraceRestorePointOverdue
        expr: |
          max by (namespace, job) (millrace_restore_point_age_seconds)
            > max by (namespace, job) (millrace_restore_point_max_age_seconds)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The backup in the bucket is out of date.
          description: >-
            The newest complete restore point of {{ $labels.job }} is
            {{ $value | humanizeDuration }} old. `millracectl cluster health` says why.
          runbook: docs/operations/runbooks.md#millracerestorepointoverdue

      # Only a failed download keeps records from consumers.
      - alert: MillraceRemoteObjectUnreadable
        expr: |
          sum by (namespace, job, reason) (
            increase(millrace_remote_errors_total{operation="download", reason=~"missing|corrupt"}[15m])
          ) > 0
        labels: { severity: critical }
        annotations:
          summary: An object in tiered storage is missing or corrupt.
          description: >-
            A broker of {{ $labels.job }} found a {{ $labels.reason }} object in the last 15
            minutes. Consumers cannot read past it.
          runbook: docs/operations/runbooks.md#millraceremoteobjectunreadable

  - name: millrace-mirroring
    rules:
      # The target's brokers measure this time, so it also grows while no copier runs.
      - alert: MillraceMirrorLag
        expr: max by (namespace, job) (millrace_mirror_behind_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A mirror topic is behind its source.
          description: >-
            A mirror partition of {{ $labels.job }} has not caught up with its source for
            {{ $value | humanizeDuration }}.
          runbook: docs/operations/runbooks.md#millracemirrorlag

      - alert: MillraceMirrorIncomplete
        expr: |
          sum by (namespace, job) (millrace_mirror_partitions{state="pending"}) > 0
          or sum by (namespace, job) (rate(millrace_copier_errors_total[2m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Some topics, partitions or groups are not being mirrored.
          description: >-
            {{ $labels.job }} has mirror partitions without a copier, or a copier that keeps failing.
          runbook: docs/operations/runbooks.md#millracemirrorincomplete

      - alert: MillraceMirrorStopped
        expr: sum by (namespace, job) (millrace_mirror_partitions{state="stopped"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A mirror partition can no longer follow its source.
          description: >-
            {{ $value }} mirror partitions of {{ $labels.job }} have stopped.
          runbook: docs/operations/runbooks.md#millracemirrorstopped

  - name: millrace-connect
    rules:
      - alert: MillraceConnectTopicPaused
        expr: max by (namespace, job, connector, topic) (millrace_connect_topic_paused) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A topic is not being written to its Iceberg table.
          description: >-
            Connector {{ $labels.connector }} has paused or stopped topic {{ $labels.topic }} for
            ten minutes. The task's trace names the cause.
          runbook: docs/operations/runbooks.md#millraceconnecttopicpaused

      # A record normally waits for up to one commit interval.
      - alert: MillraceConnectTableBehind
        expr: |
          max by (namespace, job, connector, topic) (
            millrace_connect_topic_uncommitted_age_seconds
              > 2 * millrace_connect_topic_commit_interval_seconds + 900
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: An Iceberg table is behind its topic.
          description: >-
            A record of topic {{ $labels.topic }} has waited for
            {{ $value | humanizeDuration }} to be committed by connector {{ $labels.connector }}.
          runbook: docs/operations/runbooks.md#millraceconnecttablebehind

      # A task that has failed, or cannot connect, has no metrics of its topics.
      - alert: MillraceConnectTaskDown
        expr: |
          max by (namespace, job, connector) (
            (millrace_connect_task_failed + millrace_connect_task_retrying)
              unless on (namespace, job, instance, connector, task) millrace_connect_topic_paused == 1
          ) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A task of a native connector copies no records.
          description: >-
            A task of connector {{ $labels.connector }} has been failed or retrying for ten minutes.
          runbook: docs/operations/runbooks.md#millraceconnecttaskdown

  - name: millrace-clients
    rules:
      - alert: MillraceConsumerLagGrowing
        expr: |
          sum by (namespace, job, group, topic) (millrace_group_lag_records) > 1000
          and
          sum by (namespace, job, group, topic) (millrace_group_lag_records)
            > sum by (namespace, job, group, topic) (millrace_group_lag_records offset 15m)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A consumer group keeps falling behind.
          description: >-
            Group {{ $labels.group }} of {{ $labels.job }} is {{ $value | humanize }} records behind
            on topic {{ $labels.topic }}.
          runbook: docs/operations/runbooks.md#millraceconsumerlaggrowing

      # This rule finds the late groups that the other lag alerts miss, as on a quiet topic. It skips
      # a group that is catching up, and a group that is over a day late and probably abandoned.
      - alert: MillraceConsumerLate
        expr: |
          max by (namespace, job, group, topic) (millrace_group_lag_seconds) > 900 < 86400
          unless
          max by (namespace, job, group, topic) (millrace_group_lag_seconds)
            < 0.9 * max by (namespace, job, group, topic) (millrace_group_lag_seconds offset 15m)
          unless on (namespace, job, group, topic)
          ALERTS{alertname=~"Millrace(.*LagGrowing|UnreadRecordsExpiring)", alertstate="firing"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A group leaves records unread for a long time.
          description: >-
            The oldest record of topic {{ $labels.topic }} that group {{ $labels.group }} of
            {{ $labels.job }} has not finished is {{ $value | humanizeDuration }} old.
          runbook: docs/operations/runbooks.md#millraceconsumerlate

      # A group that was already losing records a day ago counts as abandoned.
      - alert: MillraceUnreadRecordsExpiring
        expr: |
          max by (namespace, job, group, topic) (millrace_group_retention_used_ratio) >= 0.8
          unless on (namespace, job, group, topic)
          max_over_time(millrace_group_retention_used_ratio[1h] offset 1d) >= 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Retention is about to delete records that a group has not read.
          description: >-
            The records that group {{ $labels.group }} of {{ $labels.job }} has not read take
            {{ $value | humanizePercentage }} of the retention of topic {{ $labels.topic }}.
          runbook: docs/operations/runbooks.md#millraceunreadrecordsexpiring

      # The rule tests the duration, because a rolling deployment causes any number of rebalances. A
      # consumer that exceeds the default max.poll.interval.ms causes only two in about five minutes.
      - alert: MillraceGroupKeepsRebalancing
        expr: sum by (namespace, job, group) (increase(millrace_group_rebalances_total[10m])) >= 2
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: A group has kept rebalancing for half an hour.
          description: >-
            Group {{ $labels.group }} of {{ $labels.job }} has rebalanced about
            {{ $value | printf "%.0f" }} times in the last 10 minutes.
          runbook: docs/operations/runbooks.md#millracegroupkeepsrebalancing

      - alert: MillraceConsumerLagUnknown
        expr: |
          sum by (namespace, job) (
            millrace_group_lag_unknown_offsets > 0
            or millrace_share_group_lag_unknown_partitions > 0
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The reported consumer lag leaves out partitions.
          description: >-
            The lag of {{ $value }} partition(s) of consumer or share groups in {{ $labels.job }} is
            unknown, so the lag alerts may resolve or fail to fire.
          runbook: docs/operations/runbooks.md#millraceconsumerlagunknown

      - alert: MillraceShareGroupLagGrowing
        expr: |
          sum by (namespace, job, group, topic) (millrace_share_group_lag_records) > 1000
          and
          sum by (namespace, job, group, topic) (millrace_share_group_lag_records)
            > sum by (namespace, job, group, topic) (millrace_share_group_lag_records offset 15m)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The backlog of a share group keeps growing.
          description: >-
            Share group {{ $labels.group }} of {{ $labels.job }} has {{ $value | humanize }}
            unfinished records in topic {{ $labels.topic }}.
          runbook: docs/operations/runbooks.md#millracesharegrouplaggrowing

      - alert: MillraceShareRecordsDeleted
        expr: sum by (namespace, job) (increase(millrace_share_deleted_records_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Records were deleted before a share group had finished them.
          description: >-
            Retention or DeleteRecords removed unfinished records of a queue in {{ $labels.job }}.
          runbook: docs/operations/runbooks.md#millracesharerecordsdeleted

      - alert: MillraceDeadLettersBlocked
        expr: sum by (namespace, job) (millrace_share_blocked_dead_letters) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A dead-letter topic cannot be written.
          description: >-
            {{ $value }} failed record(s) in {{ $labels.job }} wait for a dead-letter topic, and
            hold up their share group.
          runbook: docs/operations/runbooks.md#millracedeadlettersblocked

      # 900 seconds is the default of transaction.max.timeout.ms.
      - alert: MillraceTransactionStuck
        expr: millrace_oldest_transaction_age_seconds > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A transaction has outlived the longest timeout.
          description: >-
            {{ or $labels.pod $labels.instance }} of {{ $labels.job }} coordinates a transaction
            that began {{ $value | humanizeDuration }} ago.
          runbook: docs/operations/runbooks.md#millracetransactionstuck

      # A busy partition always has an open transaction, but its lag falls at every commit. `resets`
      # counts those decreases.
      - alert: MillraceHangingTransaction
        expr: |
          millrace_last_stable_offset_lag_records > 0
          and resets(millrace_last_stable_offset_lag_records[5m]) == 0
          unless on (namespace, job) millrace_oldest_transaction_age_seconds > 900
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: A partition has an open transaction that no coordinator is ending.
          description: >-
            A partition on {{ or $labels.pod $labels.instance }} of {{ $labels.job }} hides
            {{ $value | humanize }} records from read_committed consumers.
          runbook: docs/operations/runbooks.md#millracehangingtransaction

      - alert: MillraceAuthenticationFailures
        expr: sum by (namespace, job, listener) (rate(millrace_logins_failed_total[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Clients keep failing to authenticate.
          description: >-
            {{ $value | humanize }} handshakes per second fail on listener {{ $labels.listener }} of
            {{ $labels.job }}.
          runbook: docs/operations/runbooks.md#millraceauthenticationfailures

      - alert: MillraceAuthorizationDenials
        expr: |
          sum by (namespace, job, listener) (rate(millrace_authorization_denials_total[5m])) > 0.1
        for: 15m
        labels: { severity: info }
        annotations:
          summary: ACLs keep denying operations.
          description: >-
            {{ $value | humanize }} operations per second are denied on listener
            {{ $labels.listener }} of {{ $labels.job }}.
          runbook: docs/operations/runbooks.md#millraceauthorizationdenials

      - alert: MillraceCertificateExpiring
        expr: millrace_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A certificate expires within seven days.
          description: >-
            The certificate of listener {{ $labels.listener }} on
            {{ or $labels.pod $labels.instance }} of {{ $labels.job }} has
            {{ $value | humanizeDuration }} left.
          runbook: docs/operations/runbooks.md#millracecertificateexpiring

      - alert: MillraceCertificateExpiryImminent
        expr: millrace_certificate_expiry_timestamp_seconds - time() < 86400
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A certificate expires within a day, or has expired.
          description: >-
            The certificate of listener {{ $labels.listener }} on
            {{ or $labels.pod $labels.instance }} of {{ $labels.job }} has
            {{ $value | humanizeDuration }} left.
          runbook: docs/operations/runbooks.md#millracecertificateexpiryimminent

      - alert: MillraceRevocationListNotLoaded
        expr: millrace_revocation_list_loaded == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A broker cannot load its certificate revocation lists.
          description: >-
            Listener {{ $labels.listener }} on {{ or $labels.pod $labels.instance }} of
            {{ $labels.job }} keeps its previous lists, and accepts certificates that were revoked
            since.
          runbook: docs/operations/runbooks.md#millracerevocationlistnotloaded

      - alert: MillraceRevocationListOutdated
        expr: time() - millrace_revocation_list_next_update_timestamp_seconds > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A certificate revocation list is outdated.
          description: >-
            A list of listener {{ $labels.listener }} on {{ or $labels.pod $labels.instance }} of
            {{ $labels.job }} was due to be replaced {{ $value | humanizeDuration }} ago.
          runbook: docs/operations/runbooks.md#millracerevocationlistoutdated

      - alert: MillraceLimitReached
        expr: rate(millrace_limit_refusals_total[5m]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A broker refuses clients because it has reached a limit.
          description: >-
            The limit {{ $labels.limit }} on {{ or $labels.pod $labels.instance }} of
            {{ $labels.job }} has refused connections or requests.
          runbook: docs/operations/runbooks.md#millracelimitreached

      # Tenants together can fill seven eighths of a pool, and this is 80% of that. Clients work
      # without the excluded pools.
      - alert: MillracePoolNearlyFull
        expr: millrace_pool_used{pool!~"fetch_session.*|telemetry_.*"} / millrace_pool_capacity > 0.7
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A pool that all principals share is nearly full.
          description: >-
            {{ $value | humanizePercentage }} of {{ $labels.pool }} is in use on
            {{ or $labels.pod $labels.instance }} of {{ $labels.job }}.
          runbook: docs/operations/runbooks.md#millracepoolnearlyfull

      - alert: MillracePrincipalNearItsAllowance
        expr: >-
          millrace_pool_held{pool!~"fetch_session.*|telemetry_.*", principal=~"User:.*"}
          / millrace_pool_allowance > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: One principal has nearly used up its allowance of a shared pool.
          description: >-
            {{ $labels.principal }} holds {{ $value | humanizePercentage }} of its allowance of
            {{ $labels.pool }} on {{ or $labels.pod $labels.instance }} of {{ $labels.job }}.
          runbook: docs/operations/runbooks.md#millraceprincipalnearitsallowance

  - name: millrace-operator
    rules:
      # Unlike `absent`, this stays quiet where no operator has been scraped, as outside Kubernetes.
      - alert: MillraceOperatorDown
        expr: |
          group by (namespace, job) (last_over_time(millrace_operator_leader[1d]))
          unless on (namespace, job) millrace_operator_leader == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: No operator is active.
          description: >-
            No replica of {{ $labels.job }} holds the leader lease. Brokers keep running, but
            changes to KafkaClusters and KafkaTopics are not applied.
          runbook: docs/operations/runbooks.md#millraceoperatordown

      - alert: MillraceNamespaceIgnored
        expr: max by (namespace, job) (millrace_operator_ignored_namespaces) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The operator has no rights in a namespace that it should watch.
          description: >-
            {{ $labels.job }} ignores the resources in {{ $value }} of its namespaces.
          runbook: docs/operations/runbooks.md#millracenamespaceignored

      - alert: MillraceOperatorReconcileErrors
        expr: |
          sum by (namespace, job, kind) (
            increase(millrace_operator_reconciles_total{outcome="failed"}[10m])
          ) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Reconciles keep failing.
          description: >-
            {{ $labels.job }} has failed to reconcile {{ $labels.kind }} objects for 15 minutes.
          runbook: docs/operations/runbooks.md#millraceoperatorreconcileerrors

      - alert: MillraceClusterStalled
        expr: max by (namespace, job, kafka_cluster) (millrace_operator_cluster_stalled) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: A KafkaCluster cannot reach its spec.
          description: >-
            KafkaCluster {{ $labels.kafka_cluster }} has been stalled for 30 minutes. Its Ready
            condition names the cause.
          runbook: docs/operations/runbooks.md#millraceclusterstalled

      # Managed Kubernetes services may stop waiting for a drain after an hour.
      - alert: MillraceEvictionsBlocked
        expr: |
          max by (namespace, job, kafka_cluster) (millrace_operator_cluster_evictions_blocked) == 1
        for: 45m
        labels: { severity: warning }
        annotations:
          summary: Nodes with brokers cannot be drained.
          description: >-
            The disruption budget of KafkaCluster {{ $labels.kafka_cluster }} has allowed no
            eviction for 45 minutes.
          runbook: docs/operations/runbooks.md#millraceevictionsblocked

      - alert: MillraceNodeLossUnsafe
        expr: |
          max by (namespace, job, kafka_cluster) (millrace_operator_cluster_node_loss_unsafe) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: A cluster would not survive the loss of one Kubernetes node.
          description: >-
            KafkaCluster {{ $labels.kafka_cluster }} depends on a single node. Its
            SurvivesNodeLoss condition names the cause.
          runbook: docs/operations/runbooks.md#millracenodelossunsafe

      - alert: MillraceZoneLossUnsafe
        expr: |
          max by (namespace, job, kafka_cluster) (millrace_operator_cluster_zone_loss_unsafe) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: A cluster would not survive the loss of one zone.
          description: >-
            KafkaCluster {{ $labels.kafka_cluster }} depends on a single zone. Its
            SurvivesZoneLoss condition names the cause.
          runbook: docs/operations/runbooks.md#millracezonelossunsafe
