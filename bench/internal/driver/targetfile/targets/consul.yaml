usage: Consul's key-value store, over HTTP

put: PUT /v1/kv/${key}
get: GET /v1/kv/${key}?raw&consistent
stale-get: GET /v1/kv/${key}?raw&stale
delete: DELETE /v1/kv/${key}
delete-prefix: DELETE /v1/kv/${key}?recurse
delete-command: consul kv delete -recurse PREFIX
status:
  call: GET /v1/agent/self
  leader: '"leader":\s*"true"'
  term: '"term":\s*"(\d+)"'
  applied: '"applied_index":\s*"(\d+)"'
credentials:
  token: CONSUL_HTTP_TOKEN
  token-file: CONSUL_HTTP_TOKEN_FILE
  token-header: 'X-Consul-Token: ${token}'
  user: CONSUL_HTTP_AUTH
  cacert: CONSUL_CACERT
  cert: CONSUL_CLIENT_CERT
  key: CONSUL_CLIENT_KEY
  server-name: CONSUL_TLS_SERVER_NAME
errors:
  - match: HTTP 403 .*(Permission denied|ACL not found)
    advice: set CONSUL_HTTP_TOKEN, or use --set token-file=FILE, with a token that can write all keys

start:
  bin: consul
  version: ${bin} version
  peer: '"${relay.host}:${port.serf}"'
  command: ${bin} agent -config-file consul.hcl
  files:
    consul.hcl: |
      server = true
      node_name = "n${id}"
      data_dir = "${dir}"
      bind_addr = "127.0.0.1"
      advertise_addr = "${relay.host}"
      bootstrap_expect = ${nodes}
      retry_join = [${peers}]
      retry_interval = "200ms"
      ports { http = ${port}, server = ${port.raft}, serf_lan = ${port.serf}, serf_wan = -1, dns = -1, grpc = -1 }
      log_level = "warn"
      disable_update_check = true
      enable_debug = true
      performance { raft_multiplier = ${raft-multiplier} }
      limits { http_max_conns_per_client = ${http-max-conns-per-client} }
      raft_snapshot_threshold = ${raft-snapshot-threshold}
      raft_snapshot_interval = "${raft-snapshot-interval}"
  storage:
    always-fsync: true
  pprof: ${port}
  timeout: 1m # the first election takes up to 10 s, and a split vote repeats it

settings:
  raft-multiplier:
    help: factor for Raft's heartbeat, election and lease timeouts; Consul recommends 1 for production
    default: 5
    try: [1]
    min: 1
    max: 10
    guarantee: true
  raft-snapshot-threshold:
    help: minimum number of entries between snapshots
    default: 16384
    min: 1
  raft-snapshot-interval:
    help: time between checks of whether a snapshot is due
    default: 30s
    try: [1s]
    min: 5ms
  http-max-conns-per-client:
    help: maximum number of connections from one address; Consul's own default of 200 would limit clients
    default: 10000
    min: 1
  GOGC:
    help: garbage collection target percentage; higher values trade memory for CPU time
    default: 100
    try: [50, 400]
    min: 1
  GOMAXPROCS: [0, 1] # number of cores that run Go code; 0 for all
