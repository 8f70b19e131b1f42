# `make compare` builds all stores and runs this experiment. All gRPC servers are called with unary
# RPCs from grpc-go, and NATS with nats.go. raftkv is also measured with its Go client, which batches
# concurrent operations (calls=batched).
#
# etcd and nats stand for those servers as they ship, with Go's default GOGC=100. hashicorp stands
# for a service that embeds hashicorp/raft with Vault's log cache and batching, and with raft-wal as
# Consul offers it. dragonboat stands for a service that embeds dragonboat with its Tan log store,
# but with one Raft group where its own benchmarks have 48. Both libraries get raftkv's garbage
# collector policy and gRPC server options. Only raftkv has calls=batched, so that row says nothing
# about the other stores.
name: stores
question: How fast is raftlab compared with other replicated stores and Raft libraries?
fixed: {keys: 1000, batch-apply-ch: true}
include:
  - {target: [raftkv, nats, etcd, hashicorp, dragonboat], calls: [unary, batched], op: put, clients: [1, 64]}
  # These gets are linearizable, which NATS does not offer: see leader-reads.yaml and stale-reads.yaml.
  - {target: [raftkv, etcd, hashicorp, dragonboat], calls: [unary, batched], op: get, clients: 256}
  - {target: [raftkv, nats, etcd, hashicorp, dragonboat], calls: [unary, batched], op: put, clients: 256,
     storage: wal}
baseline: {target: raftkv, calls: unary}
group-by: [op, clients, storage]
# Under full load, the warm-up reaches about etcd's first snapshot, and the window holds two more, along
# with 20 commits of its database.
measure: {warmup: 1s, duration: 2s, repetitions: 4, profile-duration: 0s}
