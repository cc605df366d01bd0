# Written by tools/generate-manifests from deploy/helm/torc.
# Stores a point in time each minute, behind the backups of `backup`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: torc-archive
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: torc-archive
  template:
    metadata:
      labels:
        app.kubernetes.io/name: torc-archive
    spec:
      # Time to remove the lock of a backup that it is making. The next one continues.
      terminationGracePeriodSeconds: 20
      # Variables like TORC_PORT would be settings of torcd.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch # or each start changes the mode of every file
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: torc
          image: torc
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
              exec torc backup archive "$@"
          env:
            - name: TORC_SERVER
              value: torc
            - name: BACKUP_KEY_FILE
              value: /etc/torc/backup/key
            - name: PASSWORD
              valueFrom:
                secretKeyRef:
                  name: "torc"
                  key: password
          # BACKUP_TO and the keys of S3; TORC_USER and TORC_PASSWORD if a user other than `default` makes backups.
          envFrom:
            - secretRef:
                name: "torc-backup"
          resources:
            requests:
              cpu: 250m
              memory: 1Gi
            limits:
              cpu: "2"
              memory: 1Gi
          volumeMounts:
            - name: key
              mountPath: /etc/torc/backup
              readOnly: true
            - name: tls
              mountPath: /etc/torc/tls
              readOnly: true
      volumes:
        # Without the key torc fails, and reports that to the cluster. A pod that waited for its secret would report nothing.
        - name: key
          secret:
            secretName: "torc-backup-key"
            optional: true
            defaultMode: 0440
        - name: tls
          secret:
            secretName: "torc-tls"
            optional: true
            items:
              - key: ca.crt
                path: ca.crt
