{{- if .Values.backup.enabled -}}
{{- $name := include "torc.name" . -}}
# Each night a backup, which is verified before older ones are removed. On Sundays that includes a test restore, which needs room for all keys.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1 # a finished pod keeps its volume
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          {{- include "torc.podMetadata" (dict "root" . "name" (print $name "-backup")) | nindent 10 }}
        spec:
          restartPolicy: Never
          {{- $script := list
            `# Kubernetes signals only this shell. torc needs SIGTERM to remove its lock.`
            `trap 'kill $! && wait; exit 143' TERM`
            `run() { "$@" & wait $!; }`
            `run torc backup create "$@"`
            `if [ "$(date +%u)" = 7 ]; then run torc backup verify "$@" --restore; else run torc backup verify "$@"; fi`
            (printf `run torc backup prune "$@" --keep %s` .Values.backup.keep)
          }}
          {{- include "torc.backupPod" (dict "root" . "script" $script "memory" "2Gi" "trial" true) | nindent 10 }}
---
# Never by itself, but by `kubectl create job restore --from=cronjob/{{ $name }}-restore`. It restores the newest state, or that of the time AT.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-restore
spec:
  schedule: "0 0 1 1 *"
  suspend: true
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          {{- include "torc.podMetadata" (dict "root" . "name" (print $name "-restore")) | nindent 10 }}
        spec:
          restartPolicy: Never
          {{- $script = list `exec torc backup restore "$@" ${AT:+--at "$AT"} ${WITH_USERS:+--with-users}` }}
          {{- include "torc.backupPod" (dict "root" . "script" $script "memory" "1Gi") | nindent 10 }}
{{- end }}
