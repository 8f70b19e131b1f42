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
  volumes: [{name: certs, secret: {secretName: raftkv-client, defaultMode: 0440}}] # programs reject a key that everybody may read
