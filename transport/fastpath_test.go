package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// Small appends bypass grpc-go if both nodes enable the fast path. They stay in order and do not
// overtake large appends.
func TestFastPath(t *testing.T) {
	for name, receiver := range map[string]Config{"both nodes": {FastPath: true}, "sender only": {}} {
		t.Run(name, func(t *testing.T) {
			a := startServer(t, 1, Config{FastPath: true})
			b := startServer(t, 2, receiver)
			connect(t, a, b)
			index := uint64(0)
			send := func(size int) {
				a.transport.Send([]*pb.Message{appendMessage(index, size)})
				index++
			}
			ready := func(l *lane) bool {
				l.sendMu.Lock()
				defer l.sendMu.Unlock()
				s := l.sender.(*streamSender)
				return s.fastPath == nil || s.fastPath.h2Conn.Available() > 0
			}
			a.waitFor(t, "the SETTINGS frame", func() bool { return ready((*a.transport.peers.Load())[2].lanes[1]) })
			for range 200 {
				send(100)
			}
			b.waitFor(t, "the small appends", func() bool { return len(b.stepped) == 200 })
			frames, _ := b.wire.get()
			assert.Equal(t, receiver.FastPath, frames == 0, "%d frames went through grpc-go", frames)
			send(1 << 20)
			for range 200 {
				send(100)
			}
			b.waitFor(t, "all appends", func() bool { return len(b.stepped) == 401 })
			for i, m := range b.stepped {
				assert.EqualValues(t, i, m.GetIndex())
			}
			a.waitFor(t, "round trips", func() bool { return a.peerStats().RoundTrips.Snapshot().Count() > 0 })
		})
	}
}

// A large append waits for the earlier small ones, which arrive on the lane's other connection.
func TestLargeAppendsDontOvertake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{FastPath: true})
		conn, err := grpc.NewClient("passthrough:"+b.address, grpc.WithContextDialer(b.transport.cfg.Dial),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(t, err)
		defer conn.Close() //nolint:errcheck // only the receiver matters
		c := transportv1.NewRaftTransportClient(conn)
		epoch := a.transport.lastEpoch.Add(1)
		mustHandshake(t, c, epoch)
		large, err := c.Channel(t.Context())
		require.NoError(t, err)
		frameAt := func(sequence uint64) *transportv1.Frame {
			f := newFrame(appendMessage(sequence, 10), 0, 1)
			f.Sequence = sequence
			f.Epoch = epoch
			f.From = 1
			f.To = 2
			return toProtoFrame(&f)
		}
		require.NoError(t, large.Send(frameAt(2)))
		time.Sleep(time.Second) // TCP may have to retransmit the first frame
		_, err = c.Send(t.Context(), frameAt(1))
		require.NoError(t, err)
		b.waitFor(t, "both appends", func() bool { return len(b.stepped) == 2 })
		for i, m := range b.stepped {
			assert.EqualValues(t, i+1, m.GetIndex())
		}
	})
}

// If the fast path's connection breaks, the lane replaces both of its connections.
func TestFastPathReconnects(t *testing.T) {
	a, b := startPair(t, Config{FastPath: true})
	dials := a.peerStats().Dials.Load()
	for _, l := range (*a.transport.peers.Load())[2].lanes {
		l.sendMu.Lock()
		s := l.sender.(*streamSender)
		l.sendMu.Unlock()
		assert.NoError(t, s.fastPath.h2Conn.Close())
		<-s.done()
	}
	a.waitFor(t, "connections", func() bool { return a.peerStats().Connected && a.peerStats().Dials.Load() == 2*dials })
	a.transport.Send([]*pb.Message{appendMessage(0, 100)})
	b.waitFor(t, "a message", func() bool { return len(b.stepped) == 1 })
	assert.False(t, a.peerStats().Rejected)
}

// Small appends take the fast path and arrive intact, whatever the other settings are.
func TestFastPathWithOtherSettings(t *testing.T) {
	for name, cfg := range map[string]Config{
		"chunking=none":        {Chunking: ChunkingNone},
		"chunking=raft":        {Chunking: ChunkingRaft},
		"chunking=reactive":    {Chunking: ChunkingReactive},
		"chunk-size=512":       {ChunkSize: 512},
		"max-message-size=512": {MaxMessageSize: 512},
		"codec=proto":          {Codec: CodecProto},
		"lanes=shared":         {Lanes: LanesShared},
		"grpc-window=64KiB":    {GRPCWindow: 64 << 10},
		"link-delay":           {Faults: Faults{Delay: 5 * time.Millisecond, Jitter: time.Millisecond}},
		"link-bandwidth":       {Faults: Faults{Bandwidth: 10e6}},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				cfg.FastPath = true
				a, b := startPairInMemory(t, cfg)
				var sent []*pb.Message
				for i := range uint64(100) {
					sent = append(sent, appendMessage(i, 3000))
					a.transport.Send(sent[i:])
					time.Sleep(2 * time.Millisecond)
				}
				b.waitForEntries(t, sent...)
				frames, _ := b.wire.get()
				assert.Zero(t, frames, "frames that passed through grpc-go")
				assert.EqualValues(t, len(sent), a.peerStats().MessagesFastPath.Load())
				largest := a.peerStats().FrameBytes.Snapshot().Quantile(1)
				assert.LessOrEqual(t, float64(largest), 1.1*float64(a.transport.cfg.ChunkSize))
			})
		})
	}
}

// The fast path uses the simulated link, even if the faults are set after it has connected.
func TestFastPathHonorsTheLink(t *testing.T) {
	const count, size = 10, 10_000
	for name, test := range map[string]struct {
		faults  Faults
		atLeast time.Duration
	}{
		"delay":     {faults: Faults{Delay: 100 * time.Millisecond}, atLeast: 100 * time.Millisecond},
		"bandwidth": {faults: Faults{Bandwidth: 10 * count * size}, atLeast: 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := startPair(t, Config{FastPath: true}) // the fast path normally writes straight to real sockets
			(*a.transport.peers.Load())[2].link.setFaults(1, 2, test.faults)
			start := time.Now()
			for i := range uint64(count) {
				a.transport.Send([]*pb.Message{appendMessage(i, size)})
			}
			b.waitFor(t, "all appends", func() bool { return len(b.stepped) == count })
			assert.GreaterOrEqual(t, time.Since(start), test.atLeast)
			assert.Positive(t, a.peerStats().MessagesFastPath.Load())
		})
	}
}

// An idle fast path stays connected on a link with a delay.
func TestFastPathIdlesOnASlowLink(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, _ := startPairInMemory(t, Config{FastPath: true, Faults: Faults{Delay: 50 * time.Millisecond}})
		dials := a.peerStats().Dials.Load()
		time.Sleep(2 * time.Minute)
		assert.Equal(t, dials, a.peerStats().Dials.Load())
	})
}

// With chunking=reactive, the fast path respects the peer's limit, and the lane does not retain
// acknowledged messages.
func TestFastPathWithReactiveChunking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{FastPath: true, Chunking: ChunkingReactive, MaxMessageSize: 4096})
		sent := []*pb.Message{appendMessage(0, 100), appendMessage(1, 3000, 3000)}
		a.transport.Send(sent)
		b.waitForEntries(t, sent...)
		require.EqualValues(t, 1, a.peerStats().RejectedTooLarge.Load())

		for i := range uint64(1000) {
			a.transport.Send([]*pb.Message{appendMessage(3+i, 100)})
			synctest.Wait()
		}
		l := (*a.transport.peers.Load())[2].lanes[1]
		l.sendMu.Lock()
		defer l.sendMu.Unlock()
		assert.LessOrEqual(t, len(l.unacked), ackAfterFrames+1)
	})
}

// codec=proto really runs the stock marshaler, which allocates where our encoder doesn't.
func TestFastPathHonorsTheCodec(t *testing.T) {
	f := newFrame(appendMessage(0, 100), 0, 1)
	allocations := func(codec string) float64 {
		node := &localNode{cfg: Config{Codec: codec}}
		d := &fastPathSender{streamSender: &streamSender{conn: &connection{remoteNode: &remoteNode{localNode: node}}}}
		return testing.AllocsPerRun(100, func() { _ = d.encode(&f) })
	}
	assert.Zero(t, allocations(CodecZeroCopy))
	assert.Positive(t, allocations(CodecProto))
}

// inVirtualTime runs a test under synctest, with simulated links that do not use kernel timers.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	useRuntimeTimers.Store(true)
	defer useRuntimeTimers.Store(false)
	synctest.Test(t, test)
}
