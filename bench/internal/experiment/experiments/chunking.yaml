# The values of all clients fit into one message. Otherwise chunking=none could not replicate them.
name: chunking
question: Which chunking strategy gives the highest throughput?
fixed: {topology: processes, nodes: 3, op: put, clients: 12, conns: 4, value-size: 256KiB, keys: 64}
vary:
  chunking: [fragment, none, reactive, raft]
include:
  - {link-delay: 0s, link-bandwidth: 0}
  - {link-delay: 1ms, link-bandwidth: 200MB/s}
baseline: {chunking: fragment}
group-by: [link-delay, link-bandwidth]
ceiling: none
measure: {warmup: 300ms, duration: 1500ms, repetitions: 4, profile-duration: 0s}
