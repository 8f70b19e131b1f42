# A linearizable read waits for a round trip between nodes, which the link delay makes visible.
# Without a delay, reads are CPU-bound.
name: reads
question: What does a linearizable read cost?
subject: read
fixed: {topology: processes, nodes: 3, op: get, conns: 4, value-size: 256, keys: 1000}
vary:
  read: [linearizable, lease, follower, stale]
include:
  - {link-delay: 0s, clients: 256}
  - {link-delay: 2ms, clients: 16}
baseline: {read: linearizable}
group-by: [link-delay]
ceiling: none
measure: {warmup: 300ms, duration: 1s, repetitions: 4}
