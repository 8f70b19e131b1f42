# Every node serves these gets from its own copy, which may be stale.
#
# nats stands for the default Get of nats.go, etcd for `etcdctl get --consistency=s`, and raftkv for
# the same design as etcd's. NATS and etcd run as they ship, with Go's default GOGC=100.
name: stale-reads
question: How fast are raftkv's stale reads compared with NATS direct gets and etcd's serializable reads?
fixed:
  keys: 1000
  op: get
  clients: 256
  read: stale
  direct-get: true
  consistency: serializable
vary:
  target: [raftkv, nats, etcd]
  calls: [unary, batched]
baseline: {target: raftkv, calls: unary}
measure: {warmup: 1s, duration: 2s, repetitions: 4, profile-duration: 0s}
