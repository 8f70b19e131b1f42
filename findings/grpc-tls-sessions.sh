#!/usr/bin/env bash
# grpc-go v1.86.0: connections to two servers on one host never resume a TLS session.
#
# A client with a session cache of 64 entries connects to each server four times, alternating
# between them.
#
# Guess: The first connection to each server does a full handshake, and the other six resume a
# session.
# Behavior: No connection resumes a session. credentials.NewTLS sets ServerName to the host without
# its port, and crypto/tls looks up sessions by ServerName. Each server's session therefore replaces
# the other's and is then offered to the wrong server. With a single server, the same client resumes
# every session.
#
#     one server: 3 of 4 connections resumed
#     two servers in turn: 0 of 8 connections resumed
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
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func serve(certificate tls.Certificate) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	go grpc.NewServer(grpc.Creds(credentials.NewServerTLSFromCert(&certificate))).Serve(l)
	return l.Addr().String()
}

// connect makes a call on a connection of its own and reports whether that resumed a session.
func connect(address string, config *tls.Config) bool {
	c, err := grpc.NewClient("passthrough:"+address, grpc.WithTransportCredentials(credentials.NewTLS(config)))
	must(err)
	defer c.Close()
	var p peer.Peer
	err = c.Invoke(context.Background(), "/none/None", &emptypb.Empty{}, &emptypb.Empty{}, grpc.Peer(&p))
	if status.Code(err) != codes.Unimplemented { // the server has no services
		log.Fatal(err)
	}
	return p.AuthInfo.(credentials.TLSInfo).State.DidResume
}

func main() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	template := &x509.Certificate{
		NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(err)
	root, err := x509.ParseCertificate(der)
	must(err)
	certificate := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	a, b := serve(certificate), serve(certificate)

	show := func(name string, addresses ...string) {
		config := &tls.Config{RootCAs: x509.NewCertPool(), ClientSessionCache: tls.NewLRUClientSessionCache(64)}
		config.RootCAs.AddCert(root)
		resumed, all := 0, 0
		for range 4 {
			for _, address := range addresses {
				if all++; connect(address, config) {
					resumed++
				}
			}
		}
		fmt.Printf("%s: %d of %d connections resumed\n", name, resumed, all)
	}
	show("one server", a)
	show("two servers in turn", a, b)
}
EOF
go mod init finding
go get google.golang.org/grpc@v1.86.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
