#!/usr/bin/env bash
# grpc-js 1.14.7: a canceled upload looks like a complete one to the server.
#
# A client sends three chunks on a stream to a grpc-go v1.86.0 server, waits until they have been
# acknowledged, and cancels the call. It never ends the stream. A grpc-go client and a grpc-js client
# each do this 20 times.
#
# Guess: The handler's Recv returns Canceled with either client, because io.EOF means that the client
# has sent everything.
# Behavior: With the grpc-js client on Node.js 20.20.2, Recv returns io.EOF, as it did for all 20
# uploads in our runs. Node.js ends the writable side of an HTTP/2 stream before it resets the stream.
# A handler that commits at io.EOF therefore stores a truncated value, while the client reports
# CANCELLED. Mark the last chunk, or send the length first.
#
#     grpc-go client: canceled uploads end with io.EOF: false
#     grpc-js client: canceled uploads end with io.EOF: true
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

cat >client.mjs <<'EOF'
import { once } from "node:events";
import grpc from "@grpc/grpc-js";

const client = new grpc.Client(process.argv[2], grpc.credentials.createInsecure());
const empty = () => Buffer.alloc(0);
for (let i = 0; i < Number(process.argv[3]); i++) {
  const call = client.makeBidiStreamRequest("/kv.KV/Upload", empty, empty);
  for (let chunk = 0; chunk < 3; chunk++) {
    call.write({});
    await once(call, "data");
  }
  call.cancel();
  const [error] = await once(call, "error");
  if (error.code !== grpc.status.CANCELLED) throw error;
}
client.close();
EOF
cat >main.go <<'EOF'
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os/exec"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"
)

const uploads = 20

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ends := make(chan error, uploads)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		for {
			if err := stream.RecvMsg(new(emptypb.Empty)); err != nil {
				ends <- err
				return nil
			}
			must(stream.SendMsg(new(emptypb.Empty)))
		}
	}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	go server.Serve(listener)
	address := listener.Addr().String()
	report := func(client string) {
		complete := 0
		for range uploads {
			if <-ends == io.EOF {
				complete++
			}
		}
		log.Printf("%s client: %d of %d", client, complete, uploads)
		fmt.Printf("%s client: canceled uploads end with io.EOF: %t\n", client, complete > 0)
	}

	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(err)
	for range uploads {
		ctx, cancel := context.WithCancel(context.Background())
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/kv.KV/Upload")
		must(err)
		for range 3 {
			must(stream.SendMsg(new(emptypb.Empty)))
			must(stream.RecvMsg(new(emptypb.Empty)))
		}
		cancel()
	}
	report("grpc-go")

	must(exec.Command("node", "client.mjs", address, fmt.Sprint(uploads)).Run())
	report("grpc-js")
}
EOF
npm install --silent --no-audit --no-fund @grpc/grpc-js@1.14.7
go mod init finding
go get google.golang.org/grpc@v1.86.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
