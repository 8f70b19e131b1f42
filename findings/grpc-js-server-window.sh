#!/usr/bin/env bash
# grpc-js 1.14.7: the server ignores the option for the flow-control window.
#
# A client and a server are created with and without a grpc-node.flow_control_window of 8 MiB. A plain
# HTTP/2 peer reports the windows that each of them grants.
#
# Guess: Both take the same ChannelOptions, so the option raises the windows of both.
# Behavior: The server accepts the option without a warning and never reads it, although the README
# lists it as supported. On Node.js 20.20.2, a connection therefore uploads at most 64 KiB per round
# trip, which is 1.3 MB/s at 50 ms. Pull request 3058 of grpc/grpc-node proposes a fix.
#
#     client by default: stream 64 KiB, connection 64 KiB
#     client with the option: stream 8192 KiB, connection 8192 KiB
#     server by default: stream 64 KiB, connection 64 KiB
#     server with the option: stream 64 KiB, connection 64 KiB
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.mjs <<'EOF'
import { once } from "node:events";
import http2 from "node:http2";
import grpc from "@grpc/grpc-js";

// windows waits for two round trips, so that the other side's settings and updates have arrived.
async function windows(session) {
  for (let i = 0; i < 2; i++) await new Promise((done) => session.ping(done));
  const kib = (bytes) => `${Math.round(bytes / 1024)} KiB`;
  return `stream ${kib(session.remoteSettings.initialWindowSize)}, connection ${kib(session.state.remoteWindowSize)}`;
}

async function ofClient(options) {
  const peer = http2.createServer().listen(0, "127.0.0.1");
  await once(peer, "listening");
  const client = new grpc.Client(`127.0.0.1:${peer.address().port}`, grpc.credentials.createInsecure(), options);
  client.getChannel().getConnectivityState(true);
  const [session] = await once(peer, "session");
  await once(session, "remoteSettings");
  return windows(session);
}

async function ofServer(options) {
  const server = new grpc.Server(options);
  const port = await new Promise((done) =>
    server.bindAsync("127.0.0.1:0", grpc.ServerCredentials.createInsecure(), (error, port) => done(port)));
  const session = http2.connect(`http://127.0.0.1:${port}`);
  await once(session, "remoteSettings");
  return windows(session);
}

for (const [side, measure] of [["client", ofClient], ["server", ofServer]]) {
  console.log(`${side} by default: ${await measure({})}`);
  console.log(`${side} with the option: ${await measure({ "grpc-node.flow_control_window": 8 << 20 })}`);
}
process.exit();
EOF
npm install --silent --no-audit --no-fund @grpc/grpc-js@1.14.7
got=$(node main.mjs)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
