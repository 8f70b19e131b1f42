# etcd's server runs unmodified and as it ships, beside raftkv's processes. The links and disks are those of
# libraries.yaml, but these trials run in real time, so CPU time counts too. Both stores get unary RPCs.
name: etcd-server
question: How does etcd's server compare with raftkv on the same links and disks?
fixed: {topology: multi-process, storage: wal, link-delay: 1ms, link-bandwidth: 125MB/s, disk-delay: 2ms, keys: 1000}
include:
  - {target: [raftkv, etcd], clients: [1, 16, 256]}
baseline: {target: raftkv}
group-by: [clients]
descriptive: true
measure: {warmup: 1s, duration: 2s, repetitions: 6, profile-duration: 0s}
