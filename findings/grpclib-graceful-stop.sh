#!/usr/bin/env bash
# grpclib 0.4.9 (Python): when a server shuts down gracefully, the calls in flight fail, although
# the server still executes them.
#
# Four calls take two seconds each. After one second, the server, which uses grpc-go v1.86.0, is
# stopped with GracefulStop, as in a rolling update.
#
# Guess: GracefulStop lets calls finish, so all four succeed, as they do with grpcio 1.86.1.
# Behavior: The server announces the end of the connection with a GOAWAY frame and continues to
# process its calls. grpclib closes the connection immediately. All calls fail with
# "Connection lost", as they would after a crash, even though the server completes them. A client
# that retries them does everything twice. The same thing happens whenever MaxConnectionAge recycles
# a connection.
#
#     grpcio: 4 calls succeeded, the server completed 4
#     grpclib: 0 calls succeeded, the server completed 4, StreamTerminatedError: Connection lost
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

cat >main.go <<'EOF'
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
)

func main() {
	var completed atomic.Int32
	work := func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		if err := decode(new(emptypb.Empty)); err != nil {
			return nil, err
		}
		time.Sleep(2 * time.Second)
		completed.Add(1)
		return new(emptypb.Empty), nil
	}
	server := grpc.NewServer()
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "Service", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{{MethodName: "Work", Handler: work}},
	}, nil)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go server.Serve(listener)
	fmt.Println(listener.Addr().(*net.TCPAddr).Port)
	fmt.Scanln() // until the client asks for the stop
	server.GracefulStop()
	fmt.Println(completed.Load())
}
EOF
cat >main.py <<'EOF'
import asyncio
import subprocess

import grpc.aio
from google.protobuf.empty_pb2 import Empty
from grpclib.client import Channel, UnaryUnaryMethod


def with_grpcio(port):
    channel = grpc.aio.insecure_channel(f"127.0.0.1:{port}")
    return channel.unary_unary("/Service/Work", Empty.SerializeToString, Empty.FromString)


def with_grpclib(port):
    return UnaryUnaryMethod(Channel("127.0.0.1", port), "/Service/Work", Empty, Empty)


async def restart_during_calls(name, connect):
    server = subprocess.Popen(["./server"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    work = connect(int(server.stdout.readline()))

    async def call():
        return await work(Empty())

    calls = [asyncio.create_task(call()) for _ in range(4)]
    await asyncio.sleep(1)
    server.stdin.write("\n")
    server.stdin.flush()
    results = await asyncio.gather(*calls, return_exceptions=True)
    errors = {f", {type(r).__name__}: {r}" for r in results if isinstance(r, Exception)}
    succeeded = sum(isinstance(r, Empty) for r in results)
    completed = await asyncio.to_thread(server.stdout.readline)
    print(f"{name}: {succeeded} calls succeeded, the server completed {completed.strip()}{''.join(errors)}")
    server.wait()


asyncio.run(restart_during_calls("grpcio", with_grpcio))
asyncio.run(restart_during_calls("grpclib", with_grpclib))
EOF
go mod init finding
go get google.golang.org/grpc@v1.86.0
go build -trimpath -o server .
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check grpclib==0.4.9 grpcio==1.86.1 protobuf==7.37.1
got=$(venv/bin/python main.py 2>/dev/null)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
