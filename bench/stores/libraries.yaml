# Each library runs with its defaults, and under many clients also with the options that help it most.
# With cores=0, the results follow from round trips, fsyncs and bytes alone. That keeps them comparable,
# since only raftkv's clients pay for an RPC. stores.yaml compares CPU time.
name: libraries
question: How fast are raftkv, hashicorp/raft and etcd's library on the same links and disks?
fixed: {topology: simulated, cores: 0, storage: wal, link-delay: 1ms, link-bandwidth: 125MB/s, disk-delay: 2ms, keys: 16}
include:
  - {target: [raftkv, hashicorp, etcd-raft], value-size: 256, clients: [1, 256]}
  - {target: hashicorp, value-size: 256, clients: 256, MaxAppendEntries: 256, BatchApplyCh: true}
  - {target: etcd-raft, value-size: 256, clients: 256, AsyncStorageWrites: true}
  - {target: [raftkv, hashicorp, etcd-raft], value-size: 1MiB, clients: 4}
baseline: {target: raftkv}
group-by: [value-size, clients]
descriptive: true
measure: {warmup: 300ms, duration: 1s, repetitions: 6}
