# A part of `make bench`: the experiment message-limit with one load, and with only gRPC's default limit and a
# very low one. The chunk size follows from the limit, as it does by default. The clients have 0.5 MB in
# flight, which fits into one chunk of 1MiB, so the default is already the best case for one RPC per chunk.
#
# The variants stand for the same designs as in message-limit.
name: message-limit-short
question: Which message-size limit is best?
subject: max-message-size
fixed: {chunking: fragment, topology: simulated, cores: 0, link-delay: 10ms, link-bandwidth: 10MB/s, value-size: 40KiB,
        clients: 12, keys: 16}
vary:
  peer-transport: [stream, unary]
  max-message-size: [32KiB, 4MiB]
baseline: {max-message-size: 4MiB}
group-by: [peer-transport]
metric: MB/s
exceptions:
  peer-transport=unary: each chunk is an RPC of its own
reasons:
  - use: {peer-transport: stream, max-message-size: 32KiB}
    because: A stream does not wait between chunks, so they add no round trips.
  - avoid: {peer-transport: unary, max-message-size: 32KiB}
    because: The leader then waits a round trip after each chunk.
assumes: [op, workload, clients, rate, think-time, value-size, max-message-size, chunk-size, chunking, peer-transport]
measure: {warmup: 200ms, duration: 500ms, repetitions: 4, profile-duration: 0s}
adaptive: true
