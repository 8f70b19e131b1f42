# Every node serves these gets from its own copy, which may be stale.
name: stale-reads
question: How fast are raftkv's stale reads compared with NATS direct gets and etcd's serializable reads?
fixed:
  topology: processes
  nodes: 3
  keys: 1000
  value-size: 256B
  op: get
  clients: 256
  read: stale
  direct-get: true
  consistency: serializable
include:
  - {target: raftkv, calls: unary, grpc-server: grpc-go}
  - {target: [raftkv, nats, etcd], grpc-server: [grpc-go, inline]}
baseline: {target: raftkv, calls: unary-raw, grpc-server: grpc-go}
measure: {duration: 800ms, repetitions: 4, profile-duration: 0s}
