groups:
  - name: hapax
    rules:
      - alert: HapaxOutcomeUnknown
        # All nodes of a cluster count the same claims. Give each cluster a job of its own, and each group if it has several.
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
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/purge.md
      - alert: HapaxBackupBehind
        # For backup --follow. If you have stopped that for good, make one backup without --follow.
        expr: hapax_backup_age_seconds > 300 and hapax_backup_continuous == 1
        for: 1m
        annotations:
          summary: "The continuous backup is {{ $value | humanizeDuration }} behind. Check that it runs, and that it reaches its mirror."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/backup.md#monitoring
      - alert: HapaxBackupOld
        # The metric exists from the first backup on. A backup of any node of the job counts, so each group needs its own job.
        expr: min by (job) (hapax_backup_age_seconds) > 3 * 3600 # for hourly backups
        for: 5m
        annotations:
          summary: "The last backup is {{ $value | humanizeDuration }} old. After a restore, all operations since then can run again."
          runbook_url: https://github.com/hapaxkv/hapax/blob/main/docs/operating/backup.md#monitoring
