# Every trial starts a new cluster, so a fault at a fixed time always meets the leader's timers in about
# the same phase. This moves the partition of failover-5s.yaml through one election timeout.
#
# The variants are one design, an election timeout that a leader's heartbeats keep resetting, and
# differ only in when the fault begins. They show the uncertainty of the failover results, and rank
# nothing.
name: partition-start
question: Does the downtime depend on when a partition begins?
subject: events
fixed:
  link-delay: 25ms
  link-bandwidth: 50MB/s
  key-distribution: sequential
  clients: 128
  rate: 50
  arrivals: even
  attempt-timeout: 250ms
vary:
  target: [raftkv]
  events:
    - partition leader at 250ms for 4s
    - partition leader at 500ms for 4s
    - partition leader at 750ms for 4s
    - partition leader at 1s for 4s
metric: downtime-ns
measure: {warmup: 1s, duration: 6s, repetitions: 4, interval: 100ms, profile-duration: 0s}
