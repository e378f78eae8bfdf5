# For the server's metrics-port. Give each cluster its own job. With several groups, give each group its own job.
groups:
  - name: hapax
    rules:
      - alert: HapaxDown
        # A target counts as a server if it has had this metric, whatever its job is called. A new pod has a new address,
        # but the same name. While it waits for a machine or a disk it is no target, so the last line looks at the whole job.
        expr: |
          up == 0 and on (job, instance) last_over_time(hapax_uptime_seconds[1d])
          or up == 0 and on (job, namespace, pod) last_over_time(hapax_uptime_seconds{pod!=""}[1d])
          or on (job, namespace) (
            group by (job, namespace) (last_over_time(hapax_uptime_seconds[1d])) unless group by (job, namespace) (hapax_uptime_seconds)
          )
        for: 2m
        annotations:
          summary: "The server {{ or $labels.pod $labels.instance $labels.job }} does not answer. Read its log, and start it again."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/failures.md
      - alert: HapaxRefusesWrites
        # An alarm can come and go between scrapes, as keys expire on a full server. The errors show that case. Those of a
        # quarantine have their own alert.
        expr: |
          sum by (job, instance) (hapax_alarm) > 0
          or sum by (job, instance) (increase(hapax_errors_total{code=~"OOM|MISCONF|NOREPLICAS"}[5m])) > 0
          unless on (job, instance) max_over_time(hapax_quarantined[6m]) == 1
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} refuses new operations. Usually its memory or disk is full. /readyz says why."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/failures.md
      - alert: HapaxDirectoryGone
        expr: hapax_alarm{name="directory_gone"} == 1
        annotations:
          summary: "The data directory of {{ $labels.instance }} was removed or replaced. Do not stop the server: it may have the only copy of the data."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/rescue.md
      - alert: HapaxQuarantined
        expr: max by (job) (hapax_quarantined) == 1
        for: 1m
        annotations:
          summary: "{{ $labels.job }} may have lost data, and begins no operation. Complete the lost operations, and run hapax ops resume."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/restore.md#complete-the-lost-operations
      - alert: HapaxMemoryLow
        # The server decides, as for the warning in its log.
        expr: hapax_memory_warning_percent > 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} uses at least {{ $value | humanize }}% of maxmemory. At the limit, it refuses new operations. Raise the limit."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/sizing.md#how-much-you-need
      - alert: HapaxDiskLow
        expr: hapax_disk_free_bytes and hapax_disk_warning_percent > 0
        for: 10m
        annotations:
          summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free. Add space before writes are refused."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/failures.md#the-disk-is-full
      - alert: HapaxDiskSlow
        # An idle server keeps the duration of its last syncs, however old they are.
        expr: hapax_cluster_disk_slow == 1 or (hapax_log_sync_seconds > 0.1 and rate(hapax_log_syncs_total[5m]) > 0)
        for: 15m
        annotations:
          summary: "The disk of {{ $labels.instance }} syncs slowly, which can delay every write. Check the disk."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/failures.md#a-nodes-disk-is-slow
      - alert: HapaxSnapshotFailed
        expr: hapax_snapshot_failures > 0
        for: 15m
        annotations:
          summary: "The last snapshot of {{ $labels.instance }} has failed. Its data directory grows until one succeeds."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/failures.md#a-snapshot-has-failed
      - alert: HapaxAuditBehind
        expr: hapax_audit_failing == 1 or hapax_audit_lag_bytes > 2^24
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit file, or writes it too slowly. Check the disk of that file."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/security.md#the-audit-file
      - alert: HapaxNoLeader
        expr: max by (job) (hapax_cluster_leads) == 0
        for: 1m
        annotations:
          summary: "No node of {{ $labels.job }} leads, so it accepts no writes. Run hapax cluster status."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/replication.md#when-something-is-broken
      - alert: HapaxNodeDown
        expr: max by (job, node) (hapax_cluster_node_up) == 0
        for: 5m
        annotations:
          summary: "The leader cannot reach {{ $labels.node }}. If another node fails, writes may stop. Run hapax cluster status."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/replication.md#when-something-is-broken
      - alert: HapaxNodeBehind
        expr: max by (job, node) (hapax_cluster_node_behind_records and hapax_cluster_node_up == 1) > 10000
        for: 15m
        annotations:
          summary: "{{ $labels.node }} is {{ $value | humanize }} records behind the leader. Check its disk and the network."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/replication.md#when-something-is-broken
      - alert: HapaxVoteMissing
        # With two voters, writes need both.
        expr: |
          max by (job) (hapax_cluster_votes_missing and hapax_cluster_leads == 1) > 0
          or max by (job) (hapax_cluster_voters and hapax_cluster_leads == 1) == 2
        for: 30m
        annotations:
          summary: "Too few nodes of {{ $labels.job }} vote: one was removed, or a new one has not caught up. If another node fails, writes may stop. Run hapax cluster status."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/replication.md#when-something-is-broken
      - alert: HapaxLeaderUnstable
        # An upgrade and a rollback of three nodes can change the leader six times.
        expr: changes((max by (job) (hapax_cluster_term))[1h:1m]) > 6
        annotations:
          summary: "The leader of {{ $labels.job }} changes often. Check the network and the disks, or raise cluster-node-timeout."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/replication.md#limits
      - alert: HapaxSettingsDiffer
        expr: max by (job) (hapax_cluster_different_settings) > 0
        for: 30m
        annotations:
          summary: "The nodes of {{ $labels.job }} have different settings, users or passwords. Their logs name the differences."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/replication.md#settings
      - alert: HapaxCertificateExpires
        # Automatic renewal usually comes when a third of the lifetime is left, so a short-lived certificate has a shorter limit.
        expr: hapax_certificate_expiry_timestamp_seconds - time() < clamp_max(hapax_certificate_lifetime_seconds / 6, 30 * 24 * 3600)
        for: 5m
        annotations:
          summary: "The certificate of {{ $labels.instance }}, or its CA, expires in {{ $value | humanizeDuration }}. New connections then fail. Renew it."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/rotation.md#a-certificate
      - alert: HapaxGroupDown
        expr: max by (job) (hapax_cluster_slots_unserved + hapax_cluster_groups_silent) > 0
        for: 2m
        annotations:
          summary: "{{ $labels.job }} cannot reach another group, or some slots are not served. Run hapax cluster status."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/groups.md
      - alert: HapaxOperationStuck
        # Raise the limit if your operations take longer.
        expr: max by (job) (hapax_idem_oldest_pending_seconds) > 3600
        for: 5m
        annotations:
          summary: "An operation in strict mode has been pending for {{ $value | humanizeDuration }}. Resolve it before its record expires."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/stuck.md
      - alert: HapaxOutcomeUnknown
        # All nodes of a cluster count the same claims.
        expr: max by (job) (hapax_dedup_unknown_claims) > 0
        for: 1m # a late owner may still settle its claim
        annotations:
          summary: "Held operations with an unknown outcome: {{ $value }}. They do not run again until somebody resolves them."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/stuck.md
      - alert: HapaxOutcomeSoonForgotten
        expr: min by (job) (hapax_dedup_unknown_min_ttl_seconds) < 5 * 24 * 3600 # more than a long weekend
        for: 5m # a reconciler may still settle it
        annotations:
          summary: "An operation with an unknown outcome is forgotten in {{ $value | humanizeDuration }}. After that, a retry runs it again. Resolve it now."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/stuck.md#before-it-is-forgotten
      - alert: HapaxResultFileDamaged
        expr: hapax_result_files_damaged > 0 # each node has its own files
        annotations:
          summary: "Damaged or missing result files on {{ $labels.instance }}: {{ $value }}. Retries of their operations get an error, and backups may lack their results."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/failures.md#a-result-file-is-damaged
      - alert: HapaxPurgeFailed
        expr: hapax_purge_failed == 1 # each node purges its own files
        for: 15m # a node that has caught up purges again
        annotations:
          summary: "The last purge on {{ $labels.instance }} has failed, so erased data may still be on its disk. Its log says why."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/security.md#removing-data-from-the-disk
      - alert: HapaxBackupBehind
        # For backup --follow. If you have stopped that for good, make one backup without --follow.
        # A node keeps its metric when the backup moves to another node, so in a cluster the freshest backup counts.
        expr: |
          hapax_backup_age_seconds > 300 and hapax_backup_continuous == 1
          unless (hapax_cluster_leads and on (job) (hapax_backup_age_seconds <= 300 and hapax_backup_continuous == 1))
        for: 1m
        annotations:
          summary: "The continuous backup is {{ $value | humanizeDuration }} behind. Check that the backup process runs, and that it reaches its mirror."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/backup.md#monitoring
      - alert: HapaxBackupMissing
        # backup --follow makes the first metric appear when it starts, and the second when it first succeeds.
        expr: count by (job) (hapax_backup_continuous) unless count by (job) (hapax_backup_age_seconds)
        for: 15m
        annotations:
          summary: "backup --follow was started, but has never made a backup. Its log says why."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/backup.md#monitoring
      - alert: HapaxBackupGone
        # A node reports only the backups that were made beside it, so the metric vanishes with that node or its directory.
        # An hourly backup gets two hours to reach a new directory. The alert ends a week after the metric vanished.
        expr: |
          group by (job) (hapax_uptime_seconds) and (
            group by (job) (last_over_time(hapax_backup_age_seconds[7d])) unless group by (job) (last_over_time(hapax_backup_age_seconds[2h]))
            or group by (job) (last_over_time(hapax_backup_age_seconds[2h]) and last_over_time(hapax_backup_continuous[2h]) == 1)
            unless group by (job) (hapax_backup_age_seconds)
          )
        for: 15m
        annotations:
          summary: "{{ $labels.job }} had backups, but none of its running servers has one now. Start the backup beside one of them."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/failures.md#a-machine-is-replaced
      - alert: HapaxBackupOld
        # The metric exists from the first backup on. A backup of any node of the job counts, so each group needs its own job.
        expr: min by (job) (hapax_backup_age_seconds) > 3 * 3600 # for hourly backups
        for: 5m
        annotations:
          summary: "The last backup is {{ $value | humanizeDuration }} old. After a restore, all operations since then can run again."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/backup.md#monitoring
