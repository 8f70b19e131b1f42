# An example client that writes one key to the cluster in kubernetes.yaml.
#
# Run it from the directory in which you have started that cluster:
#
#     kubectl create secret generic raftkv-client --from-file=certs/ca.crt \
#       --from-file=tls.crt=certs/client.crt --from-file=tls.key=certs/client.key \
#       --dry-run=client -o yaml | kubectl apply -f -
#     sed s,IMAGE,registry.example.org/raftlab:1, docs/deploy/kubernetes-client.yaml | kubectl apply -f -
#     kubectl wait --for=jsonpath='{.status.phase}'=Succeeded pod/client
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
