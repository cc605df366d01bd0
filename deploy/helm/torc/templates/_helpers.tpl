{{/*
The name of the cluster, which begins the name of each object. In a subchart, .Chart.Name is the alias.
It has at most 44 characters, because the CronJob NAME-restore may have 52. A hash keeps shortened names apart.
*/}}
{{- define "torc.name" -}}
{{- $name := list .Release.Name .Chart.Name | uniq | join "-" -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]*[a-z0-9]$" $name) -}}
{{- fail (printf "%s can't name a service: begin the release's name with a letter, and use only a-z, 0-9 and - in it and in an alias" $name) -}}
{{- end -}}
{{- if gt (len $name) 44 -}}
{{- $name = printf "%s-%s" (trunc 35 $name) (sha256sum $name | trunc 8) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "torc.image" -}}
{{- printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote -}}
{{- end -}}

{{- define "torc.tlsSecret" -}}
{{- .Values.tls.existingSecret | default (printf "%s-tls" (include "torc.name" .)) | quote -}}
{{- end -}}

{{/* A pod's metadata. It takes a dict of `root`, the chart's context, and `name`, by which the pod is selected. */}}
{{- define "torc.podMetadata" -}}
labels:
  {{- merge (dict "app.kubernetes.io/name" .name) .root.Values.podLabels | toYaml | nindent 2 }}
{{- with .root.Values.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The fields that all pods share. */}}
{{- define "torc.pod" -}}
# Variables like TORC_PORT would be settings of torcd.
enableServiceLinks: false
{{- with omit .Values.pod "securityContext" }}
{{ toYaml . }}
{{- end }}
{{- /* This default is not in values.yaml, since a null in a parent chart does not reliably remove a field there. */}}
securityContext:
  {{- with .Values.pod.securityContext }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch # or each start changes the mode of every file
  seccompProfile:
    type: RuntimeDefault
  {{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end -}}

{{/*
A setting's value as the text of a variable. YAML reads yes and no as booleans, and Kubernetes expands $(NAME) and $$.
Helm would print a large number as 1e+09, but toJson prints its digits.
*/}}
{{- define "torc.settingValue" -}}
{{- if kindIs "bool" . -}}
{{- ternary "yes" "no" . | quote -}}
{{- else if kindIs "string" . -}}
{{- replace "$" "$$" . | quote -}}
{{- else -}}
{{- toJson . | quote -}}
{{- end -}}
{{- end -}}

{{/* Refuses values that contradict the templates or each other. The schema's errors could not say what to do instead. */}}
{{- define "torc.checkValues" -}}
{{- $reserved := dict
  "put it into the secret that existingSecret names" (list "password" "requirepass" "cluster-secret" "cluster-secret-file")
  "use the values under tls" (list "tls" "peer-tls" "tls-cert-file" "tls-key-file" "peer-tls-ca-cert-file")
  "remove it, since services and probes need the default" (list "port" "peer-port" "http-port" "address" "bind" "peer-address" "http-address")
  "remove it, since each pod gets its own" (list "join" "expect" "node-id" "advertise-host" "data-dir" "dir")
  "every pod would start a cluster of its own. Use recovery.survivor and recovery.foundAnew" (list "found-anew")
  "use settings.fsync" (list "appendfsync")
  "use settings.advertise-endpoint" (list "cluster-preferred-endpoint-type")
-}}
{{- range $advice, $names := $reserved -}}
{{- range $names -}}
{{- if hasKey $.Values.settings . -}}
{{- fail (printf "settings.%s can't be set: %s" . $advice) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if has (get .Values.settings "tls-auth-clients" | toString | lower) (list "yes" "true") -}}
{{- fail "settings.tls-auth-clients can't be yes: use optional, since `torc` in the pods has no client certificate" -}}
{{- end -}}
{{- if hasKey .Values.podLabels "app.kubernetes.io/name" -}}
{{- fail "podLabels can't have app.kubernetes.io/name: the chart selects its pods by that label" -}}
{{- end -}}
{{- if and .Values.backup.to (not (regexMatch "^s3://[-._a-zA-Z0-9]+(/|$)" .Values.backup.to)) -}}
{{- fail "backup.to must be s3://BUCKET/PREFIX: a directory would be deleted with the job's pod" -}}
{{- end -}}
{{- include "torc.checkRequests" .Values.resources -}}
{{- include "torc.checkRecovery" . -}}
{{- include "torc.checkSchedule" .Values.backup.schedule -}}
{{- $dependent := dict
  "tls" (list "required" "existingSecret")
  "backup" (list "archive" "to" "env" "memory" "existingSecret" "keySecret" "unencrypted" "serviceAccountName")
-}}
{{- range $part, $names := $dependent -}}
{{- range $names -}}
{{- if and (index $.Values $part .) (not (index $.Values $part "enabled")) -}}
{{- fail (printf "%s.%s needs %s.enabled" $part . $part) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and .Values.backup.enabled (eq (empty .Values.backup.keySecret) (empty .Values.backup.unencrypted)) -}}
{{- fail "backups need either backup.keySecret, the name of a secret with the encryption key in `key`, or backup.unencrypted=true" -}}
{{- end -}}
{{- if contains "/charts/" .Template.BasePath -}}
{{- include "torc.checkNulls" .Values -}}
{{- end -}}
{{- end -}}

{{/* A quantity that the schema allows, as a number. */}}
{{- define "torc.quantity" -}}
{{- $text := ternary . (toJson .) (kindIs "string" .) -}}
{{- $units := dict "" 1 "m" 1e-3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 -}}
{{- $unit := regexFind "[a-zA-Z]*$" $text -}}
{{- mulf (trimSuffix $unit $text) (get $units $unit) -}}
{{- end -}}

{{- define "torc.checkRequests" -}}
{{- range $name, $request := .requests -}}
{{- $limit := get $.limits $name -}}
{{- if and $request (ne (toString $limit) "") (not (kindIs "invalid" $limit)) -}}
{{- if gt (include "torc.quantity" $request | float64) (include "torc.quantity" $limit | float64) -}}
{{- fail (printf "resources.limits.%s (%v) is below resources.requests.%s (%v): set both" $name $limit $name $request) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* After `helm upgrade --reuse-values` from an older chart, `recovery` is missing. */}}
{{- define "torc.checkRecovery" -}}
{{- $recovery := .Values.recovery | default dict -}}
{{- $pods := list -}}
{{- range until (int .Values.replicas) -}}
{{- $pods = append $pods (printf "%s-%d" (include "torc.name" $) .) -}}
{{- end -}}
{{- if and (or $recovery.survivor $recovery.foundAnew) (not (has $recovery.survivor $pods)) -}}
{{- fail (printf "recovery.survivor must name the pod that has its data: one of %s to %s" (first $pods) (last $pods)) -}}
{{- end -}}
{{- end -}}

{{- define "torc.checkSchedule" -}}
{{- $fields := list -}}
{{- range list "[0-5]?[0-9]" "[01]?[0-9]|2[0-3]" "0?[1-9]|[12][0-9]|3[01]" "0?[1-9]|1[0-2]|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)" "0?[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat)" -}}
{{- $item := printf "([*?]|(%s)(-(%s))?)(/0*[1-9][0-9]*)?" . . -}}
{{- $fields = append $fields (printf "%s(,%s)*" $item $item) -}}
{{- end -}}
{{- if not (regexMatch (printf "^(%s|@(hourly|daily|midnight|weekly|monthly|yearly|annually|every ([0-9]+[hms])+))$" (join " +" $fields)) .) -}}
{{- fail `backup.schedule must be "MINUTE HOUR DAY MONTH WEEKDAY", such as "0 2 * * *" (Sunday is 0), or a macro such as "@daily"` -}}
{{- end -}}
{{- end -}}

{{/* Whether a parent's null removes a default depends on Helm's other arguments, so an unrelated change would restart all pods. */}}
{{- define "torc.checkNulls" -}}
{{- range list "resources.limits.cpu" "resources.requests.cpu" "settings.fsync" "settings.advertise-endpoint" "pod.automountServiceAccountToken" -}}
{{- $value := $ -}}
{{- range splitList "." . -}}
{{- $value = index ($value | default dict) . -}}
{{- end -}}
{{- if kindIs "invalid" $value -}}
{{- fail (printf "%s can't be null in a subchart, where Helm applies that only sometimes: give a value%s" . (ternary `, or "" for none` "" (hasSuffix "cpu" .))) -}}
{{- end -}}
{{- end -}}
{{- end -}}
