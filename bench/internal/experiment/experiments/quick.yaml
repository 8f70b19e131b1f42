# Start here: puts and gets on three nodes, with unary RPCs and with client-side batching.
name: quick
question: What throughput and latency does raftkv achieve?
fixed: {topology: processes, nodes: 3, value-size: 256, keys: 10000}
include:
  - {op: put, calls: unary-raw, clients: [1, 16, 256]}
  - {op: put, calls: [unary, batched], clients: 256}
  - {op: get, calls: [unary-raw, batched], clients: 256}
baseline: {calls: unary-raw}
measure: {warmup: 300ms, duration: 1s, repetitions: 4}
