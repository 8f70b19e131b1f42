# Once throughput is saturated, more clients only add queueing latency.
name: concurrency
question: How do throughput and latency scale with the number of clients?
fixed: {topology: processes, nodes: 3, op: put, value-size: 256, keys: 10000, conns: 4,
        grpc-server: grpc-go, codec: proto}
vary:
  calls: [unary, batched]
  clients: [1, 16, 256, 1024]
baseline: {calls: unary}
group-by: [calls]
measure: {warmup: 300ms, duration: 1s, repetitions: 4}
