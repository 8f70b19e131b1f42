# A part of `make bench`: the experiment message-limit with one load, and with a stream under every limit.
# The clients have 3 MB in flight, so gRPC's default limit of 4MiB is already the best case for one RPC
# per chunk. Values of 256KiB would be unfair to it, because their headers would just exceed each limit.
#
# The variants stand for the same designs as in message-limit.
name: message-limit-short
question: What does the message-size limit cost a stream, and one RPC per chunk?
subject: max-message-size
fixed: {chunking: fragment, topology: simulated, link-delay: 10ms, link-bandwidth: 50MB/s, value-size: 250KiB, clients: 12,
        keys: 16}
vary:
  peer-transport: [stream, unary]
include:
  - {max-message-size: 32KiB, chunk-size: 32KiB}
  - {max-message-size: 256KiB, chunk-size: 256KiB}
  - {max-message-size: 1MiB, chunk-size: 1MiB}
  - {max-message-size: 4MiB, chunk-size: 4MiB}
baseline: {peer-transport: stream, max-message-size: 4MiB, chunk-size: 4MiB}
pairs:
  - {peer-transport: stream, max-message-size: [4MiB, 32KiB]}
  - {peer-transport: unary, max-message-size: [4MiB, 32KiB]}
metric: MB/s
measure: {warmup: 200ms, duration: 500ms, repetitions: 4, profile-duration: 0s}
