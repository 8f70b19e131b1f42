# raftkv, described as any other store would be. It shows a relay, a join and settings that share their
# names with raftkv's own. Use the built-in target for measurements: it has calls=batched and more
# metrics. The nodes here have the defaults of raftkv serve, including codec=zero-copy.
usage: raftkv, started and called through a target file

put: raftlab.kv.v1.KV/Put
get: raftlab.kv.v1.KV/Get
delete: raftlab.kv.v1.KV/Delete
status:
  call: raftlab.cluster.v1.Cluster/Status
  leader: '"role":"ROLE_LEADER"'
  term: term
  applied: applied_index
  keys: keys

start:
  bin: raftkv
  peer: ${id}
  command: >
    ${bin} serve --id ${id} --addr 127.0.0.1:${port}
    --peer-addr 127.0.0.1:${port.peer} --advertise-peer 127.0.0.1:${relay.peer} ${storage} ${flags}
  storage:
    memory: --storage=memory
    wal: --storage=wal --data-dir=${dir}
  setup:
    - run: ${bin} cluster init --endpoints 127.0.0.1:${port}
    - run: >
        test ${id} = 1 ||
        ${bin} cluster add-learner --id ${id} --addr 127.0.0.1:${port} --endpoints 127.0.0.1:${first.port}
      each-node: true
    - run: ${bin} cluster change-membership --voters ${peers} --endpoints 127.0.0.1:${port}
  join:
    after:
      - call: 'raftlab.cluster.v1.Cluster/AddLearner {"id": ${id}, "address": "127.0.0.1:${port}"}'
  suspend-when-idle: true

settings:
  --chunking:
    help: strategy for splitting large appends into messages
    default: fragment
    try: [none]
    values: [none, raft, reactive, fragment, paced]
  --chunk-size:
    help: target size of a message between nodes
    type: size
    default: 1MiB
    try: [16KiB, 256KiB]
