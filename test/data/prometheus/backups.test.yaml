# promtool test rules: the alerts on backups, over days. Each evaluation costs processor time, so they are rare here.
rule_files: [../../../deploy/prometheus/torc.rules.yaml]
evaluation_interval: 4m
tests:
  # Time begins at 0 here: the last good backup, and the last one that was restored, are of that moment.
  - name: backups
    interval: 4m
    input_series:
      - {series: 'torc_backup_last_success_timestamp_seconds{job="torc", instance="n1"}', values: '0x4000'}
      - {series: 'torc_backup_last_success_timestamp_seconds{job="torc", instance="n2"}', values: '0x4000'}
      - {series: 'torc_backup_last_verified_timestamp_seconds{job="torc", instance="n1"}', values: '0x4000'}
      - {series: 'torc_backup_failed{job="torc", instance="n1"}', values: '0x360 1x4000'}
      - {series: 'torc_backup_failed{job="torc", instance="n2"}', values: '0x360 1x4000'}
      - {series: 'torc_backup_verify_failed{job="torc", instance="n1"}', values: '0x360 1x4000'}
    alert_rule_test:
      - {eval_time: 25h, alertname: TorcBackupOld}
      - eval_time: 27h
        alertname: TorcBackupOld
        exp_alerts:
          - exp_labels: {severity: warning, job: torc}
            exp_annotations: {summary: the last backup was made 1d 3h 0m 0s ago, manual: '/usr/share/doc/torc/trouble.md#alerts'}
      - {eval_time: 24h, alertname: TorcBackupFailed}
      - eval_time: 27h
        alertname: TorcBackupFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: torc}
            exp_annotations: {summary: the last backup that was tried failed, manual: '/usr/share/doc/torc/trouble.md#alerts'}
      - {eval_time: 24h, alertname: TorcBackupVerifyFailed}
      - eval_time: 27h
        alertname: TorcBackupVerifyFailed
        exp_alerts:
          - exp_labels: {severity: critical, job: torc}
            exp_annotations: {summary: the last `torc backup verify` failed, manual: '/usr/share/doc/torc/trouble.md#alerts'}
      - {eval_time: 8d, alertname: TorcBackupNotVerified}
      - eval_time: 9d
        alertname: TorcBackupNotVerified
        exp_alerts:
          - exp_labels: {severity: warning, job: torc}
            exp_annotations: {summary: the last backup that was restored for a trial is 9d 0h 0m 0s old, manual: '/usr/share/doc/torc/trouble.md#alerts'}

  - name: a restore that does not finish
    interval: 4m
    input_series:
      - {series: 'torc_restore_unfinished{job="torc", instance="n1"}', values: '0x15 1x30'}
    alert_rule_test:
      - {eval_time: 100m, alertname: TorcRestoreUnfinished}
      - eval_time: 140m
        alertname: TorcRestoreUnfinished
        exp_alerts:
          - exp_labels: {severity: warning, job: torc}
            exp_annotations: {summary: a `torc backup restore` has not finished, manual: '/usr/share/doc/torc/trouble.md#alerts'}

  - name: nobody makes backups
    interval: 4m
    input_series:
      - {series: 'up{job="torc", instance="n1"}', values: '1x4000'}
    alert_rule_test:
      - {eval_time: 9d, alertname: TorcBackupOld}
      - {eval_time: 9d, alertname: TorcBackupFailed}
      - {eval_time: 9d, alertname: TorcBackupVerifyFailed}
      - {eval_time: 9d, alertname: TorcArchiveStopped}
      - {eval_time: 9d, alertname: TorcBackupNotVerified}
