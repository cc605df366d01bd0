{{- if .Values.backup.archive -}}
{{- $name := include "torc.name" . -}}
# Stores a point in time each minute, behind the backups of `backup`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-archive
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $name }}-archive
  template:
    metadata:
      {{- include "torc.podMetadata" (dict "root" . "name" (print $name "-archive")) | nindent 6 }}
    spec:
      # Time to remove the lock of a backup that it is making. The next one continues.
      terminationGracePeriodSeconds: 20
      {{- $script := list `exec torc backup archive "$@"` }}
      {{- include "torc.backupPod" (dict "root" . "script" $script "memory" "1Gi") | nindent 6 }}
{{- end }}
