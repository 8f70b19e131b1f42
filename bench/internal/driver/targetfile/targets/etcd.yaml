usage: etcd 3, over gRPC

put: etcdserverpb.KV/Put
get: etcdserverpb.KV/Range
stale-get: 'etcdserverpb.KV/Range {"key": "${key}", "serializable": true}'
consistency: [linearizable, serializable]
scan: etcdserverpb.KV/Range
delete: etcdserverpb.KV/DeleteRange
delete-prefix: etcdserverpb.KV/DeleteRange
delete-command: etcdctl del --prefix PREFIX --endpoints ENDPOINTS

proto: | # etcd has no server reflection; these are the fields that the calls use
  syntax = "proto3";
  package etcdserverpb;
  service KV {
    rpc Put(PutRequest) returns (Empty);
    rpc Range(RangeRequest) returns (RangeResponse);
    rpc DeleteRange(DeleteRangeRequest) returns (Empty);
  }
  service Maintenance { rpc Status(Empty) returns (StatusResponse); }
  service Cluster {
    rpc MemberList(Empty) returns (MemberListResponse);
    rpc MemberAdd(MemberAddRequest) returns (Empty);
  }
  service Auth { rpc Authenticate(AuthenticateRequest) returns (AuthenticateResponse); }
  message Empty {}
  message PutRequest { bytes key = 1; bytes value = 2; }
  message RangeRequest { bytes key = 1; bytes range_end = 2; int64 limit = 3; bool serializable = 7; }
  message RangeResponse { message KeyValue { bytes value = 5; } repeated KeyValue kvs = 2; }
  message DeleteRangeRequest { bytes key = 1; bytes range_end = 2; }
  message StatusResponse {
    message Header { uint64 member_id = 2; int64 revision = 3; }
    Header header = 1; int64 dbSize = 3; uint64 leader = 4; bool isLearner = 10; int64 dbSizeQuota = 12;
  }
  message MemberListResponse { message Member { uint64 ID = 1; } repeated Member members = 2; }
  message MemberAddRequest { repeated string peerURLs = 1; bool isLearner = 2; }
  message AuthenticateRequest { string name = 1; string password = 2; }
  message AuthenticateResponse { string token = 2; }

status: # etcd serves its metrics without a password
  call: GET /metrics
  port: ${port.metrics} # the client port of a new member may stay silent for seconds after it has caught up
  id: 'etcd_server_id\{server_id="(\w+)"'
  leader: \netcd_server_is_leader 1
  term: etcd_server_leader_changes_seen_total
  applied: etcd_server_proposals_applied_total
  keys: etcd_debugging_mvcc_keys_total
  counters:
    wire_bytes_sent: etcd_network_peer_sent_bytes_total
    wal_fsyncs: etcd_disk_wal_fsync_duration_seconds_count
    snapshots_installed: etcd_network_snapshot_receive_success
    elections_won: etcd_server_leader_changes_seen_total
  stages:
    - {name: WAL fsync, histogram: etcd_disk_wal_fsync_duration_seconds}
    - {name: apply, histogram: etcd_server_apply_duration_seconds}

member: # works at an endpoint without metrics, too
  call: etcdserverpb.Maintenance/Status
  id: header.member_id
  leader-id: leader
  learner: '"isLearner":true'
  proxy: # etcd's gRPC proxy lists itself as a member without an ID
    call: etcdserverpb.Cluster/MemberList
    match: '"ID":"0"'

space:
  - call: etcdserverpb.Maintenance/Status
    used: dbSize
    quota: dbSizeQuota
    revision: header.revision
    advice: &compact >-
      run `etcdctl compact ${revision}`, which discards the history of all keys, and then
      `etcdctl defrag --cluster`
  - call: GET /metrics # before etcd 3.6, and for a user who may not call Status
    used: etcd_mvcc_db_total_size_in_bytes
    quota: etcd_server_quota_backend_bytes
    advice: *compact

credentials:
  cacert: ETCDCTL_CACERT
  cert: ETCDCTL_CERT
  key: ETCDCTL_KEY
  user: ETCDCTL_USER
  password: ETCDCTL_PASSWORD

login:
  call: 'etcdserverpb.Auth/Authenticate {"name": "${user}", "password": "${password}"}'
  token-at: token
  header: 'token: ${token}'
  renew-on: invalid auth token|revision of auth store is old|user name is empty
  skip-on: authentication is not enabled

errors: # etcd's gRPC proxy preserves the message of an error, but not its code
  - match: user name is empty
    advice: >-
      etcd requires a user: set ETCDCTL_USER and ETCDCTL_PASSWORD, or use --set user=NAME
      --set password-file=FILE
  - match: authentication failed
    advice: >-
      etcd rejected the user or the password: set ETCDCTL_USER and ETCDCTL_PASSWORD, or use
      --set user=NAME --set password-file=FILE
  - match: 'etcdserver: permission denied'
    advice: >-
      the user's roles must permit reading and writing the run's keys: grant that with
      `etcdctl role grant-permission ROLE --prefix readwrite ''`
  - match: database space exceeded
    advice: >-
      etcd has reached its quota: free space with `etcdctl compact REVISION` and
      `etcdctl defrag --cluster`, and then run `etcdctl alarm disarm`
    advice-if-started: >-
      etcd keeps every revision and has reached its quota of 8GiB: lower --duration, value-size or rate
  - match: request is too large|message larger than max
    advice: >-
      a value of ${size} exceeds this cluster's --max-request-bytes (1536KiB by default): use smaller
      values, or raise that flag on the servers
    advice-if-started: >-
      a value of ${size} exceeds max-request-bytes=${max-request-bytes}: use smaller values, or add
      --set max-request-bytes=${suggested-size}

start:
  bin: etcd
  version: ${bin} --version
  peer: n${id}=http://127.0.0.1:${relay.peer}
  # Old revisions count against the quota, so a long load would exceed the default of 2 GiB.
  command: >
    ${bin} --name n${id} --data-dir ${dir} --initial-cluster ${peers}
    --listen-client-urls http://127.0.0.1:${port} --advertise-client-urls http://127.0.0.1:${port}
    --listen-peer-urls http://127.0.0.1:${port.peer} --initial-advertise-peer-urls http://127.0.0.1:${relay.peer}
    --listen-metrics-urls http://127.0.0.1:${port.metrics}
    --quota-backend-bytes 8589934592 --log-level warn --enable-pprof ${storage} ${flags}
  join:
    before:
      - call: 'etcdserverpb.Cluster/MemberAdd {"peerURLs": ["http://127.0.0.1:${relay.peer}"], "isLearner": true}'
    command: >
      ${bin} --name n${id} --data-dir ${dir} --initial-cluster ${peers} --initial-cluster-state existing
      --listen-client-urls http://127.0.0.1:${port} --advertise-client-urls http://127.0.0.1:${port}
      --listen-peer-urls http://127.0.0.1:${port.peer} --initial-advertise-peer-urls http://127.0.0.1:${relay.peer}
      --listen-metrics-urls http://127.0.0.1:${port.metrics}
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
    # Otherwise a cluster accepts no new member in its first five seconds.
    ETCD_STRICT_RECONFIG_CHECK: "false"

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
    help: maximum number of RPCs in flight per connection; further calls wait in the client unless conns is raised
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
