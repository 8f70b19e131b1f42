# raftkv with the Raft loop and the limits of OpenRaft 0.9
#
# This is not the library itself; docs/libraries.md says what it predicts. The paths below are in
# openraft/src of version 0.9.25. These things differ:
# - The CPU cost is raftkv's.
# - In OpenRaft, an update of the commit index counts as the one append in flight, so a single client
#   needs two round trips for a write. In raftkv, it needs one.
# - The timers are raftkv's. OpenRaft sends heartbeats every 50 ms, gives up on an append after that
#   time, and has an election timeout of 150 to 300 ms.
# - OpenRaft has no limit on the bytes of an append. raftkv keeps its append-size, which is four times
#   the default of max-message-size.

storage: wal
# append_to_log in core/raft_core.rs waits for the flush before the command to replicate runs.
raft-loop: serial
# process_raft_msg in that file runs these commands after each request, so each write has its own
# entry and its own fsync.
batching: none
packing: entry
# This is max_payload_entries in config/config.rs.
append-count: 300
# send_log_entries in replication/mod.rs waits for the response to each append.
inflight-messages: 1
# RaftNetwork in network/network.rs makes one call for each append, and does not split it unless your
# transport returns PayloadTooLarge. So an append above the transport's limit fails again and again.
chunking: none
peer-transport: unary
# This is snapshot_max_chunk_size in config/config.rs. The leader waits for each chunk of a snapshot.
chunk-size: 3MiB
# A follower starts an election only after its timeout: handle_tick_election in core/raft_core.rs.
failure-detector: timeout

recovery: >-
  OpenRaft gives up on an append after one heartbeat interval, and its followers wait out a lease of
  election_timeout_max before their election timeout begins.

# What --explain may recommend: the options in config/config.rs, the kernel's buffers, and what your
# RaftNetwork can do.
options:
  - {name: max_payload_entries, settings: [append-count], min: 1}
  - {name: snapshot_max_chunk_size, settings: [chunk-size], needs: chunking=none, unit: B}
  - {name: max_in_snapshot_log_to_keep, settings: [log-retention], unit: entries}
  - {name: snapshot_policy, settings: [snapshot-threshold-size], unit: entries}
  - {name: heartbeat_interval, settings: [tick], unit: ms}
  # It must stay below election_timeout_max.
  - {name: election_timeout_min, settings: [election-ticks], unit: ms}
  - {name: tcp_wmem/tcp_rmem, settings: [tcp-buffer], unit: B}
  - in: your transport
    settings: [chunking, chunk-size, max-message-size, peer-transport, lanes, codec, compression,
               stream-workers, grpc-window, grpc-write-buffer]
