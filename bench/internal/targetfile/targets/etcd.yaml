usage: etcd 3, over gRPC

put: etcdserverpb.KV/Put
get: etcdserverpb.KV/Range
delete: etcdserverpb.KV/DeleteRange
proto: | # etcd has no server reflection; these are the fields that the calls use
  syntax = "proto3";
  package etcdserverpb;
  service KV { rpc Put(Pair) returns (None); rpc Range(Key) returns (Pairs); rpc DeleteRange(Key) returns (None); }
  message Key { bytes key = 1; }
  message Pair { bytes key = 1; bytes value = 2; }
  message Pairs { message Stored { bytes value = 5; } repeated Stored kvs = 2; }
  message None {}
status:
  call: GET /metrics
  leader: \netcd_server_is_leader 1
  applied: etcd_server_proposals_applied_total

start:
  bin: etcd
  version: ${bin} --version
  peer: n${id}=http://127.0.0.1:${port.peer}
  # Old revisions count against the quota, so a long load would exceed the default of 2 GiB.
  command: >
    ${bin} --name n${id} --data-dir ${dir} --initial-cluster ${peers}
    --listen-client-urls http://127.0.0.1:${port} --advertise-client-urls http://127.0.0.1:${port}
    --listen-peer-urls http://127.0.0.1:${port.peer} --initial-advertise-peer-urls http://127.0.0.1:${port.peer}
    --quota-backend-bytes 8589934592 --log-level warn --enable-pprof ${storage} ${flags}
  storage:
    memory: --unsafe-no-fsync=true
  flag-check:
    run: ${bin} ${storage} ${flags} --version
    unknown: 'flag provided but not defined: (\S+)'
  pprof: ${port}
  timeout: 1m
  suspend-when-idle: true # each idle member uses 1% of a core
  environment:
    # Peer connections must outlast a suspension. Older versions ignore this variable.
    ETCD_RAFT_READ_TIMEOUT: 1m

settings:
  --snapshot-count:
    help: number of committed entries between snapshots
    default: 10000
    try: [1000, 100000]
    min: 1
  --snapshot-catchup-entries:
    help: number of entries retained after a snapshot, so that slow followers can catch up
    legacy: --experimental-snapshot-catchup-entries
    default: 5000
    try: [100]
    min: 1
  --heartbeat-interval:
    help: heartbeat interval in milliseconds; at most a fifth of election-timeout
    default: 100
    try: [10, 200]
    min: 1
    guarantee: true
  --election-timeout:
    help: election timeout in milliseconds
    default: 1000
    min: 5
    max: 50000
    guarantee: true
  --backend-batch-interval:
    help: maximum time between commits of the backend database
    default: 100ms
    try: [10ms, 1s]
    min: 1ms
  --backend-batch-limit:
    help: maximum number of writes per commit of the backend database
    default: 10000
    try: [100, 100000]
    min: 1
  --backend-bbolt-freelist-type:
    help: data structure in which bbolt tracks free pages
    legacy: --experimental-backend-bbolt-freelist-type
    default: map
    try: [array]
    values: [map, array]
  --max-concurrent-streams:
    help: maximum number of RPCs in flight per connection
    default: 4294967295
    try: [16]
    min: 1
    max: 4294967295
  --max-request-bytes:
    help: maximum size of a request, including key and value
    type: size
    default: 1536KiB
    min: 1KiB
    max: 1GiB
  GOGC:
    help: garbage collection target percentage; higher values trade memory for CPU time
    default: 100
    try: [50, 400]
    min: 1
  GOMAXPROCS: [0, 1] # number of cores that run Go code; 0 for all
