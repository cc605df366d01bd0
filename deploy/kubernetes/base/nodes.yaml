# Written by tools/generate-manifests from deploy/helm/torc.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: torc
  labels:
    app.kubernetes.io/name: torc
spec:
  serviceName: torc-peers
  replicas: 3
  # The first three found the cluster together, so they have to run at the same time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: torc
  template:
    metadata:
      labels:
        app.kubernetes.io/name: torc
    spec:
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
      terminationGracePeriodSeconds: 300
      # By default both rules are preferences, so that pods also run where there are no zones, or too few machines.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: torc
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: torc
      containers:
        - name: torc
          image: torc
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
              if [ -n "$SURVIVOR" ]; then export TORC_JOIN="$SURVIVOR.torc-peers:7401"; fi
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
              value: $(POD_NAME).torc-peers.$(POD_NAMESPACE).svc
            # The three that bootstrap. The service's own name could list only later pods, which would start a second cluster.
            - name: TORC_JOIN
              value: torc-0.torc-peers:7401,torc-1.torc-peers:7401,torc-2.torc-peers:7401
            - name: TORC_ADVERTISE_ENDPOINT
              value: "hostname"
            - name: TORC_FSYNC
              value: "always"
            - name: TORC_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: "torc"
                  key: password
            - name: TORC_CLUSTER_SECRET
              valueFrom:
                secretKeyRef:
                  name: "torc"
                  key: cluster-secret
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
            limits:
              cpu: "2"
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
          volumeMounts:
            - name: data
              mountPath: /var/lib/torc
  volumeClaimTemplates:
    # The API server adds the first two fields, so GitOps tools would report them as drift.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/name: torc
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 50Gi
