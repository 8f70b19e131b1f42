#!/usr/bin/env bash
# gRPC: in Node.js and Python, a timeout of 0.5 s in the service config fails every call
# immediately.
#
# Clients that use grpc-js 1.14.7 and grpcio 1.86.1 call a server that responds after 20 ms. Their
# service config sets a timeout for the server's methods, and the calls set none of their own.
#
# Guess: All calls succeed, as they do in Go. A single config is meant to work in all languages.
# Behavior: grpc-js interprets the digits after the decimal point as nanoseconds, however many there
# are, so 0.5 s becomes 5 ns and 1.5 s becomes one second. grpcio subtracts one to two seconds; the
# amount is random, but it is the same for all calls in a process. Both problems look like a slow
# server. Timeouts that are set on the call itself last as long as they should.
#
#     Node.js: 5s OK, 1s OK, 0.5s DEADLINE_EXCEEDED
#     Python: 5s OK, 1s DEADLINE_EXCEEDED, 0.5s DEADLINE_EXCEEDED
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.js <<'EOF'
const grpc = require("@grpc/grpc-js");

const [address, ...configs] = process.argv.slice(2);
const empty = () => Buffer.alloc(0);
const get = { path: "/kv.KV/Get", requestSerialize: empty, responseDeserialize: empty };
const Client = grpc.makeGenericClientConstructor({ get });

(async () => {
  const results = [];
  for (const config of configs) {
    const client = new Client(address, grpc.credentials.createInsecure(), { "grpc.service_config": config });
    await new Promise((done) => client.waitForReady(Date.now() + 60_000, done));
    const code = await new Promise((done) => client.get({}, (error) => done(error ? error.code : grpc.status.OK)));
    results.push(`${JSON.parse(config).methodConfig[0].timeout} ${grpc.status[code]}`);
    client.close();
  }
  console.log(`Node.js: ${results.join(", ")}`);
})();
EOF
cat >main.py <<'EOF'
import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import grpc


def get(request, context):
    time.sleep(0.02)
    return b""


server = grpc.server(ThreadPoolExecutor())
methods = {"Get": grpc.unary_unary_rpc_method_handler(get)}
server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("kv.KV", methods)])
address = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
server.start()

configs = {}
for timeout in ["5s", "1s", "0.5s"]:
    method = {"name": [{"service": "kv.KV"}], "timeout": timeout}
    configs[timeout] = json.dumps({"methodConfig": [method]})
subprocess.run(["node", "main.js", address, *configs.values()], check=True)
results = []
for timeout, config in configs.items():
    with grpc.insecure_channel(address, [("grpc.service_config", config)]) as channel:
        grpc.channel_ready_future(channel).result(60)
        try:
            channel.unary_unary("/kv.KV/Get")(b"")
            results.append(f"{timeout} OK")
        except grpc.RpcError as error:
            results.append(f"{timeout} {error.code().name}")
print("Python:", ", ".join(results))
server.stop(None)
EOF
npm install --silent --no-audit --no-fund @grpc/grpc-js@1.14.7
python3 -m venv python
python/bin/pip install --quiet --no-cache-dir grpcio==1.86.1
got=$(python/bin/python main.py)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
