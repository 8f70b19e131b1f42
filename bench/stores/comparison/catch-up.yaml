# A follower is partitioned while 64 MiB are written, and reconnected under a trickle of gets. NATS is
# missing because its target reports no applied index. A warm-up would prolong the partition, and by a
# different time for each store.
#
# raftkv's own partition drops messages, while the relay holds them. The target file puts raftkv behind
# the relay too.
#
# Each other variant stands for that server as it ships, after a partition that its TCP connections
# survive. raftkv without the relay stands for a follower whose connections did not survive.
name: catch-up
question: How fast does a follower catch up after a partition?
subject: events
fixed:
  link-delay: 25ms
  link-bandwidth: 50MB/s
  down-after-milliseconds: 30000
  failover-timeout: 180000
  op: get
  value-size: 64KiB
  keys: 1024
  clients: 16
  rate: 20
  events: reconnect at 50ms
vary:
  target: [raftkv, ../../../docs/targets/raftkv-file.yaml, etcd, consul, valkey]
baseline: {target: raftkv}
metric: catch-up
measure: {warmup: 0s, duration: 8s, repetitions: 4, profile-duration: 0s}
