{{- /*
The selector and the claim's template are immutable, so they hold no version.
The pod's template does not depend on `replicas`, so growing restarts no pod.
*/ -}}
{{- include "torc.checkValues" . -}}
{{- $name := include "torc.name" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ int .Values.replicas }}
  # The first three found the cluster together, so they have to run at the same time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $name }}
  template:
    metadata:
      {{- include "torc.podMetadata" (dict "root" . "name" $name) | nindent 6 }}
    spec:
      {{- include "torc.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 300
      # By default both rules are preferences, so that pods also run where there are no zones, or too few machines.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" (eq .Values.spread.zones "required") }}
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: {{ $name }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread.machines "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: {{ $name }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: {{ $name }}
          {{- end }}
      containers:
        - name: torc
          image: {{ include "torc.image" . }}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          # Nodes beyond the first three join the cluster that is there. To recover from lost volumes, all pods join SURVIVOR,
          # and FOUND_ANEW=yes makes that pod start a new cluster from its data.
          command:
            - sh
            - -c
            - |
              case $POD_NAME in
              *-[012]) export TORC_EXPECT=3 ;;
              esac
              if [ -n "$SURVIVOR" ]; then export TORC_JOIN="$SURVIVOR.{{ $name }}-peers:7401"; fi
              if [ "$POD_NAME" = "$SURVIVOR" ] && [ "$FOUND_ANEW" = yes ]; then
                unset TORC_EXPECT
                export TORC_FOUND_ANEW=yes
              fi
              exec torcd
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # Pods get other addresses each time, and keep their names.
            - name: TORC_ADVERTISE_HOST
              value: $(POD_NAME).{{ $name }}-peers.$(POD_NAMESPACE).svc
            # The three that bootstrap. The service's own name could list only later pods, which would start a second cluster.
            - name: TORC_JOIN
              value: {{ $name }}-0.{{ $name }}-peers:7401,{{ $name }}-1.{{ $name }}-peers:7401,{{ $name }}-2.{{ $name }}-peers:7401
            {{- with .Values.recovery }}
            {{- if .survivor }}
            - name: SURVIVOR
              value: {{ quote .survivor }}
            - name: FOUND_ANEW
              value: {{ include "torc.settingValue" (.foundAnew | default false) }}
            {{- end }}
            {{- end }}
            {{- range $setting, $value := .Values.settings }}
            - name: TORC_{{ upper $setting | replace "-" "_" }}
              value: {{ include "torc.settingValue" $value }}
            {{- end }}
            - name: TORC_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: {{ quote .Values.existingSecret }}
                  key: password
            - name: TORC_CLUSTER_SECRET
              valueFrom:
                secretKeyRef:
                  name: {{ quote .Values.existingSecret }}
                  key: cluster-secret
            {{- if not (hasKey .Values.settings "zone") }}
            # Kubernetes 1.35 copies this label from the pod's machine. Without it, the zone is empty.
            - name: TORC_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- end }}
            {{- if .Values.tls.enabled }}
            {{- $mode := ternary "optional" "required" (not .Values.tls.required) }}
            - name: TORC_TLS
              value: {{ $mode }}
            - name: TORC_PEER_TLS
              value: {{ $mode }}
            - name: TORC_TLS_CERT_FILE
              value: /etc/torc/tls/tls.crt
            - name: TORC_TLS_KEY_FILE
              value: /etc/torc/tls/tls.key
            - name: TORC_PEER_TLS_CA_CERT_FILE
              value: /etc/torc/tls/ca.crt
            # For `torc` in the pod.
            - name: TORC_CACERT
              value: /etc/torc/tls/ca.crt
            {{- end }}
          ports:
            - name: torc
              containerPort: 7400
            - name: peers
              containerPort: 7401
            - name: gossip
              containerPort: 7401
              protocol: UDP
            - name: http
              containerPort: 7402
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
          lifecycle:
            preStop:
              exec:
                # Waits until the others can do without this node, or it is no member. The node shows its status to its own pod without a login.
                command:
                  - bash
                  - -c
                  - |
                    status() { exec 3<>/dev/tcp/127.0.0.1/7402 && printf 'GET /status.json HTTP/1.0\r\n\r\n' >&3 && cat <&3; }
                    for i in $(seq 120); do
                      status | grep -Eq '"self":("[^"]+").*"may_fail":\[[^]]*\1|"self":"\?"|"cluster":null' && echo OK && break
                      sleep 1
                    done
          # The node sizes its threads, tables and caches by the limits.
          resources:
            {{- $request := dict "requests" (pick .Values.resources.limits "memory") }}
            {{- $resources := mergeOverwrite $request (deepCopy .Values.resources) }}
            {{- range $resources }}
            {{- if eq (toString .cpu) "" }}{{ $_ := unset . "cpu" }}{{ end }}
            {{- end }}
            {{- toYaml $resources | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/torc
      {{- if .Values.tls.enabled }}
            - name: tls
              mountPath: /etc/torc/tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: {{ include "torc.tlsSecret" . }}
            defaultMode: 0440
      {{- end }}
  volumeClaimTemplates:
    # The API server adds the first two fields, so GitOps tools would report them as drift.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/name: {{ $name }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
