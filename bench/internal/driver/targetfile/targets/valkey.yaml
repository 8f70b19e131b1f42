usage: Valkey with replicas and a Sentinel for each node, over RESP
replication: asynchronous

put: redis SET ${key} ${value}
get: redis GET ${key}
delete: redis DEL ${key}
status:
  call: redis INFO replication
  leader: role:master
  # A former primary keeps its own offset until it has synchronized with the new one.
  applied: '(?s)(?:role:master|master_link_status:up).*master_repl_offset:(\d+)'
credentials:
  password: REDISCLI_AUTH

start:
  bin: valkey-server
  version: ${bin} --version
  # A Sentinel looks for replicas when it starts and then only every 10 s, so it waits for them.
  command: |
    (until test -e ${first.dir}/replicating; do sleep 0.05; done; exec ${bin} sentinel.conf --sentinel) &
    ${bin} valkey.conf ${storage}
  files:
    valkey.conf: |
      bind 127.0.0.1
      port ${port}
      replicaof 127.0.0.1 ${first.relay}
      replica-announce-port ${relay}
      repl-diskless-sync-delay 0
      save ""
      appendfsync ${appendfsync}
      io-threads ${io-threads}
      hz ${hz}
      repl-disable-tcp-nodelay ${repl-disable-tcp-nodelay}
    sentinel.conf: |
      bind 127.0.0.1
      port ${port.sentinel}
      sentinel announce-port ${relay.sentinel}
      sentinel monitor bench 127.0.0.1 ${first.relay} ${quorum}
      sentinel down-after-milliseconds bench ${down-after-milliseconds}
      sentinel failover-timeout bench ${failover-timeout}
  storage:
    memory: --appendonly no
    wal: --appendonly yes
  setup:
    # All nodes start as replicas of node 1, which then becomes the primary and remembers that.
    - call: redis REPLICAOF NO ONE
    - call: redis CONFIG REWRITE
    - call: redis INFO replication
      until: role:master|master_link_status:up
      each-node: true
    - run: touch replicating
    - call: redis INFO sentinel
      port: ${port.sentinel}
      until: status=ok.*slaves=${followers},sentinels=${nodes}
      each-node: true

settings:
  io-threads:
    help: number of threads that read requests and write responses, including the main thread
    default: 1
    try: [2]
    min: 1
    max: 128
  hz:
    help: frequency of background tasks, per second
    default: 10
    try: [100]
    min: 1
    max: 500
  repl-disable-tcp-nodelay:
    help: whether to send fewer, larger packets to the replicas, which lets them lag by up to 40 ms more
    default: "no"
    try: ["yes"]
    values: ["no", "yes"]
    guarantee: true
  appendfsync:
    help: when to fsync the append-only file; only always does so before a write is acknowledged
    default: always
    try: [everysec]
    values: [always, everysec, "no"]
    needs: storage=wal
    guarantee: true
  down-after-milliseconds:
    help: time without a response after which a Sentinel considers a node down; Valkey's own default is 30000
    default: 1000
    min: 1
    guarantee: true
  failover-timeout:
    help: milliseconds that a failover may take, and half the wait after a split vote; Valkey's own default is 180000
    default: 3000
    min: 1
    guarantee: true
