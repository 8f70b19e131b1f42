# A three-node raftkv cluster with TLS and persistent volumes. The nodes form the cluster on their
# own.
#
# It needs Kubernetes 1.34 or later. Before that version, minReadySeconds has no effect with parallel
# pods, so a rolling update does not pause between them. The nodes do not run as root, so your default
# storage class must honor fsGroup or create world-writable volumes.
#
# To start the cluster, run these commands in raftlab's directory, with your own registry in place of
# registry.example.org. kubernetes-client.yaml then shows how an application connects.
#
#     make image PUSH=registry.example.org/raftlab:1
#     bin/raftkv certs certs
#     kubectl create secret generic raftkv-certs --from-file=certs/ca.crt \
#       --from-file=tls.crt=certs/nodes.crt --from-file=tls.key=certs/nodes.key \
#       --dry-run=client -o yaml | kubectl apply -f -
#     sed s,IMAGE,registry.example.org/raftlab:1, docs/deploy/kubernetes.yaml > raftkv.yaml
#     kubectl apply -f raftkv.yaml
#     kubectl rollout status statefulset/raftkv
#     kubectl exec raftkv-1 -- /raftkv cluster status
#
# To change the configuration, edit raftkv.yaml and apply it again. Repair any broken pod first. A
# rolling update may restart a healthy pod before the broken one, and with two of three pods down, the
# cluster is unavailable.
#
# To renew the certificates, repeat "raftkv certs" and "kubectl create secret" in the same directory
# once a year. The nodes pick up the new secret within about two minutes, without a restart.
#
# If a volume is lost or damaged, delete its claim and its pod. The new pod joins with an empty volume
# and copies the data from the leader. A majority of the voters must be running.
#
#     kubectl delete pvc data-raftkv-1 --wait=false
#     kubectl delete pod raftkv-1
#     kubectl rollout status statefulset/raftkv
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
  # This blocks "kubectl drain" while two of the three pods are not ready. If those cannot become ready
  # on their current machines, add "unhealthyPodEvictionPolicy: AlwaysAllow".
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: raftkv, labels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}
spec:
  serviceName: raftkv
  # To scale the cluster, change this number. Remove fewer than half of the pods at a time. Their nodes
  # are demoted after 10 seconds, and removed after 10 minutes if their host names no longer resolve.
  # Kubernetes keeps their volumes until you delete the claims, such as data-raftkv-4.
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
            # raftkv load keeps a copy of its input here. An emptyDir would block a plain "kubectl drain".
            - {name: TMPDIR, value: /data}
          ports: [{name: client, containerPort: 21001}, {name: peer, containerPort: 22001}, {name: debug, containerPort: 23001}]
          readinessProbe:
            exec: {command: [/raftkv, cluster, ready, --timeout=2s]}
            initialDelaySeconds: 5 # Give the node time to join the cluster.
            timeoutSeconds: 3
          resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 1Gi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts: [{name: data, mountPath: /data}, {name: certs, mountPath: /certs, readOnly: true}]
      volumes:
        - {name: certs, secret: {secretName: raftkv-certs, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata: {name: data, labels: {app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: raftkv, app.kubernetes.io/component: server}}
      # This is enough for 2 GiB of data. See "Disk and memory" in docs/operating.md if you raise the memory limit.
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
