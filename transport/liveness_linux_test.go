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

// firewall is a listener that can forget the connections that it has accepted so far.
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

// dropState makes the kernel discard all packets of the existing connections, without an acknowledgement or a reset.
// New connections work. It returns the number of connections.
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

// testDeadTimeout is about what the RTO makes of any shorter one.
const testDeadTimeout = 3 * time.Second

func pairBehindFirewall(t *testing.T, cfg Config) (a, b *testServer, wall *firewall) {
	t.Helper()
	cfg.DeadConnTimeout = testDeadTimeout
	wall = &firewall{Listener: testutil.Listen(t)}
	a, b = startServer(t, 1, cfg), startServerOn(t, newFakeNode(2), cfg, wall)
	connect(t, a, b)
	time.Sleep(300 * time.Millisecond) // for delayed acknowledgments: the firewall lets b's retransmissions out
	return a, b, wall
}

// Dead connections are replaced before a ping would find them.
func TestDeadConnectionsAreReplaced(t *testing.T) {
	const soonerThanPings = keepaliveTime + keepaliveTimeout - time.Second
	// The cases mostly wait, so they all run at once, however few cores there are.
	var cases sync.WaitGroup
	defer cases.Wait()
	run := func(name string, test func(*testing.T)) { cases.Go(func() { t.Run(name, test) }) }

	run("idle lanes", func(t *testing.T) {
		a, b, wall := pairBehindFirewall(t, Config{FastPath: true})
		dead, began := wall.dropState(t), time.Now()
		a.await(t, "new connections", func() bool {
			return a.stat().Dials.Load() >= 2*uint64(dead) && a.stat().Connected
		})
		assert.Less(t, time.Since(began), soonerThanPings)
		a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(0, 100), appendMessage(1, 1<<20)})
		b.await(t, "messages on both lanes and paths", func() bool { return len(b.stepped) == 3 })
	})
	for name, cfg := range map[string]Config{"fast path": {FastPath: true}, "stream": {}, "unary": {PeerTransport: PeerTransportUnary}} {
		run(name, func(t *testing.T) {
			a, b, wall := pairBehindFirewall(t, cfg)
			wall.dropState(t)
			began, index := time.Now(), uint64(0)
			b.await(t, "a message on each lane", func() bool {
				index++
				a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(index, 100)})
				kinds := map[pb.MessageType]bool{}
				for _, m := range b.stepped {
					kinds[m.GetType()] = true
				}
				return len(kinds) == 2
			})
			assert.Less(t, time.Since(began), soonerThanPings)
		})
	}
	run("snapshot", func(t *testing.T) {
		a, _, wall := pairBehindFirewall(t, Config{SnapshotResumeWindow: time.Minute, SnapshotTimeout: time.Minute})
		a.snapshot = randomBytes(8<<20, 1)
		var once sync.Once
		a.onRead = func(offset int) {
			if offset > len(a.snapshot)/2 {
				once.Do(func() { wall.dropState(t) })
			}
		}
		began := time.Now()
		a.transport.Send([]*pb.Message{snap()})
		a.await(t, "the failure", func() bool { return len(a.reports) == 1 })
		assert.Less(t, time.Since(began), soonerThanPings)
		a.transport.Send([]*pb.Message{snap()})
		a.await(t, "the second transfer", func() bool { return len(a.reports) == 2 })
		assert.Equal(t, []bool{false, true}, a.reports)
	})

	// Neither a peer that is too busy to respond nor a message that takes long to arrive looks dead.
	run("busy peer", func(t *testing.T) {
		a, b, _ := pairBehindFirewall(t, Config{FastPath: true})
		dials := a.stat().Dials.Load()
		b.change(func() { // blocks Step
			a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(0, 100)})
			time.Sleep(testDeadTimeout + time.Second)
		})
		b.await(t, "both messages", func() bool { return len(b.stepped) == 2 })
		assert.Equal(t, dials, a.stat().Dials.Load())
	})
	run("slow link", func(t *testing.T) {
		const size = 300_000
		a, b, _ := pairBehindFirewall(t, Config{FastPath: true, Faults: Faults{Bandwidth: size / 4}})
		dials := a.stat().Dials.Load()
		a.transport.Send([]*pb.Message{appendMessage(0, size)})
		b.await(t, "the message", func() bool { return len(b.stepped) == 1 })
		assert.Equal(t, dials, a.stat().Dials.Load())
	})
}

func TestTCPState(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		info unix.TCPInfo
		want tcpState
	}{
		"dead, with backoff": {
			unix.TCPInfo{Rtt: 1000, Rto: 3_200_000, Retransmits: 4, Last_ack_recv: 4000, Last_data_recv: 4000},
			tcpState{silence: 4000 * ms, rto: 201 * ms},
		},
		"dead and idle, with an outdated round-trip time": {
			unix.TCPInfo{Rtt: 800_000, Probes: 3, Last_ack_recv: 4000, Last_data_recv: 60_000, Last_data_sent: 60_000},
			tcpState{silence: 4000 * ms},
		},
		"slow": {unix.TCPInfo{Rtt: 800_000, Rttvar: 100_000}, tcpState{rto: 1200 * ms}},
		"paused peer": {
			unix.TCPInfo{Probes: 1, Last_ack_recv: 30_000, Last_data_recv: 60_000, Last_data_sent: 60_000},
			tcpState{},
		},
	} {
		assert.Equal(t, test.want, tcpStateFromInfo(&test.info), name)
	}
}
