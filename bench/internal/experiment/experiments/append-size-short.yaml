# Three limits on the entries per append, with and without pipelining. Each put is an entry.
#
# With inflight-messages=1, each fsync of a follower covers one append. The throughput is then the entries per
# append divided by the time of an fsync and a round trip, until an append holds the puts of half of the clients.
# The other half are in the fsync before it. With the default of 256, the appends in flight share an fsync,
# so their size costs only CPU time, provided that all appends of a proposal leave at once (pitfall
# "A proposal sends only one append").
#
# The variants stand for no library; use a preset for that. They limit appends by their size, because
# append-count needs a Raft loop that waits, whose cost would be mistaken for that of the limit.
name: append-size-short
question: What does a limit on the entries per append cost on a slow disk, with and without pipelining?
subject: append-size
fixed: {topology: simulated, cores: 0, storage: wal, disk-delay: 10ms, packing: entry, clients: 128, conns: 4,
        keys: 200}
vary:
  inflight-messages: [256, 1]
  # An entry takes just under 305 bytes. The default holds the puts of all clients.
  append-size: [305, 4880, 16MiB]
baseline: {inflight-messages: 256, append-size: 16MiB}
labels:
  inflight-messages=256: pipelined
  inflight-messages=1: one at a time
  append-size=305: 1 entry
  append-size=4880: 16 entries
reasons:
  - use: {inflight-messages: 256, append-size: 305}
    avoid: {inflight-messages: 1, append-size: 305}
    because: Small appends share an fsync if they are pipelined and the log has group commit. Sent one at a time, each
      waits for its own.
assumes: [op, workload, clients, rate, think-time, key-size, value-size, storage, sync, append-size, append-count,
          packing, inflight-messages]
measure: {warmup: 100ms, duration: 250ms, repetitions: 4, profile-duration: 0s}
adaptive: true
