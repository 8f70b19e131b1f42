# Six loads for comparing builds and stores. "list" leaves it out, because the experiment throughput
# answers the same question.
#
# calls=unary is how etcd's clients call it, and calls=batched resembles TiKV's BatchCommands stream.
name: quick
question: What throughput and latency does raftkv achieve?
include:
  - {op: put, calls: unary, clients: [1, 16, 256]}
  - {op: put, calls: batched, clients: 256}
  - {op: get, calls: [unary, batched], clients: 256}
baseline: {calls: unary}
descriptive: true
pairs:
  - {calls: [unary, batched]}
measure: {warmup: 300ms, duration: 1s, repetitions: 4}
adaptive: true
