# For promtool test rules. Each test lists all alerts that fire.
rule_files: [../../deploy/gateway-alerts.yaml, ../../deploy/alerts.yaml]
tests:
  - name: a healthy gateway, beside another target that is down
    interval: 1m
    input_series:
      - {series: 'up{job="g"}', values: '1x60'}
      - {series: 'up{job="g", instance="other"}', values: '0x60'}
      - {series: 'hapax_gateway_store_up{job="g"}', values: '1x60'}
      - {series: 'hapax_gateway_store_full{job="g"}', values: '0x60'}
      - {series: 'hapax_gateway_store_directory_gone{job="g"}', values: '0x60'}
      - {series: 'hapax_gateway_config_reload_ok{job="g"}', values: '1x60'}
      - {series: 'hapax_gateway_store_unknown_operations{job="g"}', values: '0x60'}
      - {series: 'hapax_gateway_store_memory_used_bytes{job="g"}', values: '50x60'}
      - {series: 'hapax_gateway_store_memory_max_bytes{job="g"}', values: '0x60'}
      - {series: 'hapax_gateway_store_disk_free_bytes{job="g"}', values: '5000000000x60'}
      - {series: 'hapax_gateway_store_result_files_damaged{job="g"}', values: '0x60'}
      - {series: 'hapax_gateway_store_purge_failed{job="g"}', values: '0x60'}
      - {series: 'hapax_gateway_store_backup_age_seconds{job="g"}', values: '0+60x60'}
      - {series: 'hapax_gateway_inbox_events{job="g", state="waiting"}', values: '9x60'}
      - {series: 'hapax_gateway_inbox_events{job="g", state="dead"}', values: '0x60'}
      - {series: 'hapax_gateway_inbox_oldest_seconds{job="g"}', values: '60x60'}
      - {series: 'hapax_gateway_inbox_lost_events{job="g"}', values: '0x60'}
      - {series: 'hapax_gateway_inbox_longest_run_seconds{job="g"}', values: '5x60'}
      - {series: 'hapax_gateway_inbox_unmatched_setting{job="g"}', values: '1x3 0x57'}
      - {series: 'hapax_gateway_inbox_refused_total{job="g", reason="wrong-method"}', values: '0+50x60'}
      - {series: 'hapax_gateway_inbox_refused_total{job="g", reason="invalid-signature"}', values: '0+1x60'}
      - {series: 'hapax_gateway_inbox_deliveries_total{job="g", outcome="accepted"}', values: '0+20x60'}
      - {series: 'hapax_gateway_requests_total{job="g", outcome="ran", status="503"}', values: '0+9x60'}
      - {series: 'hapax_gateway_requests_total{job="g", outcome="refused", status="401"}', values: '0+9x60'}
      - {series: 'hapax_gateway_requests_total{job="g", outcome="aborted"}', values: '3x60'}
      - {series: 'hapax_gateway_requests_total{job="g", outcome="refused", status="503"}', values: '7x60'}
      - {series: 'hapax_gateway_refused_connections_total{job="g"}', values: '2x60'}
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: []
  - name: a wrong secret, a hang, a blocked event and a wrong order-by
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_inbox_refused_total{job="g", route="/a", reason="invalid-signature"}', values: '0x5 20x15'}
      - {series: 'hapax_gateway_inbox_deliveries_total{job="g", route="/a", outcome="accepted"}', values: '0x20'}
      - {series: 'hapax_gateway_inbox_deliveries_total{job="g", route="/b", outcome="blocked"}', values: '0+1x20'}
      - {series: 'hapax_gateway_inbox_longest_run_seconds{job="g", route="/b"}', values: '0x15 60+60x4'}
      - {series: 'hapax_gateway_inbox_unmatched_setting{job="g", route="/b"}', values: '1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HapaxInboxRefusesWebhooks"}', value: 1}
          - {labels: '{alertname="HapaxInboxDeliveryHangs"}', value: 1}
          - {labels: '{alertname="HapaxInboxBlocked"}', value: 1}
          - {labels: '{alertname="HapaxInboxSettingMatchesNothing"}', value: 1}
  - name: one missed retry is reported for an hour, and pages nobody
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_missed_retries_total{job="g", route="/a", cause="other-caller"}', values: '0x5 1x70'}
      - {series: 'hapax_gateway_missed_retries_total{job="g", route="/a", cause="record-lost"}', values: '0x75'}
      - {series: 'hapax_gateway_missed_retries_total{job="g", route="/b", cause="record-lost"}', values: '0x5 1x70'}
      - {series: 'hapax_gateway_missed_retries_total{job="g", route="/b", cause="unprotected"}', values: '0+1x75'}
    promql_expr_test:
      - expr: count by (alertname, severity, route, cause) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxGatewayMissedRetry", severity="info", route="/a", cause="other-caller"}', value: 1}
          - {labels: '{alertname="HapaxGatewayMissedRetry", severity="info", route="/b", cause="record-lost"}', value: 1}
      - expr: *firing
        eval_time: 70m
        exp_samples: []
  - name: short troubles wake nobody
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_up{job="g"}', values: '1x9 0'}
      - {series: 'hapax_gateway_store_unknown_operations{job="g"}', values: '0x7 1x2'}
      - {series: 'hapax_gateway_requests_total{job="g", outcome="refused", status="503"}', values: '0x4 50x5'}
      - {series: 'hapax_gateway_refused_connections_total{job="g"}', values: '0x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
  - name: the store is down, and the file is refused
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_up{job="g"}', values: '0x5'}
      - {series: 'hapax_gateway_config_reload_ok{job="g"}', values: '0x5'}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="HapaxGatewayStoreDown"}', value: 1}
          - {labels: '{alertname="HapaxGatewayReloadRefused"}', value: 1}
  - name: a change lets retries run again
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_config_warnings{job="g"}', values: '1x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="HapaxGatewayMisconfigured"}', value: 1}
  - name: the store is full
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_full{job="g"}', values: '1x40'}
      - {series: 'hapax_gateway_store_directory_gone{job="g"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="HapaxGatewayStoreFull"}', value: 1}
  - name: the store's directory is gone, which more memory or a restart would not repair
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_full{job="g"}', values: '0x4 1x5'}
      - {series: 'hapax_gateway_store_directory_gone{job="g"}', values: '0x4 1x5'}
      - {series: 'hapax_gateway_store_up{job="g"}', values: '1x4 0x5'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="HapaxGatewayStoreDirectoryGone"}', value: 1}]}
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="HapaxGatewayStoreDirectoryGone"}', value: 1}]}
  - name: the store is in quarantine
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_quarantined{job="g"}', values: '1x5 0x5'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="HapaxGatewayStoreQuarantined"}', value: 1}]}
      - {expr: *firing, eval_time: 10m, exp_samples: []}
  - name: the store warns of its memory and its disk
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_memory_warning_percent{job="g"}', values: '75x40'}
      - {series: 'hapax_gateway_store_disk_warning_percent{job="g"}', values: '75x40'}
      - {series: 'hapax_gateway_store_disk_free_bytes{job="g"}', values: '90000000000x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="HapaxGatewayStoreMemoryLow"}', value: 1}
          - {labels: '{alertname="HapaxGatewayStoreDiskLow"}', value: 1}
  - name: the store is a full cache, and its disk fills quickly but has space
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_memory_warning_percent{job="g"}', values: '0x40'}
      - {series: 'hapax_gateway_store_disk_warning_percent{job="g"}', values: '0x40'}
      - {series: 'hapax_gateway_store_memory_used_bytes{job="g"}', values: '100x40'}
      - {series: 'hapax_gateway_store_memory_max_bytes{job="g"}', values: '100x40'}
      - {series: 'hapax_gateway_store_disk_free_bytes{job="g"}', values: '900000000-1000000x40'}
    promql_expr_test: [{expr: *firing, eval_time: 35m, exp_samples: []}]
  - name: the store's disk is failing
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_result_files_damaged{job="g"}', values: '1x20'}
      - {series: 'hapax_gateway_store_purge_failed{job="g"}', values: '1x20'}
      - {series: 'hapax_gateway_store_backup_age_seconds{job="g"}', values: '10800+60x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HapaxGatewayStoreResultFileDamaged"}', value: 1}
          - {labels: '{alertname="HapaxGatewayStorePurgeFailed"}', value: 1}
          - {labels: '{alertname="HapaxGatewayStoreBackupOld"}', value: 1}
  - name: a continuous backup stops soon after its start, and an hourly one has replaced another
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_backup_age_seconds{job="g"}', values: '0+60x29 8+60x10'}
      - {series: 'hapax_gateway_store_backup_continuous{job="g"}', values: '0x29 1x10'}
      - {series: 'hapax_gateway_store_backup_age_seconds{job="hourly"}', values: '8x19 0+60x20'}
      - {series: 'hapax_gateway_store_backup_continuous{job="hourly"}', values: '1x19 0x20'}
      - {series: 'hapax_backup_age_seconds{job="s"}', values: '0+60x29 8+60x10'}
      - {series: 'hapax_backup_continuous{job="s"}', values: '0x29 1x10'}
      - {series: 'hapax_backup_age_seconds{job="hourly"}', values: '8x19 0+60x20'}
      - {series: 'hapax_backup_continuous{job="hourly"}', values: '1x19 0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 29m, exp_samples: []}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HapaxGatewayStoreBackupBehind"}', value: 1}
          - {labels: '{alertname="HapaxBackupBehind"}', value: 1}
  - name: a follower never succeeds, and another does after ten minutes
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_backup_continuous{job="g"}', values: '1x20'}
      - {series: 'hapax_gateway_store_backup_continuous{job="slow"}', values: '1x20'}
      - {series: 'hapax_gateway_store_backup_age_seconds{job="slow"}', values: '_x10 8x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="HapaxGatewayStoreBackupMissing"}', value: 1}]}
  - name: the gateway has died
    interval: 1m
    input_series:
      - {series: 'up{job="g"}', values: '1 1 0x60'}
      - {series: 'hapax_gateway_store_up{job="g"}', values: '1 1 stale'}
    promql_expr_test:
      - expr: *firing
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxGatewayDown"}', value: 1}
  - name: one request is left unknown, is retried, and is resolved
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_requests_total{job="g", outcome="aborted"}', values: '0 0 1x60'}
      - {series: 'hapax_gateway_requests_total{job="g", outcome="unknown"}', values: '0 0 0 1 2 3x57'}
      - {series: 'hapax_gateway_store_unknown_operations{job="g"}', values: '0 0 0 1x9 0x50'}
      - {series: 'hapax_gateway_store_run_info{job="g", run_id="a"}', values: '1x60'}
    promql_expr_test:
      - expr: &fired count by (alertname) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxGatewayOutcomeUnknown"}', value: 1}
  - name: the same in a store that has its own alerts
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_requests_total{job="g", outcome="aborted"}', values: '0 0 1x60'}
      - {series: 'hapax_gateway_requests_total{job="g", outcome="unknown"}', values: '0 0 0 1 2 3x57'}
      - {series: 'hapax_gateway_store_unknown_operations{job="g"}', values: '0 0 0 1x9 0x50'}
      - {series: 'hapax_gateway_store_run_info{job="g", run_id="a"}', values: '1x60'}
      - {series: 'hapax_dedup_unknown_claims{job="h"}', values: '0 0 0 1x9 0x50'}
      - {series: 'hapax_run_info{job="h", run_id="a"}', values: '1x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxOutcomeUnknown"}', value: 1}
  - name: another store has an unknown outcome too
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_requests_total{job="g", outcome="aborted"}', values: '0 0 1x60'}
      - {series: 'hapax_gateway_requests_total{job="g", outcome="unknown"}', values: '0 0 0 1 2 3x57'}
      - {series: 'hapax_gateway_store_unknown_operations{job="g"}', values: '0 0 0 1x9 0x50'}
      - {series: 'hapax_gateway_store_run_info{job="g", run_id="a"}', values: '1x60'}
      - {series: 'hapax_dedup_unknown_claims{job="h"}', values: '0 0 0 1x9 0x50'}
      - {series: 'hapax_run_info{job="h", run_id="b"}', values: '1x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxGatewayOutcomeUnknown"}', value: 1}
          - {labels: '{alertname="HapaxOutcomeUnknown"}', value: 1}
  - name: an unknown outcome is soon forgotten in an embedded store, but not in another one
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_unknown_min_ttl_seconds{job="g"}', values: '86400x60'}
      - {series: 'hapax_gateway_store_unknown_min_ttl_seconds{job="h"}', values: '2000000x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxGatewayOutcomeSoonForgotten"}', value: 1}
  - name: it is soon forgotten in a store that has its own alerts
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_unknown_min_ttl_seconds{job="g"}', values: '86400x60'}
      - {series: 'hapax_gateway_store_run_info{job="g", run_id="a"}', values: '1x60'}
      - {series: 'hapax_dedup_unknown_min_ttl_seconds{job="h"}', values: '86400x60'}
      - {series: 'hapax_run_info{job="h", run_id="a"}', values: '1x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxOutcomeSoonForgotten"}', value: 1}
  - name: a request breaks in strict mode, and is retried
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_requests_total{job="g", outcome="aborted"}', values: '0 0 1x60'}
      - {series: 'hapax_gateway_requests_total{job="g", outcome="unknown"}', values: '0 0 0 1 2 3x57'}
      - {series: 'hapax_gateway_store_unknown_operations{job="g"}', values: '0x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxGatewayResponseLost"}', value: 1}
  - name: a response is lost beside an unknown outcome
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_requests_total{job="g", outcome="lost"}', values: '0 0 1x60'}
      - {series: 'hapax_gateway_store_unknown_operations{job="g"}', values: '0 0 0 1x9 0x50'}
      - {series: 'hapax_gateway_store_run_info{job="g", run_id="a"}', values: '1x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxGatewayOutcomeUnknown"}', value: 1}
          - {labels: '{alertname="HapaxGatewayResponseLost"}', value: 1}
  - name: the only gateway gets a new pod, which never starts
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_store_up{job="g", instance="old"}', values: '1 1 stale'}
      - {series: 'up{job="g", instance="new"}', values: '_ _ 0x58'}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxGatewayDown"}', value: 1}
  - name: a certificate for 90 days has 14 days left, and another has 29
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_certificate_expiry_timestamp_seconds{file="a"}', values: '1209600x60'}
      - {series: 'hapax_gateway_certificate_lifetime_seconds{file="a"}', values: '7776000x60'}
      - {series: 'hapax_gateway_certificate_expiry_timestamp_seconds{file="b"}', values: '2505600x60'}
      - {series: 'hapax_gateway_certificate_lifetime_seconds{file="b"}', values: '7776000x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HapaxGatewayCertificateExpires"}', value: 1}
  - name: requests are over a limit
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_requests_total{job="g", outcome="refused", status="503"}', values: '0+1x10'}
      - {series: 'hapax_gateway_refused_connections_total{job="g"}', values: '0x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HapaxGatewayOverloaded"}', value: 1}
  - name: connections are over their limit
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_requests_total{job="g", outcome="refused", status="503"}', values: '0x10'}
      - {series: 'hapax_gateway_refused_connections_total{job="g"}', values: '0+1x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HapaxGatewayOverloaded"}', value: 1}
  - name: the inbox is in trouble
    interval: 1m
    input_series:
      - {series: 'hapax_gateway_inbox_oldest_seconds{job="g"}', values: '1000'}
      - {series: 'hapax_gateway_inbox_events{job="g", state="dead"}', values: '1'}
      - {series: 'hapax_gateway_inbox_lost_events{job="g"}', values: '1'}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="HapaxInboxBehind"}', value: 1}
          - {labels: '{alertname="HapaxInboxDeadLetters"}', value: 1}
          - {labels: '{alertname="HapaxInboxLostEvents"}', value: 1}
