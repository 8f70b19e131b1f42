# This is failover-5s.yaml for Valkey, whose Sentinels wait for 30 s by default. They demote a former
# primary only about 10 s after it has returned.
#
# The variant stands for the sentinel.conf that Valkey ships. A deployment that cares about downtime
# lowers down-after-milliseconds, as the target file does for other experiments.
name: failover-35s
question: How much downtime does a leader failure cause, and are acknowledged writes lost?
subject: events
fixed:
  link-delay: 25ms
  link-bandwidth: 50MB/s
  down-after-milliseconds: 30000
  failover-timeout: 180000
  key-distribution: sequential
  clients: 128
  rate: 50
  arrivals: even
  attempt-timeout: 250ms
vary:
  target: [valkey]
  events: [kill leader at 1s, pause leader at 1s for 35s, partition leader at 1s for 35s]
metric: downtime-ns
measure: {warmup: 1s, duration: 48s, repetitions: 4, interval: 100ms, profile-duration: 0s}
