package node

import (
	"io"
	"log/slog"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
)

const (
	http2Greeting = http2.ClientPreface + "\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x02\x00\x00\x00\x00"
	httpGreeting  = "GET / HTTP/1.1\r\nHost: node\r\n\r\n"
	tlsGreeting   = "\x16\x03\x01\x00\x05hello" // the listener reads only the record's length
)

var greetings = []struct {
	name     string
	protocol portProtocol
	text     string
	state    greetingState
}{
	{"gRPC", speaksGRPC, http2Greeting, greetingComplete},
	{"HTTP", speaksHTTP, httpGreeting, greetingComplete},
	{"gRPC at the debug port", speaksHTTPAndGRPC, http2Greeting, greetingComplete},
	{"HTTP at the debug port", speaksHTTPAndGRPC, httpGreeting, greetingComplete},
	{"TLS", speaksTLS, tlsGreeting, greetingBeginsHandshake},
	// Clients at the wrong port reach the server, which rejects them.
	{"TLS at a plain port", speaksHTTP, tlsGreeting, greetingBeginsHandshake},
	{"HTTP at a TLS port", speaksTLS, httpGreeting[:5], greetingBeginsHandshake},
	{"HTTP at a gRPC port", speaksGRPC, httpGreeting[:len(http2.ClientPreface)], greetingComplete},
}

func testListener(inner net.Listener, protocol portProtocol) *sparingListener {
	n := &Node{log: slog.New(slog.DiscardHandler), turns: newTurns()}
	return n.sparing(inner, spareOfClients, protocol)
}

// pipeListener is a listener in memory, whose connections cost next to nothing.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	open   atomic.Int64 // connections that the listening side has accepted and not closed
}

type countedConn struct {
	net.Conn

	release func()
}

func (c countedConn) Close() error {
	c.release()
	return c.Conn.Close()
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		l.open.Add(1)
		return countedConn{conn, sync.OnceFunc(func() { l.open.Add(-1) })}, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (*pipeListener) Addr() net.Addr { return new(net.TCPAddr) }

// testPort is a port in virtual time, with the limits of a node that has little memory. Its server reads a greeting,
// computes for a millisecond and responds. With TLS it then waits for one more byte. At the end it responds again.
type testPort struct {
	*pipeListener

	listener  *sparingListener
	greeting  string
	served    atomic.Int64 // connections that the server has seen
	computing atomic.Int64
}

func startTestPort(t *testing.T, protocol portProtocol, greeting string) *testPort {
	t.Helper()
	p := &testPort{greeting: greeting}
	p.pipeListener = &pipeListener{conns: make(chan net.Conn, 4096), closed: make(chan struct{})}
	p.listener = testListener(p.pipeListener, protocol)
	p.listener.limits = newPendingLimits(32<<20, math.MaxUint64)
	p.listener.turns = make(turns, 1)
	go func() {
		for conn, err := p.listener.Accept(); err == nil; conn, err = p.listener.Accept() {
			p.served.Add(1)
			go p.serve(t, conn)
		}
	}()
	t.Cleanup(func() {
		_ = p.listener.Close()
		time.Sleep(time.Minute) // until all goroutines have noticed
		assert.Zero(t, p.open.Load(), "connections are still open")
		assert.Empty(t, p.listener.turns, "a turn was not given back")
	})
	return p
}

func (p *testPort) serve(t *testing.T, conn net.Conn) {
	defer conn.Close() //nolint:errcheck // in memory
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))
	got := make([]byte, len(p.greeting))
	if _, err := io.ReadFull(conn, got); err != nil {
		return
	}
	assert.Equal(t, p.greeting, string(got))
	if p.listener.protocol == speaksTLS {
		assert.LessOrEqual(t, p.computing.Add(1), int64(cap(p.listener.turns)), "handshakes that compute at once")
		time.Sleep(time.Millisecond)
		p.computing.Add(-1)
	}
	_, _ = conn.Write([]byte{1})
	if p.listener.protocol == speaksTLS {
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			return
		}
	}
	_ = conn.SetDeadline(time.Time{})
	_, _ = conn.Write([]byte{2})
}

func (p *testPort) dial() net.Conn {
	client, server := net.Pipe()
	p.conns <- server
	return client
}

// stall connects, sends some bytes and then only reads.
func (p *testPort) stall(text string) {
	conn := p.dial()
	go func() {
		_, _ = io.WriteString(conn, text)
		_, _ = io.Copy(io.Discard, conn)
	}()
}

// connect completes a handshake, in which the client calls think before it responds.
func (p *testPort) connect(think func()) error {
	conn := p.dial()
	defer conn.Close() //nolint:errcheck // in memory
	_, _ = io.WriteString(conn, p.greeting)
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		return err
	}
	if p.listener.protocol == speaksTLS {
		think()
		_, _ = conn.Write([]byte{1})
	}
	_, err := conn.Read(make([]byte, 1))
	return err
}

// A greeting is complete with its last byte and no earlier.
func TestClassifyPreface(t *testing.T) {
	for _, g := range greetings {
		for n := range len(g.text) {
			assert.Equal(t, greetingIncomplete, g.protocol.judge([]byte(g.text[:n])), "%s, %d bytes", g.name, n)
		}
		assert.Equal(t, g.state, g.protocol.judge([]byte(g.text)), g.name)
	}
}

// The server never sees connections that stop within their greeting. They delay nobody, their number is bounded, and
// they are closed in the end.
func TestIncompletePrefaceCostsOnlyASocket(t *testing.T) {
	for _, g := range greetings[:5] {
		t.Run(g.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startTestPort(t, g.protocol, g.text)
				for i := range 3000 {
					p.stall(g.text[:1+i%(len(g.text)-1)])
				}
				startTime := time.Now()
				require.NoError(t, p.connect(func() {}))
				assert.Less(t, time.Since(startTime), 2*greetingTime)
				assert.EqualValues(t, 1, p.served.Load())
				synctest.Wait()
				assert.LessOrEqual(t, p.open.Load(), int64(p.listener.limits.lobby))
				time.Sleep(handshakeTimeout + time.Second)
				assert.Zero(t, p.open.Load())
			})
		})
	}
}

// Connections that stop after a complete ClientHello delay a new client by at most stallTime.
func TestStalledTLSHandshakesAreEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startTestPort(t, speaksTLS, tlsGreeting)
		for range 3000 {
			p.stall(tlsGreeting)
		}
		time.Sleep(stallTime / 2)
		assert.EqualValues(t, handshakeWindow, p.served.Load())
		time.Sleep(3 * time.Second)
		limits := p.listener.limits
		assert.Greater(t, p.served.Load(), int64(limits.handshakes))
		assert.LessOrEqual(t, p.open.Load(), int64(limits.lobby+limits.handshakes+1))
		startTime := time.Now()
		require.NoError(t, p.connect(func() {}))
		assert.LessOrEqual(t, time.Since(startTime), stallTime)
	})
}

// Handshakes that have stalled don't ration those of other clients.
func TestStalledTLSHandshakesDelayNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startTestPort(t, speaksTLS, tlsGreeting)
		for range handshakeWindow {
			p.stall(tlsGreeting)
		}
		time.Sleep(2 * stallTime)
		startTime := time.Now()
		for range 100 {
			require.NoError(t, p.connect(func() {}))
		}
		assert.Less(t, time.Since(startTime), stallTime)
	})
}

// All of 2,000 clients that connect at once get in, although they share a machine that needs 20 s to respond to all,
// and responds to none in the first 1.5 s.
func TestManyClientsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startTestPort(t, speaksTLS, tlsGreeting)
		core := make(chan struct{}, 1)
		compute := func(d time.Duration) {
			core <- struct{}{}
			time.Sleep(d)
			<-core
		}
		go compute(1500 * time.Millisecond)
		var clients sync.WaitGroup
		var failures atomic.Int64
		for range 2000 {
			clients.Go(func() {
				if p.connect(func() { compute(10 * time.Millisecond) }) != nil {
					failures.Add(1)
				}
			})
		}
		clients.Wait()
		assert.Zero(t, failures.Load())
	})
}

// The server gets a greeting that exceeds the lobby's buffer in full, but a handshake can't go on forever.
func TestLongPreface(t *testing.T) {
	for size, succeeds := range map[int]bool{2 * maxGreeting: true, 2 * maxHandshakeInput: false} {
		synctest.Test(t, func(t *testing.T) {
			inner := &pipeListener{conns: make(chan net.Conn, 1), closed: make(chan struct{})}
			l := testListener(inner, speaksHTTP)
			defer l.Close() //nolint:errcheck // in memory
			client, server := net.Pipe()
			inner.conns <- server
			text := strings.Repeat("0123456789abcdef", size/16)
			go func() {
				_, _ = io.WriteString(client, text)
				_ = client.Close()
			}()
			conn, err := l.Accept()
			require.NoError(t, err)
			defer conn.Close() //nolint:errcheck // in memory
			got, err := io.ReadAll(conn)
			if succeeds {
				require.NoError(t, err)
				assert.Equal(t, text, string(got))
			} else {
				assert.ErrorIs(t, err, errLongHandshake)
			}
		})
	}
}

func TestPendingLimits(t *testing.T) {
	assert.Equal(t, pendingLimits{lobby: 16384, handshakes: 4096}, newPendingLimits(math.MaxInt64, math.MaxUint64))
	assert.Equal(t, pendingLimits{lobby: 8192, handshakes: 1024}, newPendingLimits(4<<30, 1<<20))
	const files, ports = 1024, 4
	few := newPendingLimits(4<<30, files)
	assert.Less(t, ports*(few.lobby+few.handshakes), files-spareOfClients)
}
