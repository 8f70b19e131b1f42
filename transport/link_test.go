package transport

import (
	"bytes"
	"io"
	"math"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"raftlab/internal/testutil"
)

func TestFaultsCheck(t *testing.T) {
	ms := time.Millisecond
	for _, test := range []struct {
		f    Faults
		want string
	}{
		{Faults{}, ""},
		{Faults{Delay: ms, Jitter: ms, Bandwidth: 1, Drop: 1, Partition: true, Seed: 1}, ""},
		{Faults{Delay: -ms}, "delay -1ms must not be negative"},
		{Faults{Delay: time.Hour}, "delay 1h0m0s exceeds the maximum 500ms"},
		{Faults{Delay: ms, Jitter: 2 * ms}, "jitter 2ms exceeds the delay of 1ms"},
		{Faults{Delay: ms, Jitter: -ms}, "jitter -1ms must not be negative"},
		{Faults{Bandwidth: -1}, "rate -1 must not be negative"},
		{Faults{Drop: 1.1}, "drop 1.1 is not a probability from 0 to 1"},
		{Faults{Drop: math.NaN()}, "drop NaN is not a probability from 0 to 1"},
	} {
		got := ""
		if err := test.f.Validate(); err != nil {
			got = err.Error()
		}
		assert.Equal(t, test.want, got, "%+v", test.f)
	}
}

// Losses have the given probability, and the same seed repeats them. Ordered pairs of nodes
// have different sequences.
func TestLosses(t *testing.T) {
	const n = 20000
	f := Faults{Drop: 0.1, Seed: 5}
	seen := map[string]bool{}
	for _, pair := range [][2]uint64{{1, 2}, {2, 1}, {1, 3}, {3, 1}, {2, 3}, {3, 2}} {
		k, again := newLink(pair[0], pair[1], f), newLink(pair[0], pair[1], f)
		lost, fates := 0, make([]byte, n)
		for i := range n {
			if k.shouldDrop(heartbeat(1, 2)) {
				lost++
				fates[i] = 1
			}
			require.Equal(t, fates[i] == 1, again.shouldDrop(heartbeat(1, 2)), "message %d", i)
		}
		// The seed is fixed, so this test always has the same result.
		assert.InDelta(t, n*f.Drop, lost, 4*math.Sqrt(n*f.Drop*(1-f.Drop)))
		assert.False(t, seen[string(fates)], "%v has the losses of another pair", pair)
		seen[string(fates)] = true
	}
}

// inVirtualTime runs a test with connections over one link. Each peer passes on what it
// receives, and sends back what it gets.
func inVirtualTime(t *testing.T, f Faults, test func(k *link, dial func() (near net.Conn, peer net.Conn))) {
	t.Helper()
	useRuntimeTimers.Store(true) // synctest doesn't control the kernel's
	defer useRuntimeTimers.Store(false)
	synctest.Test(t, func(*testing.T) {
		k := newLink(1, 2, f)
		var open []net.Conn
		test(k, func() (net.Conn, net.Conn) {
			raw, peer := net.Pipe()
			near := newLinkConn(raw, k)
			open = append(open, near, peer)
			return near, peer
		})
		for _, c := range open {
			c.Close() //nolint:errcheck // ends the test
		}
	})
}

// Bytes arrive in order, not before their delay and not faster than the rate, also while the
// faults change. When these end, what is left arrives at once.
func TestLinkInVirtualTime(t *testing.T) {
	faults := rapid.Custom(func(t *rapid.T) Faults {
		delay := time.Duration(rapid.SampledFrom([]int64{0, 1, 5, 50}).Draw(t, "delay")) * time.Millisecond
		return Faults{
			Delay: delay, Jitter: time.Duration(rapid.Int64Range(0, int64(delay)).Draw(t, "jitter")),
			Bandwidth: rapid.SampledFrom([]int64{0, 100_000, 10_000_000}).Draw(t, "rate"),
		}
	})
	rapid.Check(t, func(rt *rapid.T) {
		f := faults.Draw(rt, "faults")
		sizes := rapid.SliceOfN(rapid.IntRange(1, 40_000), 1, 20).Draw(rt, "sizes")
		change, then := rapid.IntRange(0, 2*len(sizes)).Draw(rt, "change before"), faults.Draw(rt, "then") // or never
		inVirtualTime(t, f, func(k *link, dial func() (net.Conn, net.Conn)) {
			near, peer := dial()
			began := time.Now()
			var sent, got bytes.Buffer
			done := make(chan struct{})
			total := 0
			for _, n := range sizes {
				total += n
			}
			go func() {
				defer close(done)
				b := make([]byte, 64<<10)
				for got.Len() < total {
					n, err := peer.Read(b)
					if err != nil {
						return
					}
					got.Write(b[:n])
					earliest := f.Delay - f.Jitter
					if f.Bandwidth > 0 {
						earliest += time.Duration(float64(got.Len())/float64(f.Bandwidth)*1e9) - time.Microsecond
					}
					if after := time.Since(began); change >= len(sizes) && after < earliest {
						rt.Errorf("%d bytes arrived after %v, earliest %v", got.Len(), after, earliest)
					}
				}
			}()
			for i, n := range sizes {
				if i == change {
					k.setFaults(1, 2, then)
				}
				data := randomBytes(n, uint64(i))
				sent.Write(data)
				_, err := near.Write(data)
				require.NoError(rt, err)
			}
			if change < len(sizes) {
				healed := time.Now()
				k.setFaults(1, 2, Faults{})
				<-done
				require.LessOrEqual(rt, time.Since(healed), 2*faultPollInterval)
			}
			<-done
			require.True(rt, bytes.Equal(sent.Bytes(), got.Bytes()), "other bytes arrived")
		})
	})
}

// All connections to a peer share the rate of its link, as lanes and snapshots do on a real network.
func TestConnectionsShareTheRate(t *testing.T) {
	inVirtualTime(t, Faults{Bandwidth: 1_000_000}, func(_ *link, dial func() (net.Conn, net.Conn)) {
		began := time.Now()
		var all sync.WaitGroup
		for range 3 {
			near, peer := dial()
			all.Go(func() { _, _ = near.Write(make([]byte, 100_000)) })
			all.Go(func() { _, _ = io.ReadFull(peer, make([]byte, 100_000)) })
		}
		all.Wait()
		assert.InDelta(t, 0.3, time.Since(began).Seconds(), 0.02)
	})
}

// A heartbeat gets its turn while another lane has more to send than the link can carry, and
// its answer is delayed, too.
func TestHeartbeatBesideBulkInVirtualTime(t *testing.T) {
	f := Faults{Delay: 5 * time.Millisecond, Bandwidth: 20_000_000}
	inVirtualTime(t, f, func(_ *link, dial func() (net.Conn, net.Conn)) {
		for range 3 {
			bulk, sink := dial()
			go func() {
				for data := make([]byte, 1<<20); ; {
					if _, err := bulk.Write(data); err != nil {
						return
					}
				}
			}()
			go func() {
				for b := make([]byte, 1<<20); ; {
					if _, err := sink.Read(b); err != nil {
						return
					}
				}
			}()
		}
		near, peer := dial()
		go func() {
			b := make([]byte, 100)
			for {
				n, err := peer.Read(b)
				if err != nil {
					return
				}
				peer.Write(b[:n]) //nolint:errcheck // the test reads the answer
			}
		}()
		for range 100 {
			began := time.Now()
			_, err := near.Write([]byte("heartbeat"))
			require.NoError(t, err)
			_, err = near.Read(make([]byte, 100))
			require.NoError(t, err)
			took := time.Since(began)
			assert.GreaterOrEqual(t, took, 2*f.Delay)
			assert.LessOrEqual(t, took, 2*f.Delay+maxLinkBacklog+5*linkQuantum)
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// Jitter shortens a delay as often as it lengthens it, so a quiet link has the mean that the user set.
func TestJitter(t *testing.T) {
	f, now := Faults{Delay: 10 * time.Millisecond, Jitter: 5 * time.Millisecond}, time.Now()
	on, shortest, longest := newLink(1, 2, f).state.Load(), time.Hour, time.Duration(0)
	for range 1000 {
		took := on.arrivalTime(now).Sub(now)
		shortest, longest = min(shortest, took), max(longest, took)
	}
	assert.InDelta(t, f.Delay-f.Jitter, shortest, float64(time.Millisecond))
	assert.InDelta(t, f.Delay+f.Jitter, longest, float64(time.Millisecond))
}

// A window that is smaller than the link holds limits large messages, as on a real network.
func TestWindowOverLink(t *testing.T) {
	testutil.SkipIfShort(t)
	const delay, size = 50 * time.Millisecond, 1 << 20
	for _, test := range []struct{ window, trips int }{{64 << 10, 15}, {4 << 20, 0}} {
		a, b := pair(t, Config{GRPCWindow: test.window, Faults: Faults{Delay: delay}})
		began := time.Now()
		a.transport.Send([]*pb.Message{appendMessage(5, size)})
		b.await(t, "the entry", func() bool { return b.steps == 1 })
		least := delay + time.Duration(test.trips)*2*delay
		assert.GreaterOrEqual(t, time.Since(began), least, "window %d", test.window)
	}
}

// With one RPC at a time, each frame pays a round trip.
func TestUnaryOverLink(t *testing.T) {
	const delay = 50 * time.Millisecond
	a, b := pair(t, Config{Faults: Faults{Delay: delay}, PeerTransport: PeerTransportUnary})
	began := time.Now()
	for i := range 5 {
		a.transport.Send([]*pb.Message{appendMessage(uint64(i), 100)})
	}
	b.await(t, "appends", func() bool { return b.steps == 5 })
	assert.GreaterOrEqual(t, time.Since(began), 9*delay)
}

// A partition is one-way. A snapshot in progress waits for its end.
func TestPartition(t *testing.T) {
	a, b := pair(t, Config{})
	require.NoError(t, a.transport.SetFaults(nil, Faults{Partition: true}))
	a.snapshot = randomBytes(100_000, 1)
	a.transport.Send([]*pb.Message{heartbeat(1, 2), snap()})
	b.transport.Send([]*pb.Message{heartbeat(2, 1)})
	a.await(t, "the other way", func() bool { return a.steps == 1 })
	time.Sleep(3 * faultPollInterval)
	s := a.stat()
	require.True(t, s.Connected, "%+v", s)
	require.True(t, strings.HasPrefix(s.Problem, "partition"), "%+v", s)
	a.change(func() {
		if len(a.reports) > 0 || a.down[2] > 0 {
			t.Errorf("reports %v, unreachable %v", a.reports, a.down)
		}
	})
	b.change(func() {
		if b.steps > 0 || b.commits > 0 {
			t.Errorf("%d messages, %d snapshots came through", b.steps, b.commits)
		}
	})
	require.EqualError(t, a.transport.SetFaults([]uint64{2, 4}, Faults{}), "node 4 is not a peer; the peers are [2]")
	require.NoError(t, a.transport.SetFaults([]uint64{2}, Faults{}))
	a.await(t, "snapshot", func() bool { return len(a.reports) == 1 && a.reports[0] && b.commits == 1 })
	a.transport.Send([]*pb.Message{heartbeat(1, 2)})
	b.await(t, "heartbeat", func() bool { return b.steps == 1 })
	assert.Empty(t, a.stat().Problem, "healed")
	assert.EqualValues(t, 1, a.stat().MessagesLost.Load())
	// A lost snapshot is reported like any other.
	require.NoError(t, a.transport.SetFaults(nil, Faults{Drop: 1}))
	a.transport.Send([]*pb.Message{snap()})
	a.await(t, "loss", func() bool { return len(a.reports) == 2 && !a.reports[1] })
}

// A fault of the link to a node stays when the node moves.
func TestFaultsOfAMovedPeer(t *testing.T) {
	a, b := pair(t, Config{})
	require.NoError(t, a.transport.SetFaults([]uint64{2}, Faults{Partition: true}))
	moved := b.peer()
	moved.Address = "127.0.0.1:1"
	a.transport.SetPeers([]Peer{moved})
	assert.True(t, (*a.transport.peers.Load())[2].link.faults().Partition)
}

// A snapshot that makes no progress during a partition fails.
func TestPartitionOutlastsSnapshot(t *testing.T) {
	a, b := pair(t, Config{SnapshotTimeout: 100 * time.Millisecond, Faults: Faults{Partition: true}})
	a.snapshot = randomBytes(100_000, 1)
	a.transport.Send([]*pb.Message{snap()})
	a.await(t, "report", func() bool { return len(a.reports) == 1 && !a.reports[0] })
	if text := a.stat().Problem; !strings.Contains(text, "no progress for 100ms") || b.commits > 0 {
		t.Errorf("problem is %q, %d commits", text, b.commits)
	}
}
