{{- $name := include "torc.name" . -}}
# For clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
spec:
  selector:
    app.kubernetes.io/name: {{ $name }}
  ports:
    - name: torc
      port: 7400
    {{- if get .Values.settings "etcd-address" }}
    - name: etcd
      port: {{ get .Values.settings "etcd-port" | default 2379 | int }}
    {{- end }}
---
# Gives each pod a name. Nodes have to find one another before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels:
    app.kubernetes.io/name: {{ $name }}
spec:
  selector:
    app.kubernetes.io/name: {{ $name }}
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - name: torc
      port: 7400
    - name: peers
      port: 7401
---
# At most one node at a time is taken away on purpose.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $name }}
