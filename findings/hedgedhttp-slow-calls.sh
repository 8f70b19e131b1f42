#!/usr/bin/env bash
# hedgedhttp v0.9.2: hedging makes slow Connect calls fail instead of speeding them up.
#
# A Connect client sends a second attempt if the first has received no response after 100 ms. The
# server takes one second for the first attempt and responds to any other attempt immediately.
#
# Guess: The second attempt returns a response after slightly more than 100 ms.
# Behavior: Both attempts share one request body, which the first attempt has already consumed. Over
# HTTP/2, the server rejects the second attempt because its body is empty. hedgedhttp treats that
# rejection as the response, so the call fails. Over HTTP/1.1, the second attempt fails inside the
# client, so hedging gains nothing. Only requests without a body, such as reads that Connect sends
# with GET, are hedged as expected.
#
#     HTTP/2, not hedged: answer to attempt 1
#     HTTP/2, hedged: error unknown
#     HTTP/1.1, hedged: answer to attempt 1
#     HTTP/2, hedged, by GET: answer to attempt 2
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
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"github.com/cristalhq/hedgedhttp"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func main() {
	var attempts atomic.Int64
	get := func(context.Context, *connect.Request[wrapperspb.StringValue]) (
		*connect.Response[wrapperspb.Int64Value], error,
	) {
		n := attempts.Add(1)
		if n == 1 {
			time.Sleep(time.Second)
		}
		return connect.NewResponse(wrapperspb.Int64(n)), nil
	}
	read := connect.WithIdempotency(connect.IdempotencyNoSideEffects)
	server := httptest.NewUnstartedServer(connect.NewUnaryHandler("/kv.KV/Get", get, read))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()

	call := func(name string, http2 bool, upto int, options ...connect.ClientOption) {
		attempts.Store(0)
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetHTTP1(!http2)
		transport.Protocols.SetUnencryptedHTTP2(http2)
		hedged, err := hedgedhttp.New(hedgedhttp.Config{Transport: transport, Upto: upto, Delay: 100 * time.Millisecond})
		if err != nil {
			log.Fatal(err)
		}
		client := connect.NewClient[wrapperspb.StringValue, wrapperspb.Int64Value](
			&http.Client{Transport: hedged}, server.URL+"/kv.KV/Get", options...)
		answer, err := client.CallUnary(context.Background(), connect.NewRequest(wrapperspb.String("key")))
		if err != nil {
			fmt.Printf("%s: error %v\n", name, connect.CodeOf(err))
			return
		}
		fmt.Printf("%s: answer to attempt %d\n", name, answer.Msg.Value)
	}
	call("HTTP/2, not hedged", true, 1)
	call("HTTP/2, hedged", true, 2)
	call("HTTP/1.1, hedged", false, 2)
	call("HTTP/2, hedged, by GET", true, 2, read, connect.WithHTTPGet())
}
EOF
go mod init finding
go get connectrpc.com/connect@v1.21.1 github.com/cristalhq/hedgedhttp@v0.9.2
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
