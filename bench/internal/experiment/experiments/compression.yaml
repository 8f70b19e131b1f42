# Compression trades CPU time for bandwidth, so it can win only if the values compress and the link is
# the bottleneck. The four groups have both, one or neither of these conditions.
#
# The variants stand for these designs:
#   none  the default of gRPC and of TiKV
#   gzip  grpc-go's own compressor at its default level, and an option of TiKV
#   zstd  a fast compressor, in the role that Snappy has in CockroachDB
name: compression
question: When does compression between nodes raise throughput?
subject: compression
fixed: {value-size: 4KiB, keys: 1000}
include:
  - {value-compressibility: [0, 0.6], link-bandwidth: 0}
  - {topology: simulated, value-compressibility: [0, 0.6], link-bandwidth: 5MB/s}
vary:
  compression: [none, gzip, zstd]
baseline: {compression: none}
group-by: [link-bandwidth, value-compressibility]
measure: {warmup: 200ms, duration: 1s, repetitions: 4}
adaptive: true
