# For promtool test rules. Each test lists all alerts that have fired in an hour. A series has one value a minute.
rule_files: [../../deploy/alerts.yaml]
tests:
  - name: rolling restarts, a full cache, an idle disk, and another program that is down
    interval: 1m
    input_series:
      - {series: 'up{instance="other"}', values: '0x60'}
      - {series: 'up', values: '1x9 0 1x50'}
      - {series: 'hapax_uptime_seconds', values: '0+60x60'}
      - {series: 'hapax_cluster_leads{instance="a"}', values: '1x9 0x50'}
      - {series: 'hapax_cluster_leads{instance="b"}', values: '0x10 1x49'}
      - {series: 'hapax_cluster_node_up', values: '1x9 0x2 1x47'}
      - {series: 'hapax_cluster_node_behind_records', values: '9x9 90000x5 9x44'}
      - {series: 'hapax_cluster_term', values: '1+1x6 7x53'}
      - {series: 'hapax_cluster_votes_missing{instance="a"}', values: '1x60'}
      - {series: 'hapax_cluster_votes_missing{instance="b"}', values: '1x20 0x39'}
      - {series: 'hapax_cluster_voters{instance="a"}', values: '2x60'}
      - {series: 'hapax_cluster_voters{instance="b"}', values: '2x20 3x39'}
      - {series: 'hapax_cluster_different_settings', values: '1x15 0x44'}
      - {series: 'hapax_errors_total{code="READONLY"}', values: '0+1x60'}
      - {series: 'hapax_errors_total{code="OOM"}', values: '7x60'}
      - {series: 'hapax_disk_free_bytes', values: '900000000x60'}
      - {series: 'hapax_log_sync_seconds', values: '0.2x60'}
      - {series: 'hapax_log_syncs_total', values: '3x60'}
    promql_expr_test:
      - expr: &fired count by (alertname) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples: []
  - interval: 1m
    input_series:
      - {series: 'up', values: '1 0x60'}
      - {series: 'hapax_uptime_seconds', values: '9 stale'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxDown"}', value: 1}]}]
  - name: a new pod with a new address never starts
    interval: 1m
    input_series:
      - {series: 'up{job="h", instance="old", pod="hapax-0"}', values: '1 1 stale'}
      - {series: 'hapax_uptime_seconds{job="h", instance="old", pod="hapax-0"}', values: '9 9 stale'}
      - {series: 'up{job="h", instance="new", pod="hapax-0"}', values: '_ _ 0x58'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxDown"}', value: 1}]}]
  - name: the same beside another server of the job
    interval: 1m
    input_series:
      - {series: 'up{job="h", instance="old", pod="hapax-0"}', values: '1 1 stale'}
      - {series: 'hapax_uptime_seconds{job="h", instance="old", pod="hapax-0"}', values: '9 9 stale'}
      - {series: 'hapax_uptime_seconds{job="h", instance="other", pod="other-0"}', values: '9x60'}
      - {series: 'up{job="h", instance="new", pod="hapax-0"}', values: '_ _ 0x58'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxDown"}', value: 1}]}]
  - name: a new pod gets no machine, and so no address
    interval: 1m
    input_series:
      - {series: 'up{job="h", instance="old", pod="hapax-0"}', values: '1 1 stale'}
      - {series: 'hapax_uptime_seconds{job="h", instance="old", pod="hapax-0"}', values: '9 9 stale'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxDown"}', value: 1}]}]
  - name: a new pod starts
    interval: 1m
    input_series:
      - {series: 'up{job="h", instance="old", pod="hapax-0"}', values: '1 1 stale'}
      - {series: 'hapax_uptime_seconds{job="h", instance="old", pod="hapax-0"}', values: '9 9 stale'}
      - {series: 'up{job="h", instance="new", pod="hapax-0"}', values: '_ _ 0 1x57'}
      - {series: 'hapax_uptime_seconds{job="h", instance="new", pod="hapax-0"}', values: '_ _ _ 9x57'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: []}]
  - name: a server is removed, and another is not installed yet
    interval: 1m
    input_series:
      - {series: 'up{job="h", instance="old", pod="hapax-0"}', values: '1 1 stale'}
      - {series: 'hapax_uptime_seconds{job="h", instance="old", pod="hapax-0"}', values: '9 9 stale'}
      - {series: 'hapax_uptime_seconds{job="h", instance="other", pod="other-0"}', values: '9x60'}
      - {series: 'up{job="h", instance="later"}', values: '0x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: []}]
  - name: a certificate for two years has 29 days left
    interval: 1m
    input_series:
      - {series: 'hapax_certificate_expiry_timestamp_seconds', values: '2505600x60'}
      - {series: 'hapax_certificate_lifetime_seconds', values: '63072000x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxCertificateExpires"}', value: 1}]}]
  - name: one for two years has 31 days left, and one for a day has 8 hours
    interval: 1m
    input_series:
      - {series: 'hapax_certificate_expiry_timestamp_seconds{instance="a"}', values: '2678400x60'}
      - {series: 'hapax_certificate_lifetime_seconds{instance="a"}', values: '63072000x60'}
      - {series: 'hapax_certificate_expiry_timestamp_seconds{instance="b"}', values: '28800x60'}
      - {series: 'hapax_certificate_lifetime_seconds{instance="b"}', values: '86400x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: []}]
  - interval: 1m
    input_series:
      - {series: 'hapax_alarm{name="disk_full"}', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxRefusesWrites"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_alarm{name="directory_gone"}', values: '0x30 1 0x28'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxDirectoryGone"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_quarantined', values: '1x30 0x30'}
      - {series: 'hapax_errors_total{code="MISCONF"}', values: '0+1x30 30x30'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxQuarantined"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_errors_total{code="OOM"}', values: '0+1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxRefusesWrites"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_cluster_disk_slow', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxDiskSlow"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_log_sync_seconds', values: '0.2x60'}
      - {series: 'hapax_log_syncs_total', values: '0+9x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxDiskSlow"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_snapshot_failures', values: '2x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxSnapshotFailed"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_audit_failing', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxAuditBehind"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_audit_lag_bytes', values: '30000000x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxAuditBehind"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_cluster_leads{instance="a"}', values: '0x60'}
      - {series: 'hapax_cluster_leads{instance="b"}', values: '0x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxNoLeader"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_cluster_node_up{node="a"}', values: '1x60'}
      - {series: 'hapax_cluster_node_up{node="b"}', values: '0x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxNodeDown"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_cluster_node_up', values: '1x60'}
      - {series: 'hapax_cluster_node_behind_records', values: '50000x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxNodeBehind"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_cluster_leads', values: '1x60'}
      - {series: 'hapax_cluster_votes_missing', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxVoteMissing"}', value: 1}]}]
  - name: a node was removed without a successor
    interval: 1m
    input_series:
      - {series: 'hapax_cluster_leads', values: '1x60'}
      - {series: 'hapax_cluster_votes_missing', values: '0x60'}
      - {series: 'hapax_cluster_voters', values: '3 2x59'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxVoteMissing"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_cluster_term', values: '1+1x9 10x50'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxLeaderUnstable"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_cluster_different_settings', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxSettingsDiffer"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_cluster_slots_unserved', values: '0x60'}
      - {series: 'hapax_cluster_groups_silent', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxGroupDown"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_cluster_slots_unserved', values: '1x60'}
      - {series: 'hapax_cluster_groups_silent', values: '0x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxGroupDown"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_idem_oldest_pending_seconds', values: '3000+60x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxOperationStuck"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_dedup_unknown_claims', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxOutcomeUnknown"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_dedup_unknown_min_ttl_seconds', values: '86400x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxOutcomeSoonForgotten"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_result_files_damaged', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxResultFileDamaged"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_purge_failed', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxPurgeFailed"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_backup_age_seconds', values: '0+60x60'}
      - {series: 'hapax_backup_continuous', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxBackupBehind"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_backup_continuous', values: '1x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxBackupMissing"}', value: 1}]}]
  - interval: 1m
    input_series:
      - {series: 'hapax_backup_age_seconds', values: '10000+60x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="HapaxBackupOld"}', value: 1}]}]
  - name: the backup of a cluster has moved to another node, but a standalone server needs its own
    interval: 1m
    input_series:
      - {series: 'hapax_backup_age_seconds{job="cluster", instance="a"}', values: '0+60x60'}
      - {series: 'hapax_backup_continuous{job="cluster", instance="a"}', values: '1x60'}
      - {series: 'hapax_cluster_leads{job="cluster", instance="a"}', values: '1x60'}
      - {series: 'hapax_backup_age_seconds{job="cluster", instance="b"}', values: '8x60'}
      - {series: 'hapax_backup_continuous{job="cluster", instance="b"}', values: '1x60'}
      - {series: 'hapax_backup_age_seconds{job="alone", instance="c"}', values: '0+60x60'}
      - {series: 'hapax_backup_continuous{job="alone", instance="c"}', values: '1x60'}
      - {series: 'hapax_backup_age_seconds{job="alone", instance="d"}', values: '8x60'}
      - {series: 'hapax_backup_continuous{job="alone", instance="d"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS)
        eval_time: 1h
        exp_samples: [{labels: '{alertname="HapaxBackupBehind", instance="c"}', value: 1}]
  - name: the machine that makes the backups is replaced
    interval: 1m
    input_series:
      - {series: 'hapax_uptime_seconds{job="continuous", instance="b"}', values: '1x400'}
      - {series: 'hapax_backup_age_seconds{job="continuous", instance="a"}', values: '1x9 stale'}
      - {series: 'hapax_backup_continuous{job="continuous", instance="a"}', values: '1x9 stale'}
      - {series: 'hapax_uptime_seconds{job="hourly", instance="b"}', values: '1x400'}
      - {series: 'hapax_backup_age_seconds{job="hourly", instance="a"}', values: '0+60x9 stale'}
      - {series: 'hapax_backup_continuous{job="hourly", instance="a"}', values: '0x9 stale'}
    promql_expr_test:
      - {expr: *fired, eval_time: 30m, exp_samples: [{labels: '{alertname="HapaxBackupGone"}', value: 1}]}
      - expr: count by (job) (count_over_time(ALERTS{alertstate="firing"}[3h]) >= 180)
        eval_time: 6h
        exp_samples: [{labels: '{job="continuous"}', value: 1}, {labels: '{job="hourly"}', value: 1}]
      - {expr: 'count(last_over_time(ALERTS{job="continuous", alertstate="pending"}[5h]))', eval_time: 6h, exp_samples: []}
  - name: backups move to another node or reach a new directory, a job never had any, and a job is removed
    interval: 1m
    input_series:
      - {series: 'hapax_uptime_seconds{job="moves", instance="b"}', values: '1x300'}
      - {series: 'hapax_backup_age_seconds{job="moves", instance="a"}', values: '1x9 stale'}
      - {series: 'hapax_backup_continuous{job="moves", instance="a"}', values: '1x9 stale'}
      - {series: 'hapax_backup_age_seconds{job="moves", instance="b"}', values: '_x20 1x280'}
      - {series: 'hapax_backup_continuous{job="moves", instance="b"}', values: '_x20 1x280'}
      - {series: 'hapax_uptime_seconds{job="hourly"}', values: '1x300'}
      - {series: 'hapax_backup_age_seconds{job="hourly"}', values: '1x9 stale _x70 1x220'}
      - {series: 'hapax_backup_continuous{job="hourly"}', values: '0x9 stale _x70 0x220'}
      - {series: 'hapax_uptime_seconds{job="never"}', values: '1x300'}
      - {series: 'hapax_uptime_seconds{job="removed"}', values: '1x9 stale'}
      - {series: 'hapax_backup_age_seconds{job="removed"}', values: '1x9 stale'}
      - {series: 'hapax_backup_continuous{job="removed"}', values: '1x9 stale'}
    promql_expr_test: [{expr: 'last_over_time(ALERTS{alertname=~"HapaxBackup.*", alertstate="firing"}[5h])', eval_time: 5h, exp_samples: []}]
  - name: the server warns of its memory and its disk
    interval: 1m
    input_series:
      - {series: 'hapax_memory_warning_percent', values: '75x60'}
      - {series: 'hapax_disk_warning_percent', values: '85x60'}
      - {series: 'hapax_disk_free_bytes', values: '90000000000x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples: [{labels: '{alertname="HapaxMemoryLow"}', value: 1}, {labels: '{alertname="HapaxDiskLow"}', value: 1}]
  - name: the server sees no reason to warn
    interval: 1m
    input_series:
      - {series: 'hapax_memory_warning_percent', values: '0x60'}
      - {series: 'hapax_disk_warning_percent', values: '0x60'}
      - {series: 'hapax_disk_free_bytes', values: '400000000x60'}
    promql_expr_test: [{expr: *fired, eval_time: 1h, exp_samples: []}]
