# The values of all clients fit into one message, or chunking none could not replicate them.
name: chunking
question: Which chunking should I use?
fixed: {topology: processes, nodes: 3, op: put, clients: 12, conns: 4, value-size: 256KiB, keys: 64}
vary:
  chunking: [fragment, none, reactive, raft]
include:
  - {link-delay: 0s, link-rate: 0}
  - {link-delay: 1ms, link-rate: 200MB/s}
baseline: {chunking: fragment}
answer-by: [link-delay, link-rate]
ceiling: none
measure: {warmup: 300ms, duration: 1500ms, blocks: 4, profile: 0s}
