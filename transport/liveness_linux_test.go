package transport

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sys/unix"

	"raftlab/internal/testutil"
)

// firewall is a listener that can simulate a firewall losing the state of its connections.
type firewall struct {
	net.Listener

	mu    sync.Mutex
	conns []*net.TCPConn
}

func (f *firewall) Accept() (net.Conn, error) {
	conn, err := f.Listener.Accept()
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.conns = append(f.conns, conn.(*net.TCPConn))
	}
	return conn, err
}

// dropState makes the kernel discard all packets on the existing connections, without an
// acknowledgment or a reset. New connections still work. It returns the number of affected
// connections.
func (f *firewall) dropState(t *testing.T) int {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	for _, conn := range f.conns {
		raw, err := conn.SyscallConn()
		require.NoError(t, err)
		assert.NoError(t, raw.Control(func(fd uintptr) {
			assert.NoError(t, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll))
		}))
	}
	return len(f.conns)
}

// testDeadTimeout is about the shortest effective timeout, given the minimum RTO.
const testDeadTimeout = 3 * time.Second

func startPairBehindFirewall(t *testing.T, cfg Config) (a, b *testServer, wall *firewall) {
	t.Helper()
	cfg.DeadConnTimeout = testDeadTimeout
	wall = &firewall{Listener: testutil.Listen(t)}
	a = startServer(t, 1, cfg)
	b = startServerOn(t, newFakeNode(2), cfg, wall)
	connect(t, a, b)
	time.Sleep(300 * time.Millisecond) // let delayed ACKs arrive: the filter does not block b's retransmissions
	return a, b, wall
}

// Dead connections are replaced before HTTP/2 pings would detect them.
func TestDeadConnectionsAreReplaced(t *testing.T) {
	const soonerThanPings = keepaliveTime + keepaliveTimeout - time.Second
	// The cases mostly wait, so they all run concurrently, regardless of the number of cores.
	var cases sync.WaitGroup
	defer cases.Wait()
	run := func(name string, test func(*testing.T)) { cases.Go(func() { t.Run(name, test) }) }

	run("idle lanes", func(t *testing.T) {
		a, b, wall := startPairBehindFirewall(t, Config{FastPath: true})
		dead := wall.dropState(t)
		start := time.Now()
		a.waitFor(t, "new connections", func() bool {
			return a.peerStats().Dials.Load() >= 2*uint64(dead) && a.peerStats().Connected
		})
		assert.Less(t, time.Since(start), soonerThanPings)
		a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(0, 100), appendMessage(1, 1<<20)})
		b.waitFor(t, "messages on both lanes and paths", func() bool { return len(b.stepped) == 3 })
	})
	for name, cfg := range map[string]Config{
		"fast path": {FastPath: true},
		"stream":    {},
		"unary":     {PeerTransport: PeerTransportUnary},
	} {
		run(name, func(t *testing.T) {
			a, b, wall := startPairBehindFirewall(t, cfg)
			wall.dropState(t)
			start := time.Now()
			index := uint64(0)
			b.waitFor(t, "a message on each lane", func() bool {
				index++
				a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(index, 100)})
				kinds := map[pb.MessageType]bool{}
				for _, m := range b.stepped {
					kinds[m.GetType()] = true
				}
				return len(kinds) == 2
			})
			assert.Less(t, time.Since(start), soonerThanPings)
		})
	}
	run("snapshot", func(t *testing.T) {
		a, _, wall := startPairBehindFirewall(t, Config{SnapshotResumeWindow: time.Minute, SnapshotTimeout: time.Minute})
		a.snapshot = randomBytes(8<<20, 1)
		var once sync.Once
		a.onRead = func(offset int) {
			if offset > len(a.snapshot)/2 {
				once.Do(func() { wall.dropState(t) })
			}
		}
		start := time.Now()
		a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
		a.waitFor(t, "the failure", func() bool { return len(a.snapshotReports) == 1 })
		assert.Less(t, time.Since(start), soonerThanPings)
		a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
		a.waitFor(t, "the second transfer", func() bool { return len(a.snapshotReports) == 2 })
		assert.Equal(t, []bool{false, true}, a.snapshotReports)
	})

	// Neither a peer that is too busy to respond nor a message that takes long to arrive looks dead.
	run("busy peer", func(t *testing.T) {
		a, b, _ := startPairBehindFirewall(t, Config{FastPath: true})
		dials := a.peerStats().Dials.Load()
		b.withLock(func() { // blocks Step
			a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(0, 100)})
			time.Sleep(testDeadTimeout + time.Second)
		})
		b.waitFor(t, "both messages", func() bool { return len(b.stepped) == 2 })
		assert.Equal(t, dials, a.peerStats().Dials.Load())
	})
	run("slow link", func(t *testing.T) {
		const size = 300_000
		a, b, _ := startPairBehindFirewall(t, Config{FastPath: true, Faults: Faults{Bandwidth: size / 4}})
		dials := a.peerStats().Dials.Load()
		a.transport.Send([]*pb.Message{appendMessage(0, size)})
		b.waitFor(t, "the message", func() bool { return len(b.stepped) == 1 })
		assert.Equal(t, dials, a.peerStats().Dials.Load())
	})
}

func TestTCPState(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		info unix.TCPInfo
		want tcpState
	}{
		"dead, with backoff": {
			info: unix.TCPInfo{Rtt: 1000, Rto: 3_200_000, Retransmits: 4, Last_ack_recv: 4000, Last_data_recv: 4000},
			want: tcpState{silence: 4000 * ms, rto: 201 * ms},
		},
		"dead and idle, with an outdated round-trip time": {
			info: unix.TCPInfo{Rtt: 800_000, Probes: 3, Last_ack_recv: 4000, Last_data_recv: 60_000, Last_data_sent: 60_000},
			want: tcpState{silence: 4000 * ms},
		},
		"slow": {info: unix.TCPInfo{Rtt: 800_000, Rttvar: 100_000}, want: tcpState{rto: 1200 * ms}},
		"paused peer": {
			info: unix.TCPInfo{Probes: 1, Last_ack_recv: 30_000, Last_data_recv: 60_000, Last_data_sent: 60_000},
			want: tcpState{},
		},
	} {
		assert.Equal(t, test.want, tcpStateFromInfo(&test.info), name)
	}
}
