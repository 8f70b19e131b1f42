# The files in this directory are the experiments of docs/store-comparison.md. They use the same
# link, and Valkey's own timeouts in place of the shorter ones of its target file.
#
# With several clients, a request can have to wait for a round that is already in flight.
#
# Each variant stands for that server as it ships, except that Consul's gets are ?consistent, which
# is not its default. etcd stands for one ReadIndex round at a time, and raftkv for pipelined
# rounds. A closed loop is the worst case for etcd, because its clients return just after a round
# has begun.
name: round-trips
question: How many round trips between the nodes does a put or a get take?
fixed:
  link-delay: 25ms
  link-bandwidth: 50MB/s
  down-after-milliseconds: 30000
  failover-timeout: 180000
  keys: 16
vary:
  target: [raftkv, etcd, consul, valkey, nats]
  op: [put, get]
  clients: [1, 16]
baseline: {target: raftkv}
group-by: [op, clients]
# The link sets the latency, so calibrating a warm-up and time slices for each variant would gain little.
measure: {warmup: 1s, duration: 1s, repetitions: 4, slices: "off", profile-duration: 0s}
