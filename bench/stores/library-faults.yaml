# Each library runs with its defaults, which have an election timeout of 1 s. failure-detector=timeout
# takes away raftkv's head start after a kill, and PreVote is the remedy for etcd's library.
name: library-faults
question: How long are raftkv, hashicorp/raft and etcd's library down after the same faults?
subject: events
fixed: {topology: simulated, cores: 0, storage: wal, link-delay: 1ms, link-bandwidth: 125MB/s, disk-delay: 2ms, keys: 16,
        rate: 100, arrivals: even}
include:
  - {target: raftkv, failure-detector: [connection, timeout], events: kill leader at 1s; restart killed at 5s}
  - {target: [hashicorp, etcd-raft], events: kill leader at 1s; restart killed at 5s}
  - {target: [raftkv, hashicorp, etcd-raft], events: [partition leader at 1s for 4s, partition follower at 1s for 4s]}
  - {target: etcd-raft, PreVote: true, events: partition follower at 1s for 4s}
baseline: {target: raftkv, failure-detector: connection}
group-by: [events]
descriptive: true
metric: downtime-ns
# Both libraries back off for several seconds before they try a node again. Election timeouts are random.
measure: {warmup: 300ms, duration: 16s, repetitions: 10}
