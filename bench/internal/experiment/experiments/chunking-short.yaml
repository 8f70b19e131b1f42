# A part of `make bench`: one load of the experiment chunking, and one of mixed-sizes.
#
# In the first load, a single value exceeds the message-size limit, which shows whether a strategy works
# at all. The second compares the two that do. One of its large puts occupies the link for 41 ms.
# For appends that exceed the limit although each value fits, run chunking.
#
# The variants stand for the same designs as in chunking and mixed-sizes.
name: chunking-short
question: Which chunking strategy is best?
subject: chunking
fixed: {topology: simulated, cores: 0, link-delay: 2ms, link-bandwidth: 10MB/s, max-message-size: 32KiB}
include:
  - {value-size: 64KiB, clients: 4, keys: 16, chunking: [none, reactive, raft, fragment, paced]}
  - {large-value-size: 400KiB, large-value-ratio: 0.02, rate: 400, arrivals: even, clients: 32, conns: 32, keys: 200,
     chunking: [fragment, paced]}
baseline: {chunking: fragment}
group-by: [value-size, large-value-size, large-value-ratio, rate, arrivals, clients, conns, keys]
exceptions:
  large-value-size=400KiB: small writes share a slow link with large ones
reasons:
  - use: {chunking: fragment}
    avoid: {chunking: raft}
    because: They cannot split a value.
  - use: {chunking: paced}
    avoid: {chunking: fragment}
    because: A small write can then overtake a large one.
# Under other conditions, the fixed rate may overload the cluster or never fill the link.
assumes: [op, workload, clients, rate, think-time, value-size, large-value-size, large-value-ratio, link-delay,
          link-bandwidth, nic-bandwidth, max-message-size, chunking, peer-transport]
measure: {warmup: 300ms, duration: 1s, repetitions: 4, profile-duration: 0s}
adaptive: true
