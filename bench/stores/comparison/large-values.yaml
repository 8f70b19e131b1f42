# All stores accept these values with their default limits, of which Consul's 512 KiB is the lowest.
# The clients keep 8 MiB in flight, three times the bandwidth-delay product of the link.
#
# Each variant stands for that server as it ships, between distant data centers. Valkey stands for
# asynchronous replication, so the link does not bound it.
name: large-values
question: How much of a slow link does each store use for large values?
fixed:
  link-delay: 25ms
  link-bandwidth: 50MB/s
  down-after-milliseconds: 30000
  failover-timeout: 180000
  value-size: 256KiB
  keys: 64
  clients: 32
vary:
  target: [raftkv, etcd, consul, valkey, nats]
baseline: {target: raftkv}
measure: {duration: 3s, repetitions: 4, slices: "off", profile-duration: 0s}
