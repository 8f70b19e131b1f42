# One load client drives all gRPC servers; NATS has its own. `make compare` builds all and runs this.
name: rivals
question: How fast is raftlab compared with other replicated stores and Raft libraries?
fixed: {topology: processes, nodes: 3, keys: 1000, value-size: 256B}
include:
  - target: [raftkv, nats, etcd, hashicorp, dragonboat]
    calls: [unary-raw, unary, batched]
    op: put
    clients: [1, 64, 256]
  # These gets are linearizable, which those of NATS are not: see leader-reads.yaml and stale-reads.yaml.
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
