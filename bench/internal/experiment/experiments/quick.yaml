# The first thing to run.
name: quick
question: How many operations a second does raftkv do?
fixed: {topology: processes, nodes: 3, value-size: 256, keys: 10000}
include:
  - {op: put, calls: prepared, clients: [1, 16, 256]}
  - {op: put, calls: [unary, gathered], clients: 256}
  - {op: get, calls: [prepared, gathered], clients: 256}
baseline: {calls: prepared}
measure: {warmup: 300ms, duration: 1s, blocks: 4, profile: 1s}
