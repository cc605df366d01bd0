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
          value: optional
        - name: TORC_PEER_TLS
          value: optional
        - name: TORC_TLS_CERT_FILE
          value: /etc/torc/tls/tls.crt
        - name: TORC_TLS_KEY_FILE
          value: /etc/torc/tls/tls.key
        - name: TORC_PEER_TLS_CA_CERT_FILE
          value: /etc/torc/tls/ca.crt
        - name: TORC_CACERT
          value: /etc/torc/tls/ca.crt
        volumeMounts:
        - name: tls
          mountPath: /etc/torc/tls
          readOnly: true
      volumes:
      - name: tls
        secret:
          secretName: torc-tls
          defaultMode: 288
