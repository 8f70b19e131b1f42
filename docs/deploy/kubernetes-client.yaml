# An example client that writes one key to the cluster in kubernetes.yaml.
#
# Before you apply this file, set the container image below and create the secret raftkv-client. See
# "Run a cluster on Kubernetes" in docs/operating.md for the commands.
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  restartPolicy: Never
  securityContext: {runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
  containers:
    - name: client
      image: IMAGE
      command: [/raftkv, put, greeting, hello, --endpoints=raftkv-1.raftkv:21001, --tls-cert=/certs/tls.crt, --tls-key=/certs/tls.key, --tls-ca=/certs/ca.crt]
      volumeMounts: [{name: certs, mountPath: /certs, readOnly: true}]
  # The mode matters, because raftkv rejects a private key that is world-readable.
  volumes: [{name: certs, secret: {secretName: raftkv-client, defaultMode: 0440}}]
