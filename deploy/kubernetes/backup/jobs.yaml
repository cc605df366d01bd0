# Written by tools/generate-manifests from deploy/helm/torc.
# Each night a backup, which is verified before older ones are removed. On Sundays that includes a test restore, which needs room for all keys.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: torc-backup
spec:
  schedule: "0 2 * * *"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1 # a finished pod keeps its volume
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels:
            app.kubernetes.io/name: torc-backup
        spec:
          restartPolicy: Never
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
                  # Kubernetes signals only this shell. torc needs SIGTERM to remove its lock.
                  trap 'kill $! && wait; exit 143' TERM
                  run() { "$@" & wait $!; }
                  run torc backup create "$@"
                  if [ "$(date +%u)" = 7 ]; then run torc backup verify "$@" --restore; else run torc backup verify "$@"; fi
                  run torc backup prune "$@" --keep 14d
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
                  memory: 2Gi
                limits:
                  cpu: "2"
                  memory: 2Gi
              volumeMounts:
                - name: trial
                  mountPath: /tmp
                - name: key
                  mountPath: /etc/torc/backup
                  readOnly: true
                - name: tls
                  mountPath: /etc/torc/tls
                  readOnly: true
          volumes:
            # As large as the data of the whole cluster, with one replica of each key. It is deleted with the pod.
            - name: trial
              ephemeral:
                volumeClaimTemplate:
                  spec:
                    accessModes: [ReadWriteOnce]
                    resources:
                      requests:
                        storage: 50Gi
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
---
# Never by itself, but by `kubectl create job restore --from=cronjob/torc-restore`. It restores the newest state, or that of the time AT.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: torc-restore
spec:
  schedule: "0 0 1 1 *"
  suspend: true
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          labels:
            app.kubernetes.io/name: torc-restore
        spec:
          restartPolicy: Never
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
                  exec torc backup restore "$@" ${AT:+--at "$AT"} ${WITH_USERS:+--with-users}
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
