# a plain service on go.etcd.io/raft 3.7.0 itself and grpc-go
#
# The library leaves its limits, its loop and its transport to you. This service has the values of
# etcd's contrib/raftexample, and grpc-go's defaults. "show etcd-raft --fields" lists its options. Add
# lines such as "PreVote: true" to a copy of this file to describe your own service.

target: etcd-raft
topology: simulated
storage: wal
