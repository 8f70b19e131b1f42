# The values are as large as the maximum message size, so every variant has to split them.
name: chunk-size
question: Which chunk size replicates large values fastest?
fixed:
  topology: processes
  nodes: 3
  op: put
  clients: 2
  conns: 2
  value-size: 16MiB
  keys: 4
  max-message-size: 16MiB
  chunking: fragment
vary:
  chunk-size: [1MiB, 16KiB, 16MiB]
include:
  - {link-delay: 0s, link-bandwidth: 0}
  - {link-delay: 1ms, link-bandwidth: 200MB/s}
baseline: {chunk-size: 1MiB}
group-by: [link-delay, link-bandwidth]
ceiling: none
measure: {warmup: 500ms, duration: 2s, repetitions: 4, profile-duration: 0s}
