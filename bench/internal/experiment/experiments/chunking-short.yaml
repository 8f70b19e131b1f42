# A part of `make bench`: a smaller version of the experiment chunking. It shows whether a
# strategy works, stalls or rejects the values.
#
# In the first load, every value fits into a message, and only the writes of many clients add up to
# appends above the limit. chunking=none is therefore also measured with an append-size below the
# limit, which is how it is used in practice. In the second load, a single value exceeds the limit.
#
# The variants stand for the same designs as in chunking and mixed-sizes.
name: chunking-short
question: What does each chunking strategy do above the message-size limit?
subject: chunking
fixed: {topology: simulated, cores: 0, link-delay: 1ms, link-bandwidth: 20MB/s, max-message-size: 64KiB, conns: 4,
        keys: 64}
include:
  - {value-size: 16KiB, clients: 64, chunking: none, append-size: [16MiB, 32KiB]}
  - {value-size: 16KiB, clients: 64, chunking: [reactive, raft, fragment, paced]}
  - {value-size: 256KiB, clients: 2, chunking: [none, reactive, raft, fragment, paced]}
baseline: {chunking: fragment, append-size: 16MiB}
group-by: [value-size, clients]
reasons:
  - use: {chunking: fragment}
    avoid: {chunking: raft}
    because: Only fragment and paced can cut one value, into messages or into log entries. The others split an append
      between its entries, or not at all.
assumes: [op, workload, clients, rate, think-time, value-size, max-message-size, chunking]
# The first writes of all clients make the largest append, so there is no warm-up.
measure: {warmup: 0s, duration: 300ms, repetitions: 4, profile-duration: 0s}
adaptive: true
