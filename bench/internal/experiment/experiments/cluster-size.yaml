# Three, five and seven nodes survive the loss of one, two and three of them. Choose the size by that;
# this experiment only shows the price. The hardware stands for zones of one region, with 1 Gbit/s
# for each node.
#
# The leader sends each value once per follower through its one interface, so large values get
# 125 MB/s / (nodes - 1). Small values wait for a round trip whatever the size, until enough clients
# fill the interface too. The CPU time that the leader spends on each follower may limit them first;
# add --cores 0 to leave it out.
name: cluster-size
question: What does it cost to survive two or three failures, with five or seven nodes?
subject: nodes
fixed: {topology: simulated, nic-bandwidth: 1Gbit/s, link-delay: 1ms, keys: 32}
include:
  - {value-size: 256, clients: 8}
  # Fewer clients can end up in one batch, and leave the interface idle for each round trip.
  - {value-size: 64KiB, clients: 32}
vary:
  nodes: [3, 5, 7]
baseline: {nodes: 3}
group-by: [value-size, clients]
columns: [MB/s]
measure: {warmup: 100ms, duration: 300ms, repetitions: 4}
adaptive: true
