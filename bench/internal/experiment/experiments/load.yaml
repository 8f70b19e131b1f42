# "run" without an experiment sends this load to one cluster. With --vary, --slo or --max-regression,
# shorter and repeated trials replace its single one, and advice on settings uses grpc-go throughout.
name: load
question: What throughput and latency does raftkv achieve under this load?
fixed: {topology: processes, nodes: 3, op: put, calls: unary, clients: 64, value-size: 256, keys: 10000}
measure: {warmup: 500ms, duration: 10s, interval: 1s, repetitions: 1}
