# Written by tools/generate-manifests from deploy/helm/torc.
# At most one node at a time is taken away on purpose.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: torc
  labels:
    app.kubernetes.io/name: torc
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: torc
---
# For clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: torc
  labels:
    app.kubernetes.io/name: torc
spec:
  selector:
    app.kubernetes.io/name: torc
  ports:
    - name: torc
      port: 7400
---
# Gives each pod a name. Nodes have to find one another before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: torc-peers
  labels:
    app.kubernetes.io/name: torc
spec:
  selector:
    app.kubernetes.io/name: torc
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - name: torc
      port: 7400
    - name: peers
      port: 7401
