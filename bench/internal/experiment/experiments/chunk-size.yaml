# Values as large as the message limit, so that every setting has to split them.
name: chunk-size
question: Which chunk size replicates large values fastest?
fixed: {topology: processes, nodes: 3, op: put, clients: 2, conns: 2, value-size: 16MiB, keys: 4, max-message: 16MiB, chunking: fragment}
vary:
  chunk-size: [1MiB, 16KiB, 16MiB]
include:
  - {link-delay: 0s, link-rate: 0}
  - {link-delay: 1ms, link-rate: 200MB/s}
baseline: {chunk-size: 1MiB}
answer-by: [link-delay, link-rate]
ceiling: none
measure: {warmup: 500ms, duration: 2s, blocks: 4, profile: 0s}
