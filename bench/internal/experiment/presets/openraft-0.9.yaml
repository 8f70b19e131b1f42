# raftkv with the Raft loop and the limits of OpenRaft 0.9
#
# This is not the library itself; docs/other-software.md compares the two. The paths below are in
# openraft/src of version 0.9.25. These things differ:
# - The CPU cost is raftkv's.
# - In OpenRaft, an update of the commit index counts as the one append in flight, so a single client
#   needs two round trips for a write. In raftkv, it needs one.
# - The timers are raftkv's. OpenRaft sends heartbeats every 50 ms, gives up on an append after that
#   time, and has an election timeout of 150 to 300 ms.
# - OpenRaft has no limit on the bytes of an append. raftkv keeps its append-size and its chunking,
#   which matter only for large values.
# - OpenRaft waits for each 3 MiB chunk of a snapshot, whereas raftkv streams them. To measure
#   snapshots, add --peer-transport unary --chunk-size 3MiB.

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
# A follower starts an election only after its timeout: handle_tick_election in core/raft_core.rs.
failure-detector: timeout
