version: "2"
run:
  timeout: 10m
linters:
  default: standard
  enable:
    - depguard
    - errorlint
    - exhaustive
    - forbidigo
    - godoclint
    - gosec
    - intrange
    - lll
    - misspell
    - modernize
    - nilerr
    - noctx
    - nolintlint
    - revive
    - sloglint
    - unconvert
    - unparam
    - usetesting
  settings:
    exhaustive:
      default-signifies-exhaustive: true
    forbidigo:
      analyze-types: true
      forbid:
        - {pkg: ^google\.golang\.org/grpc$, pattern: ^grpc\.(NewClient|Dial|DialContext)$, msg: internal/dial keeps connections off proxies}
    lll:
      line-length: 120
    misspell:
      locale: US
    nolintlint:
      require-explanation: true
      require-specific: true
    sloglint:
      static-msg: true
    gosec:
      excludes:
        # Integer conversions: indices, sizes and times of this code stay far
        # below the limits, and a check at each would hide the few that matter.
        - G115
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
        - name: increment-decrement
        - name: indent-error-flow
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: var-declaration
    # The arrows of docs/architecture.md: what each package may import of ours.
    depguard:
      rules:
        kv:
          list-mode: lax
          files: ["**/kv/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench, desc: what is measured never knows the bench}
            - {pkg: raftlab/cmd, desc: programs are on top}
            - {pkg: raftlab/transport, desc: kv and transport meet in kv/node only}
            - {pkg: raftlab/kv/, desc: kv is below its subfolders}
        replica:
          list-mode: lax
          files: ["**/kv/internal/replica/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench, desc: what is measured never knows the bench}
            - {pkg: raftlab/cmd, desc: programs are on top}
            - {pkg: raftlab/transport, desc: kv and transport meet in kv/node only}
            - {pkg: raftlab/kv/internal/storage, desc: replica says what it needs as an interface}
            - {pkg: raftlab/kv/node, desc: node is above replica}
            - {pkg: raftlab/kv/client, desc: client is on the other side of the wire}
            - {pkg: google.golang.org/grpc, desc: replica knows no RPC}
          allow:
            - raftlab/internal/metric # a leaf: counters and histograms
        storage:
          list-mode: lax
          files: ["**/kv/internal/storage/*.go", "!$test"]
          deny:
            - {pkg: raftlab/, desc: storage knows raft's types only}
          allow:
            - raftlab/internal/metric # a leaf: counters and histograms
        client:
          list-mode: lax
          files: ["**/kv/client/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench, desc: what is measured never knows the bench}
            - {pkg: raftlab/kv$, desc: the client knows the wire only}
            - {pkg: raftlab/kv/node, desc: the client knows the wire only}
            - {pkg: raftlab/kv/internal/replica, desc: the client knows the wire only}
            - {pkg: raftlab/transport, desc: the client knows the wire only}
          allow:
            - raftlab/internal/dial # a leaf
        node:
          list-mode: lax
          files: ["**/kv/node/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench, desc: what is measured never knows the bench}
            - {pkg: raftlab/cmd, desc: programs are on top}
        setting-and-process:
          list-mode: lax
          files: ["**/kv/setting/*.go", "**/internal/process/*.go", "!$test"]
          deny:
            - {pkg: raftlab/, desc: every program can use them without a node}
          allow:
            - raftlab/proto
        transport:
          list-mode: lax
          files: ["**/transport/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench, desc: what is measured never knows the bench}
            - {pkg: raftlab/cmd, desc: programs are on top}
            - {pkg: raftlab/kv, desc: transport knows raftpb but nothing of kv}
        transport-leaves:
          list-mode: lax
          files: ["**/transport/*/*.go", "!$test"]
          deny:
            - {pkg: raftlab/, desc: packages below transport import nothing of ours}
        h2:
          list-mode: lax
          files: ["**/internal/h2/*.go", "!$test"]
          deny:
            - {pkg: raftlab/, desc: the HTTP/2 fast path imports nothing of ours}
        load-and-stats:
          list-mode: lax
          files: ["**/bench/internal/load/*.go", "**/bench/internal/stats/*.go", "!$test"]
          deny:
            - {pkg: raftlab/, desc: load and stats import nothing of ours}
          allow:
            - raftlab/internal/timer # a leaf
        check:
          list-mode: lax
          files: ["**/bench/internal/history/*.go", "!$test"]
          deny:
            - {pkg: raftlab/, desc: a check knows histories only}
          allow:
            - raftlab/bench/internal/load
        results:
          list-mode: lax
          files: ["**/bench/internal/results/*.go", "!$test"]
          deny:
            - {pkg: raftlab/, desc: a record knows what was measured only}
          allow:
            - raftlab/bench/internal/load
            - raftlab/bench/internal/stats
        experiment:
          list-mode: lax
          files: ["**/bench/internal/experiment/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench/internal/analysis, desc: what to measure comes before what it means}
            - {pkg: raftlab/bench/internal/runner, desc: what to measure comes before measuring}
            - {pkg: raftlab/bench/internal/report, desc: reports are on top}
        generator:
          list-mode: lax
          files: ["**/bench/internal/remote/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench/internal/analysis, desc: a generator knows its task only}
            - {pkg: raftlab/bench/cluster, desc: a generator knows its task only}
            - {pkg: raftlab/bench/internal/experiment, desc: a generator knows its task only}
            - {pkg: raftlab/bench/internal/runner, desc: a generator knows its task only}
            - {pkg: raftlab/bench/internal/report, desc: reports are on top}
        analysis:
          list-mode: lax
          files: ["**/bench/internal/analysis/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench/internal/experiment, desc: analysis reads records only}
            - {pkg: raftlab/bench/internal/runner, desc: analysis reads records only}
            - {pkg: raftlab/bench/internal/report, desc: reports are on top}
        runner:
          list-mode: lax
          files: ["**/bench/internal/runner/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench/internal/report, desc: reports are on top}
        report:
          list-mode: lax
          files: ["**/bench/internal/report/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench/internal/runner, desc: a report knows runs only}
            - {pkg: raftlab/kv, desc: a report knows runs only}
            - {pkg: raftlab/transport, desc: a report knows runs only}
            - {pkg: raftlab/cmd, desc: programs are on top}
        raftkv:
          list-mode: lax
          files: ["**/cmd/raftkv/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench, desc: raftkv never links the bench}
        program:
          list-mode: lax
          files: ["**/internal/cli/*.go", "!$test"]
          deny:
            - {pkg: raftlab/bench, desc: raftkv links it and never links the bench}
  exclusions:
    generated: lax
    rules:
      - path: _test\.go
        linters: [forbidigo, gosec, unparam]
      # Struct tags and URLs can't be wrapped.
      - source: '`\w+:"|https?://'
        linters: [lll]
formatters:
  enable:
    - gofumpt
    - gci
  settings:
    gofumpt:
      module-path: raftlab
    gci:
      sections: [standard, default, "prefix(raftlab)"]
  exclusions:
    generated: lax
