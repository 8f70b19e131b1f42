{{/* The Kubernetes objects of a run. Values are encoded as JSON, which is valid YAML. */}}
{{define "label pairs"}}app.kubernetes.io/name: raftlab, app.kubernetes.io/instance: {{.JobName}}, app.kubernetes.io/component: {{.Component}}{{end}}
{{define "labels"}}{ {{- template "label pairs" .}}}{{end}}
{{define "owner"}}{apiVersion: batch/v1, kind: Job, name: {{.JobName}}, uid: {{.JobUID}}}{{end}}
{{define "anti-affinity"}}{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{template "labels" .}}}}{{end}}
{{define "pod security"}}{runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}{{end}}
{{/* Keep service meshes out of the measurement, and keep autoscalers from removing its hosts. */}}
{{define "no mesh"}}sidecar.istio.io/inject: "false", istio.io/dataplane-mode: none{{end}}
{{define "annotations"}}{linkerd.io/inject: disabled, cluster-autoscaler.kubernetes.io/safe-to-evict: "false", karpenter.sh/do-not-disrupt: "true"}{{end}}
{{define "container security"}}{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}{{end}}

{{/* The load generator. Its Job owns all other objects, and Kubernetes deletes it at its deadline. */}}
{{define "generator"}}
apiVersion: batch/v1
kind: Job
metadata: {name: {{.JobName}}, labels: {{template "labels" .}}}
spec:
  backoffLimit: 1000
  activeDeadlineSeconds: {{.LeaseSeconds}}
  ttlSecondsAfterFinished: 0
  template:
    metadata:
      annotations: {{template "annotations"}}
      labels: { {{- template "label pairs" .}}, {{template "no mesh"}}}
    spec:
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 1
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{template "pod security"}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{template "anti-affinity" .}}}]
      containers:
        - name: generator
          image: {{json .Image}}
          command: {{json .Command}}
          startupProbe: {tcpSocket: {port: {{.Port}}}, periodSeconds: 1, failureThreshold: 60}
          resources: {requests: {cpu: 250m, memory: 256Mi}}
          securityContext: {{template "container security"}}
          terminationMessagePolicy: FallbackToLogsOnError
{{end}}

{{/* The servers of a trial. */}}
{{define "servers"}}
{{- if .Secret}}
apiVersion: v1
kind: Secret
metadata: {name: {{.SetName}}, labels: {{template "labels" .}}, ownerReferences: [{{template "owner" .}}]}
data: {{json .Secret}}
---
{{- end}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{.SetName}}, labels: {{template "labels" .}}, ownerReferences: [{{template "owner" .}}]}
spec:
  serviceName: {{.JobName}} # a required field; no such Service exists
  replicas: {{.Replicas}}
  ordinals: {start: 1}
  podManagementPolicy: Parallel
  selector: {matchLabels: {set: {{.SetName}}}}
  template:
    metadata:
      annotations: {{template "annotations"}}
      labels: {set: {{.SetName}}, {{template "label pairs" .}}, {{template "no mesh"}}}
    spec:
      terminationGracePeriodSeconds: 0 # saves two seconds per trial
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{template "pod security"}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, podAffinityTerm: {{template "anti-affinity" .}}}
            - {weight: 50, podAffinityTerm: {{template "anti-affinity" .Generator}}}
        {{- if .Hosts}}
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: # one of them must match
              {{- range .Hosts}}
              - matchFields: [{key: metadata.name, operator: In, values: [{{json .}}]}]
              {{- end}}
        {{- end}}
      containers:
        - name: server
          image: {{json .Image}}
          command: {{json .Command}}
          env:
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}} # DNS names are slow to appear
            - {name: ID, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
          startupProbe: {tcpSocket: {port: {{.Port}}}, periodSeconds: 1, failureThreshold: 60}
          resources: {requests: {cpu: 250m, memory: 256Mi}}
          securityContext: {{template "container security"}}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: certs, mountPath: /certs, readOnly: true}
            {{- if .Volume}}
            - {name: data, mountPath: {{json .Volume}}}
            {{- end}}
      volumes: [{name: certs, secret: {secretName: {{.SetName}}, defaultMode: 0440, optional: true}}]
  {{- if .Volume}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Delete}
  volumeClaimTemplates:
    - metadata: {name: data, labels: {{template "labels" .}}}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
  {{- end}}
{{end}}
