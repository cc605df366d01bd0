# Alerts for Torc. In prometheus.yml:
#
#   rule_files: [torc.rules.yaml]
#   scrape_configs:
#     - job_name: torc
#       static_configs: [{targets: [localhost:7402]}]
#
# The job has to be called torc. `manual` says where the package puts the page on what to do.
# The rules work with a scrape interval of one minute, Prometheus' default, or less: no range is shorter than five minutes.
groups:
  - name: torc
    rules:
      - alert: TorcNodeDown
        expr: up{job="torc"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          manual: /usr/share/doc/torc/trouble.md#alerts

      # All other rules need a series, and are silent when the targets have vanished.
      - alert: TorcNoNodeAnswers
        expr: absent(up{job="torc"} == 1)
        for: 2m
        labels: {severity: critical, job: torc}
        annotations:
          summary: "no node answers, or Prometheus has no target in the job torc"
          manual: /usr/share/doc/torc/trouble.md#alerts

      # As the other members see it: service discovery may have dropped its target.
      - alert: TorcMemberDown
        expr: max by (job) (sum by (job, instance) (torc_members{state!~"alive|suspect"})) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "members of the cluster that are neither alive nor suspect: {{ $value }}"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcNodeNotServing
        expr: torc_serving == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs, but serves no clients: its /healthz says why"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcPartitionNotServed
        expr: max by (job) (torc_partitions_unserved) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "partitions that are not served, or not by every node: {{ $value }}"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcWritesStalled
        expr: max by (job) (torc_partitions_stalled) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "partitions whose writes fail although they have a leader: {{ $value }}"
          manual: /usr/share/doc/torc/trouble.md#alerts

      # A copy is not reported between two attempts, or while its node restarts.
      - alert: TorcCopyRestarts
        expr: max by (job) (max_over_time(torc_copy_attempt[5m])) >= 3
        labels: {severity: warning}
        annotations:
          summary: "the copy of a partition is at attempt {{ $value }}: `torc status` names the node"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcNodeSlow
        expr: max by (job, node) (torc_member_slow) == 1
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.node }} is slow, and gives up its leaderships"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcNoMajorityMargin
        expr: torc_members_may_fail == 0 and on (job, instance) sum by (job, instance) (torc_members) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the cluster tolerates no further node failure"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcDiskShort
        expr: predict_linear(torc_disk_free_bytes[1h], 4 * 3600) < 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} will be full within 4 hours"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcHistoryLarge
        expr: sum without (keyspace) (torc_history_bytes) / torc_disk_free_bytes > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "histories take more of the disk of {{ $labels.instance }} than is free"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcWritesRefused
        expr: rate(torc_writes_refused_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes: {{ $labels.reason }}"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcQuotaNearlyFull
        expr: max without (instance) (torc_keyspace_size_bytes / ignoring (policy) torc_keyspace_limit_bytes{policy="noeviction"}) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "keyspace {{ $labels.keyspace }} holds over 90 % of its MAXSIZE"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcKeyspaceFull
        expr: rate(torc_keyspace_refused_writes_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes for the MAXSIZE of keyspace {{ $labels.keyspace }}"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcFileDamaged
        expr: torc_damaged_files > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a damaged file: `torc status` there names it"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcSyncSlow
        expr: rate(torc_log_sync_duration_seconds_sum[5m]) / rate(torc_log_sync_duration_seconds_count[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a sync"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcStandsStill
        expr: torc_figures_age_seconds > 15
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "a thread or the disk of {{ $labels.instance }} is stalled"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcClockOff
        expr: abs(torc_clock_offset_seconds) > 0.25
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the clock of {{ $labels.instance }} is {{ $value }} s from the others'"
          manual: /usr/share/doc/torc/trouble.md#alerts

      # Of the members that it hears, a node has a link to all but itself.
      - alert: TorcLinkBroken
        expr: torc_peer_link_up == 0 and on (job, instance) torc_members{state="alive"} - on (job, instance) sum by (job, instance) (torc_peer_link_up) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no link to node {{ $labels.node }}"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcReplicaDiffers
        expr: increase(torc_scrub_differences_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found replicas that differ"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcRequestsRefused
        expr: sum by (job, limit) (increase(torc_requests_refused_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "requests exceed {{ $labels.limit }}: torc status shows the command and its client"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcConflicts
        expr: sum by (job) (increase(torc_conflicts_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "writes of MODE quorum lost to concurrent writes: see CONFLICTS"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcCertificateExpires
        expr: torc_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} {{ if lt $value 0.0 }}has expired{{ else }}expires in {{ $value | humanizeDuration }}{{ end }}"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcCertificateExpires
        expr: torc_tls_certificate_expiry_timestamp_seconds - time() < 2 * 86400
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the certificate of {{ $labels.instance }} {{ if lt $value 0.0 }}has expired{{ else }}expires in {{ $value | humanizeDuration }}{{ end }}"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcCertificateNotRenewed
        expr: increase(torc_tls_reload_failures_total[5m]) > 2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't use its renewed certificate"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcAuditLogLacksLines
        expr: increase(torc_audit_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "the audit log of {{ $labels.instance }} lacks lines, as its disk is too slow or full"
          manual: /usr/share/doc/torc/trouble.md#alerts

      # Whoever has never made a backup gets none of these. Other intervals than a day: change the hours.
      - alert: TorcBackupOld
        expr: time() - max by (job) (torc_backup_last_success_timestamp_seconds) > 26 * 3600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the last backup was made {{ $value | humanizeDuration }} ago"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcBackupFailed
        expr: max by (job) (torc_backup_failed) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the last backup that was tried failed"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcBackupVerifyFailed
        expr: max by (job) (torc_backup_verify_failed) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the last `torc backup verify` failed"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcRestoreUnfinished
        expr: max by (job) (torc_restore_unfinished) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "a `torc backup restore` has not finished"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcBackupNotVerified
        expr: time() - max by (job) (torc_backup_last_verified_timestamp_seconds) > 8 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the last test-restored backup is {{ $value | humanizeDuration }} old"
          manual: /usr/share/doc/torc/trouble.md#alerts

      - alert: TorcArchiveStopped
        expr: time() - max by (job) (torc_archive_due_timestamp_seconds) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "`torc backup archive` stores no points in time any more"
          manual: /usr/share/doc/torc/trouble.md#alerts
