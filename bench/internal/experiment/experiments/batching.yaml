# Clients make unary RPCs, so all batching happens on the leader.
name: batching
question: Which batching strategy gives the highest throughput?
fixed:
  topology: processes
  nodes: 3
  op: put
  clients: 256
  conns: 4
  value-size: 256
  keys: 10000
vary:
  link-delay: [0s, 5ms]
include:
  - {batching: [greedy, none]}
  - {batching: linger, linger: 5ms}
baseline: {batching: greedy}
group-by: [link-delay]
ceiling: none
measure: {warmup: 300ms, duration: 1500ms, repetitions: 4, profile-duration: 1s}
