# This is failover-5s.yaml for stores that take up to 15 s to replace a leader.
#
# consul stands for Consul as it ships, with raft_multiplier=5, which is meant for small servers.
# Its documentation recommends 1 for production: add --set raft-multiplier=1 to measure that. nats
# stands for NATS as it ships, whose timeouts are fixed, with a client that is connected to the
# leader's server.
name: failover-20s
question: How much downtime does a leader failure cause, and are acknowledged writes lost?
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
  target: [consul, nats]
  events: [kill leader at 1s, pause leader at 1s for 20s, partition leader at 1s for 20s]
metric: downtime-ns
measure: {warmup: 1s, duration: 24s, repetitions: 4, interval: 100ms, profile-duration: 0s}
