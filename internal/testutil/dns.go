package testutil

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strconv"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// sharedNameFormat is the format of a host name that resolves to 127.0.0.1 through 127.0.0.N.
const sharedNameFormat = "loopback-%d.test."

// InstallResolver replaces DNS with a fake that knows only the names of [SharedName]. The hosts file
// still applies. It changes a global variable, so it must be called from TestMain.
func InstallResolver() {
	net.DefaultResolver = &net.Resolver{
		PreferGo: true,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go serveDNS(server)
			return client, nil
		},
	}
}

// serveDNS responds to one query, in the framing of DNS over TCP.
func serveDNS(conn net.Conn) {
	defer conn.Close() //nolint:errcheck // a pipe always closes
	var size uint16
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return
	}
	query := make([]byte, size)
	var m dnsmessage.Message
	if _, err := io.ReadFull(conn, query); err != nil || m.Unpack(query) != nil {
		return
	}

	m.Response = true
	m.Authoritative = true
	question := m.Questions[0]
	var count byte
	if _, err := fmt.Sscanf(question.Name.String(), sharedNameFormat, &count); err != nil {
		m.RCode = dnsmessage.RCodeNameError
	} else if question.Type == dnsmessage.TypeA {
		for i := range count {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
				Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, i + 1}},
			})
		}
	}
	if response, err := m.Pack(); err == nil {
		_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
	}
}

// SharedName returns an endpoint whose host name has one address for each backend, as with DNS round
// robin. Backend i is reached at 127.0.0.(i+1). It requires [InstallResolver], and skips the test on
// a system with only one loopback address.
func SharedName(t testing.TB, backends ...string) string {
	t.Helper()
	var err error
	for range 10 { // a port that is free on the first address may be taken on another
		listeners := []net.Listener{Listen(t)}
		port := strconv.Itoa(listeners[0].Addr().(*net.TCPAddr).Port)
		for err = nil; err == nil && len(listeners) < len(backends); {
			var l net.Listener
			address := fmt.Sprintf("127.0.0.%d:%s", len(listeners)+1, port)
			if l, err = new(net.ListenConfig).Listen(t.Context(), "tcp", address); err == nil {
				t.Cleanup(func() { _ = l.Close() })
				listeners = append(listeners, l)
			}
		}
		if err == nil {
			for i, l := range listeners {
				TCPProxyOn(t, l, backends[i])
			}
			return net.JoinHostPort(fmt.Sprintf(sharedNameFormat, len(backends)), port)
		}
	}
	t.Skipf("skipped because it needs several loopback addresses: %v", err)
	return ""
}
