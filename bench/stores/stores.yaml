# `make compare` builds all stores and runs this experiment. The same client calls all gRPC servers;
# NATS is called with nats.go. The other gRPC servers are grpc-go's, so the baseline is raftkv behind
# that server too. raftkv's default, grpc-server=inline, is measured next to it, and so is grpc-go's
# client (calls=unary), which like nats.go is what an application would use.
name: stores
question: How fast is raftlab compared with other replicated stores and Raft libraries?
fixed: {topology: processes, nodes: 3, keys: 1000, value-size: 256B}
include:
  - {target: raftkv, calls: unary, grpc-server: grpc-go, op: put, clients: [1, 64]}
  - target: [raftkv, nats, etcd, hashicorp, dragonboat]
    grpc-server: [grpc-go, inline]
    op: put
    clients: [1, 64]
  # These gets are linearizable, which NATS does not offer: see leader-reads.yaml and stale-reads.yaml.
  - {target: raftkv, calls: unary, grpc-server: grpc-go, op: get, clients: 256}
  - target: [raftkv, etcd, hashicorp, dragonboat]
    grpc-server: [grpc-go, inline]
    op: get
    clients: 256
  - {target: raftkv, calls: unary, grpc-server: grpc-go, op: put, clients: 256, storage: wal}
  - target: [raftkv, nats, etcd, hashicorp, dragonboat]
    grpc-server: [grpc-go, inline]
    op: put
    clients: 256
    storage: wal
baseline: {target: raftkv, calls: unary-raw, grpc-server: grpc-go}
group-by: [op, clients, storage]
measure: {duration: 800ms, repetitions: 4, profile-duration: 0s}
