# A killed node comes back with its data on disk. A paused or partitioned one loses nothing, so
# memory is enough.
name: failover
question: How long does a failed leader interrupt the service?
fixed:
  topology: processes
  nodes: 3
  op: mixed
  read-ratio: 0.5
  rate: 500
  arrivals: even # a random gap would look like an outage
  clients: 64
  value-size: 256
  keys: 100
  tick: 20ms
include:
  - {storage: wal, election-ticks: [15, 50], events: kill leader at 1s; restart killed at 3.5s}
  # Without an election timeout. The first shows the longest gap on a healthy cluster.
  - {storage: wal, election-ticks: 50, events: [none, kill follower at 1s; restart killed at 3.5s, transfer-leadership at 1s]}
  - {storage: memory, election-ticks: [15, 50], events: [pause leader at 1s for 2.5s, partition leader at 1s for 2.5s]}
  # A paused node keeps its connections open, so clients need a timeout of their own.
  - {storage: memory, election-ticks: [15, 50], events: pause leader at 1s for 2.5s, attempt-timeout: 200ms}
baseline: {election-ticks: 50}
group-by: [events]
metric: downtime-ns
ceiling: none
measure: {warmup: 300ms, duration: 4500ms, repetitions: 4, interval: 50ms, profile-duration: 0s}
