# A three-node raftkv cluster with TLS and persistent volumes. The nodes form the cluster on their
# own.
#
# Before you apply this file, set the container image below and create the secret raftkv-certs. See
# "Run a cluster on Kubernetes" in docs/operating.md for the commands.
apiVersion: v1
kind: Service
metadata: {name: raftkv, labels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # The nodes must resolve each other before they are ready.
  selector: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}
  ports: [{name: client, port: 21001}, {name: peer, port: 22001}, {name: debug, port: 23001}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: raftkv, labels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: raftkv, labels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}
spec:
  serviceName: raftkv
  replicas: 3
  # A rolling update waits this long between pods, which is longer than the 10 seconds after which
  # the leader can demote an unreachable voter.
  minReadySeconds: 15
  ordinals: {start: 1}
  podManagementPolicy: Parallel
  selector: {matchLabels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}
  template:
    metadata: {labels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}}}]
      containers:
        - name: raftkv
          image: IMAGE
          command:
            - /raftkv
            # There is no --id, because a node that has lost its volume needs a new ID.
            - serve
            # These are the initial members. Additional replicas find the cluster through them.
            - --join=raftkv-{1..3}.raftkv.$(NAMESPACE).svc:21001
            - --addr=0.0.0.0:21001
            - --peer-addr=0.0.0.0:22001
            - --debug-addr=0.0.0.0:23001
            - --advertise=$(POD).raftkv.$(NAMESPACE).svc:21001
            - --advertise-peer=$(POD).raftkv.$(NAMESPACE).svc:22001
            - --storage=wal
            - --data-dir=/data/raftkv
            - --tls-cert=$(RAFTKV_TLS_CERT)
            - --tls-key=$(RAFTKV_TLS_KEY)
            - --tls-ca=$(RAFTKV_TLS_CA)
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: RAFTKV_TLS_CERT, value: /certs/tls.crt}
            - {name: RAFTKV_TLS_KEY, value: /certs/tls.key}
            - {name: RAFTKV_TLS_CA, value: /certs/ca.crt}
          ports: [{name: client, containerPort: 21001}, {name: peer, containerPort: 22001}, {name: debug, containerPort: 23001}]
          readinessProbe:
            exec: {command: [/raftkv, cluster, ready, --timeout=2s]}
            initialDelaySeconds: 5 # Give the node time to join the cluster.
            timeoutSeconds: 3
          resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 1Gi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts: [{name: data, mountPath: /data}, {name: certs, mountPath: /certs, readOnly: true}, {name: tmp, mountPath: /tmp}]
      volumes:
        - {name: certs, secret: {secretName: raftkv-certs, defaultMode: 0440}}
        - {name: tmp, emptyDir: {}} # raftkv load keeps a copy of its input here.
  volumeClaimTemplates:
    - metadata: {name: data, labels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}
      # This is enough for 2 GiB of data. See "Disk and memory" in docs/operating.md if you raise the memory limit.
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
