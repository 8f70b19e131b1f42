package relay

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftlab/bench/cluster"
	"raftlab/internal/testutil"
	"raftlab/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is a relay in front of node 2. The test's process is node 1.
type fixture struct {
	*Network

	t         *testing.T
	relayAddr string
	node      *net.TCPListener
}

func newFixture(t *testing.T, faults transport.Faults) *fixture {
	n, err := New(faults)
	require.NoError(t, err)
	t.Cleanup(n.Close)
	f := &fixture{Network: n, t: t, relayAddr: cluster.FreeAddress()}
	f.listen(cluster.FreeAddress())
	require.NoError(t, n.Add(2, f.relayAddr, f.node.Addr().String()))
	n.SetProcess(1, os.Getpid())
	return f
}

func (f *fixture) listen(addr string) {
	lis, err := listen(f.t.Context(), addr)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = lis.Close() })
	f.node = lis
}

// connect returns both ends of a connection through the relay.
func (f *fixture) connect() (sender, node *net.TCPConn) {
	t := f.t
	testutil.Eventually(t, "the relay listens", func() bool {
		sender, _ = dial(t.Context(), f.relayAddr)
		return sender != nil
	})
	t.Cleanup(func() { _ = sender.Close() })
	_, err := sender.Write([]byte{0})
	require.NoError(t, err)
	for {
		conn, err := f.node.AcceptTCP()
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		if _, err := conn.Read(make([]byte, 1)); err == nil { // otherwise it is the relay's check
			return sender, conn
		}
	}
}

func requireSenders(t *testing.T) {
	if !IdentifiesSenders {
		t.Skip("this platform cannot tell which process has opened a connection")
	}
}

// assertSilent checks that nothing arrives for a while.
func assertSilent(t *testing.T, conn net.Conn) {
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	_, err := conn.Read(make([]byte, 1))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NoError(t, conn.SetReadDeadline(time.Time{}))
}

// Bytes arrive intact and no sooner than the link allows, and a half-close leaves the other
// direction open.
func TestStream(t *testing.T) {
	const size, bandwidth, delay = 2 << 20, 20e6, 20 * time.Millisecond
	f := newFixture(t, transport.Faults{Delay: delay, Jitter: delay / 4, Bandwidth: bandwidth})
	sender, node := f.connect()
	for _, ends := range [][2]*net.TCPConn{{sender, node}, {node, sender}} {
		data := make([]byte, size)
		_, _ = rand.Read(data)
		start := time.Now()
		go func() {
			_, err := ends[0].Write(data)
			assert.NoError(t, errors.Join(err, ends[0].CloseWrite()))
		}()
		received, err := io.ReadAll(ends[1])
		require.NoError(t, err)
		assert.True(t, bytes.Equal(data, received))
		assert.GreaterOrEqual(t, time.Since(start), size*time.Second/bandwidth+delay*3/4)
	}

	testutil.Eventually(t, "the round trip is measured", func() bool { return len(f.Stats().RoundTrips) > 0 })
	stats := f.Stats()
	assert.GreaterOrEqual(t, stats.RoundTrips[0], 2*delay)
	assert.EqualValues(t, 2*size+1, stats.Bytes)
	assert.Positive(t, stats.Busy)
}

func TestBackpressure(t *testing.T) {
	sender, _ := newFixture(t, transport.Faults{Delay: time.Millisecond}).connect()
	chunk := make([]byte, 1<<20)
	for range 64 { // far more than the relay and the kernel may hold
		require.NoError(t, sender.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
		if _, err := sender.Write(chunk); err != nil {
			require.ErrorIs(t, err, os.ErrDeadlineExceeded)
			return
		}
	}
	t.Error("the sender was never held back")
}

func TestResetsArePassedOn(t *testing.T) {
	f := newFixture(t, transport.Faults{Delay: time.Millisecond})
	for i := range 2 {
		var ends [2]*net.TCPConn
		ends[0], ends[1] = f.connect()
		reset(ends[i])
		_, err := ends[1-i].Read(make([]byte, 1))
		assert.ErrorIs(t, err, syscall.ECONNRESET)
	}
}

// A sender that has seen its node crash is refused at once, until the node is back.
func TestRefusalsArePassedOn(t *testing.T) {
	f := newFixture(t, transport.Faults{})
	sender, node := f.connect()
	require.NoError(t, errors.Join(f.node.Close(), node.Close()))
	_, err := sender.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	_, err = dial(t.Context(), f.relayAddr)
	require.ErrorIs(t, err, syscall.ECONNREFUSED)

	f.listen(f.node.Addr().String())
	f.connect()
}

func TestPartition(t *testing.T) {
	requireSenders(t)
	f := newFixture(t, transport.Faults{})
	sender, node := f.connect()
	assert.True(t, f.KnowsSenders())

	f.SetFaultsAround(3, transport.Faults{Partition: true})
	require.NoError(t, passByte(sender, node), "another node's partition")
	for _, isolated := range []int{1, 2} {
		f.SetFaultsAround(isolated, transport.Faults{Partition: true})
		for _, ends := range [][2]*net.TCPConn{{sender, node}, {node, sender}} {
			_, err := ends[0].Write([]byte{1})
			require.NoError(t, err)
			assertSilent(t, ends[1])
		}
		f.SetFaultsAround(isolated, transport.Faults{})
		for _, end := range []*net.TCPConn{sender, node} {
			_, err := end.Read(make([]byte, 1))
			require.NoError(t, err)
		}
	}
}

// A connection is attributed once its process is known, and a node is never partitioned from
// itself.
func TestSenderIsIdentifiedLater(t *testing.T) {
	requireSenders(t)
	f := newFixture(t, transport.Faults{})
	f.SetProcess(1, 0)
	sender, node := f.connect()
	assert.False(t, f.KnowsSenders())
	assert.Equal(t, 1, f.Stats().Unattributed)

	f.SetFaultsAround(2, transport.Faults{Partition: true})
	_, err := sender.Write([]byte{1})
	require.NoError(t, err)
	assertSilent(t, node)
	f.SetProcess(2, os.Getpid())
	_, err = node.Read(make([]byte, 1))
	require.NoError(t, err)
	assert.Zero(t, f.Stats().Unattributed)
}

func TestDatagrams(t *testing.T) {
	requireSenders(t)
	const delay = 10 * time.Millisecond
	f := newFixture(t, transport.Faults{Delay: delay})
	node, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp4", f.node.Addr().String())
	require.NoError(t, err)
	defer node.Close() //nolint:errcheck // a test
	sender, err := new(net.Dialer).DialContext(t.Context(), "udp4", f.relayAddr)
	require.NoError(t, err)
	defer sender.Close() //nolint:errcheck // a test

	start := time.Now()
	_, err = sender.Write([]byte("ping"))
	require.NoError(t, err)
	b := make([]byte, 10)
	n, from, err := node.ReadFrom(b)
	require.NoError(t, err)
	_, err = node.WriteTo(b[:n], from)
	require.NoError(t, err)
	n, err = sender.Read(b)
	require.NoError(t, err)
	assert.Equal(t, "ping", string(b[:n]))
	assert.GreaterOrEqual(t, time.Since(start), 2*delay)
	assert.Zero(t, f.Stats().Unattributed)

	f.SetFaultsAround(1, transport.Faults{Partition: true})
	_, err = sender.Write([]byte("lost"))
	require.NoError(t, err)
	assertSilent(t, node.(net.Conn))
}
