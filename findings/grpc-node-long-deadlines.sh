#!/usr/bin/env bash
# gRPC in Node.js: a call with a deadline of 30 days times out immediately.
#
# grpc-js 1.14.7 and connect-node 2.3.2 each call their own server, which responds after 100 ms. The
# deadlines are generous, as they would be for a call that watches for changes for as long as its
# client runs.
#
# Guess: All calls succeed.
# Behavior: The grpc-js server stores the milliseconds until the deadline in 32 bits. Deadlines of
# 25 to 49 days become negative, so the server ends the call immediately, regardless of the client's
# language. A deadline of 60 days becomes ten days. connect-node expresses deadlines in
# milliseconds, and gRPC allows eight digits for the value, so its own server rejects any call whose
# deadline is more than 27 hours away. Both libraries work without a deadline.
#
#     1 day: grpc-js OK, connect-node OK
#     2 days: grpc-js OK, connect-node InvalidArgument
#     30 days: grpc-js DEADLINE_EXCEEDED, connect-node InvalidArgument
#     60 days: grpc-js OK, connect-node InvalidArgument
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.mjs <<'EOF'
import { once } from "node:events";
import { createServer } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import * as protobuf from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema, file_google_protobuf_empty } from "@bufbuild/protobuf/wkt";
import { Code, createClient } from "@connectrpc/connect";
import { connectNodeAdapter, createGrpcTransport } from "@connectrpc/connect-node";
import grpc from "@grpc/grpc-js";

// Both services have one method, which takes and returns an empty message.
async function grpcJs() {
  const empty = () => Buffer.alloc(0);
  const follow = {
    path: "/kv.KV/Follow", requestStream: false, responseStream: false,
    requestSerialize: empty, requestDeserialize: empty, responseSerialize: empty, responseDeserialize: empty,
  };
  const server = new grpc.Server();
  server.addService({ follow }, { follow: (call, answer) => setTimeout(answer, 100, null, {}) });
  const port = await new Promise((done) =>
    server.bindAsync("127.0.0.1:0", grpc.ServerCredentials.createInsecure(), (error, port) => done(port)));
  const Client = grpc.makeGenericClientConstructor({ follow });
  const client = new Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure());
  return (ms) => new Promise((done) =>
    client.follow({}, { deadline: Date.now() + ms }, (error) => done(error ? grpc.status[error.code] : "OK")));
}

async function connectNode() {
  const type = "google.protobuf.Empty";
  const file = protobuf.create(FileDescriptorProtoSchema, {
    name: "kv.proto", package: "kv", syntax: "proto3", dependency: ["google/protobuf/empty.proto"],
    service: [{ name: "KV", method: [{ name: "Follow", inputType: type, outputType: type }] }],
  });
  const service = protobuf.createFileRegistry(file, () => file_google_protobuf_empty).getService("kv.KV");
  const routes = (router) => router.service(service, { follow: () => sleep(100, {}) });
  const server = createServer(connectNodeAdapter({ routes })).listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = createClient(service, createGrpcTransport({ baseUrl: `http://127.0.0.1:${server.address().port}` }));
  return (ms) => client.follow({}, { timeoutMs: ms }).then(() => "OK", (error) => Code[error.code]);
}

const first = await grpcJs();
const second = await connectNode();
for (const days of [1, 2, 30, 60]) {
  const ms = days * 24 * 60 * 60 * 1000;
  console.log(`${days} day${days > 1 ? "s" : ""}: grpc-js ${await first(ms)}, connect-node ${await second(ms)}`);
}
process.exit();
EOF
npm install --silent --no-audit --no-fund @grpc/grpc-js@1.14.7 \
  @connectrpc/connect-node@2.3.2 @connectrpc/connect@2.3.2 @bufbuild/protobuf@2.17.0
got=$(node main.mjs)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
