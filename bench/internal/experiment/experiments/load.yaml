# "run" without an experiment sends the default load to one cluster. With --vary or --max-regression,
# shorter and repeated trials replace its single one.
#
# Its unary RPCs are how etcd's clients call it. Its log in memory stands for no production system.
name: load
question: What throughput and latency does raftkv achieve under this load?
measure: {warmup: 500ms, duration: 10s, interval: 1s, repetitions: 1}
adaptive: true
