# `make compare` builds all stores and runs this experiment. The same client calls all gRPC servers;
# NATS is called with nats.go.
name: stores
question: How fast is raftlab compared with other replicated stores and Raft libraries?
fixed: {topology: processes, nodes: 3, keys: 1000, value-size: 256B}
include:
  - target: [raftkv, nats, etcd, hashicorp, dragonboat]
    calls: [unary-raw, unary, batched]
    op: put
    clients: [1, 64, 256]
  # These gets are linearizable, which NATS does not offer: see leader-reads.yaml and stale-reads.yaml.
  - target: [raftkv, etcd, hashicorp, dragonboat]
    calls: [unary-raw, unary, batched]
    op: get
    clients: 256
  - target: [raftkv, nats, etcd, hashicorp, dragonboat]
    calls: [unary-raw, unary, batched]
    op: put
    clients: 256
    storage: wal
baseline: {target: raftkv, calls: unary-raw}
group-by: [op, clients, storage]
ceiling: none
measure: {duration: 800ms, repetitions: 4, profile-duration: 0s}
