# Written by tools/generate-manifests from deploy/helm/torc.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: torc
spec:
  template:
    spec:
      containers:
      - name: torc
        env:
        - name: TORC_TLS
          value: required
        - name: TORC_PEER_TLS
          value: required
