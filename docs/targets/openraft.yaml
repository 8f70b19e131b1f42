# OpenRaft's example raft-kv-memstore-grpc, at commit 5463678f. Copy this file into the example's
# directory; docs/stores.md explains the rest.
usage: OpenRaft's example raft-kv-memstore-grpc

proto: proto/app.proto
put: openraftpb.AppService/Set
get: openraftpb.AppService/Get # reads the node's own state, without asking a quorum

status:
  call: openraftpb.AppService/Metrics
  leader: 'id:\d+, Leader,'
  term: ', term:(\d+)'
  applied: 'last_applied:[^,]*\.(\d+),'

start:
  bin: target/release/raft-key-value
  peer: ${id}
  # Clients and peers use the same port, but only the peers are told about its relay.
  command: ${bin} --id ${id} --addr 127.0.0.1:${port}
  setup:
    - call: 'openraftpb.AppService/Init {"nodes": [{"node_id": 1, "rpc_addr": "127.0.0.1:${relay}"}]}'
    - call: &add 'openraftpb.AppService/AddLearner {"node": {"node_id": ${id}, "rpc_addr": "127.0.0.1:${relay}"}}'
      port: ${first.port}
      each-node: true
    - call: 'openraftpb.AppService/ChangeMembership {"members": [${peers}]}'
  join:
    after:
      - call: *add
