# A part of `make bench`: the experiment message-limit with one load, and with a stream under the lowest and the
# highest limit. The limits in between would split none of its appends.
# The clients have 3 MB in flight, so gRPC's default limit of 4MiB is already the best case for one RPC
# per chunk. Values of 256KiB would be unfair to it, because their headers would just exceed each limit.
#
# The variants stand for the same designs as in message-limit.
name: message-limit-short
question: What does the message-size limit cost a stream, and one RPC per chunk?
subject: max-message-size
fixed: {chunking: fragment, topology: simulated, cores: 0, link-delay: 10ms, link-bandwidth: 50MB/s, value-size: 250KiB,
        clients: 12, keys: 16}
include:
  - {peer-transport: stream, max-message-size: 32KiB, chunk-size: 32KiB}
  - {peer-transport: stream, max-message-size: 4MiB, chunk-size: 4MiB}
  - {peer-transport: unary, max-message-size: 32KiB, chunk-size: 32KiB}
  - {peer-transport: unary, max-message-size: 256KiB, chunk-size: 256KiB}
  - {peer-transport: unary, max-message-size: 1MiB, chunk-size: 1MiB}
  - {peer-transport: unary, max-message-size: 4MiB, chunk-size: 4MiB}
baseline: {peer-transport: stream, max-message-size: 4MiB, chunk-size: 4MiB}
metric: MB/s
reasons:
  - use: {peer-transport: stream, max-message-size: 32KiB}
    avoid: {peer-transport: unary, max-message-size: 32KiB}
    because: With one RPC per chunk, the leader waits a round trip after each. On a stream, the limit costs nothing.
assumes: [op, workload, clients, rate, think-time, value-size, max-message-size, chunk-size, chunking, peer-transport]
measure: {warmup: 200ms, duration: 500ms, repetitions: 4, profile-duration: 0s}
adaptive: true
