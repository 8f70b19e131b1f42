# Once throughput is saturated, more clients only add queueing latency.
#
# calls=unary is how etcd's clients call it. calls=batched resembles TiKV's BatchCommands stream,
# which carries many requests in each message.
name: concurrency
question: How do throughput and latency scale with the number of clients?
fixed: {conns: 4}
vary:
  calls: [unary, batched]
  clients: [1, 16, 256, 1024]
group-by: [calls]
measure: {warmup: 300ms, duration: 1s, repetitions: 4}
adaptive: true
