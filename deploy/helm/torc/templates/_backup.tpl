{{/*
The spec of a pod that runs `torc backup`. It takes a dict:
  root     the chart's context
  script   lines of shell, in which "$@" is the destination and the key
  memory   the request and limit, unless backup.memory is set
  trial    whether /tmp is a volume for a test restore
*/}}
{{- define "torc.backupPod" -}}
{{- $name := include "torc.name" .root -}}
{{- $values := .root.Values -}}
{{ include "torc.pod" .root }}
{{- with $values.backup.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
containers:
  - name: torc
    image: {{ include "torc.image" .root }}
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop: [ALL]
    command:
      - sh
      - -c
      - |
        set -eu -- "$BACKUP_TO" ${BACKUP_KEY_FILE:+--key-file "$BACKUP_KEY_FILE"}
        export TORC_PASSWORD="${TORC_PASSWORD-$PASSWORD}"
        if [ -e /etc/torc/tls/ca.crt ]; then export TORC_CACERT=/etc/torc/tls/ca.crt; fi
        {{- join "\n" .script | nindent 8 }}
    env:
      - name: TORC_SERVER
        value: {{ $name }}
      {{- with $values.backup.to }}
      - name: BACKUP_TO
        value: {{ include "torc.settingValue" . }}
      {{- end }}
      {{- if $values.backup.keySecret }}
      - name: BACKUP_KEY_FILE
        value: /etc/torc/backup/key
      {{- end }}
      {{- range $variable, $value := $values.backup.env }}
      - name: {{ quote $variable }}
        value: {{ include "torc.settingValue" $value }}
      {{- end }}
      - name: PASSWORD
        valueFrom:
          secretKeyRef:
            name: {{ quote $values.existingSecret }}
            key: password
    # BACKUP_TO and the keys of S3; TORC_USER and TORC_PASSWORD if a user other than `default` makes backups.
    envFrom:
      - secretRef:
          name: {{ $values.backup.existingSecret | default (printf "%s-backup" $name) | quote }}
          {{- if and $values.backup.to (not $values.backup.existingSecret) }}
          optional: true
          {{- end }}
    resources:
      requests:
        cpu: 250m
        memory: {{ $values.backup.memory | default .memory }}
      limits:
        cpu: "2"
        memory: {{ $values.backup.memory | default .memory }}
    {{- if or .trial $values.backup.keySecret $values.tls.enabled }}
    volumeMounts:
      {{- if .trial }}
      - name: trial
        mountPath: /tmp
      {{- end }}
      {{- if $values.backup.keySecret }}
      - name: key
        mountPath: /etc/torc/backup
        readOnly: true
      {{- end }}
      {{- if $values.tls.enabled }}
      - name: tls
        mountPath: /etc/torc/tls
        readOnly: true
      {{- end }}
volumes:
  {{- if .trial }}
  # As large as the data of the whole cluster, with one replica of each key. It is deleted with the pod.
  - name: trial
    ephemeral:
      volumeClaimTemplate:
        spec:
          accessModes: [ReadWriteOnce]
          {{- with $values.storage.className }}
          storageClassName: {{ quote . }}
          {{- end }}
          resources:
            requests:
              storage: {{ $values.backup.trialSize }}
  {{- end }}
  {{- with $values.backup.keySecret }}
  # Without the key torc fails, and reports that to the cluster. A pod that waited for its secret would report nothing.
  - name: key
    secret:
      secretName: {{ quote . }}
      optional: true
      defaultMode: 0440
  {{- end }}
  {{- if $values.tls.enabled }}
  - name: tls
    secret:
      secretName: {{ include "torc.tlsSecret" .root }}
      optional: true
      items:
        - key: ca.crt
          path: ca.crt
  {{- end }}
{{- end }}
{{- end -}}
