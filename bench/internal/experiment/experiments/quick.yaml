# Seven loads on raftkv's default server, for comparing builds and stores. "list" leaves it out,
# because the experiment throughput answers the same question.
name: quick
question: What throughput and latency does raftkv achieve?
fixed: {topology: processes, nodes: 3, value-size: 256, keys: 10000}
include:
  - {op: put, calls: unary-raw, clients: [1, 16, 256]}
  - {op: put, calls: [unary, batched], clients: 256}
  - {op: get, calls: [unary-raw, batched], clients: 256}
baseline: {calls: unary-raw}
measure: {warmup: 300ms, duration: 1s, repetitions: 4}
