# The leader serves these gets without a quorum check. raftkv's lease also rules out stale values.
name: leader-reads
question: How fast are raftkv's lease reads compared with NATS reads from the leader?
fixed: {topology: processes, nodes: 3, keys: 1000, value-size: 256B, op: get, clients: 256, read: lease}
include:
  - {target: raftkv, calls: unary, grpc-server: grpc-go}
  - {target: [raftkv, nats], grpc-server: [grpc-go, inline]}
baseline: {target: raftkv, calls: unary-raw, grpc-server: grpc-go}
measure: {duration: 800ms, repetitions: 4, profile-duration: 0s}
