package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
)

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
			withVirtualLinks(t, func(t *testing.T) {
				cfg.FastPath = true
				a, b := pairInMemory(t, cfg)
				var sent []*pb.Message
				for i := range uint64(100) {
					sent = append(sent, appendMessage(i, 3000))
					a.transport.Send(sent[i:])
					time.Sleep(2 * time.Millisecond)
				}
				b.receives(t, sent...)
				frames, _ := b.wire.get()
				assert.Zero(t, frames, "frames that passed through grpc-go")
				assert.EqualValues(t, len(sent), a.stat().MessagesFastPath.Load())
				assert.LessOrEqual(t, float64(a.stat().FrameBytes.Snapshot().Quantile(1)), 1.1*float64(a.transport.cfg.ChunkSize))
			})
		})
	}
}

// The fast path goes over the simulated link, also if a fault is set after it has connected.
func TestFastPathHonorsTheLink(t *testing.T) {
	const count, size = 10, 10_000
	for name, test := range map[string]struct {
		faults  Faults
		atLeast time.Duration
	}{
		"delay": {Faults{Delay: 100 * time.Millisecond}, 100 * time.Millisecond},
		"rate":  {Faults{Bandwidth: 10 * count * size}, 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := pair(t, Config{FastPath: true}) // real sockets, which the fast path otherwise writes to directly
			(*a.transport.peers.Load())[2].link.setFaults(1, 2, test.faults)
			began := time.Now()
			for i := range uint64(count) {
				a.transport.Send([]*pb.Message{appendMessage(i, size)})
			}
			b.await(t, "all appends", func() bool { return len(b.stepped) == count })
			assert.GreaterOrEqual(t, time.Since(began), test.atLeast)
			assert.Positive(t, a.stat().MessagesFastPath.Load())
		})
	}
}

// An idle fast path survives on a link with a delay.
func TestFastPathIdlesOnASlowLink(t *testing.T) {
	withVirtualLinks(t, func(t *testing.T) {
		a, _ := pairInMemory(t, Config{FastPath: true, Faults: Faults{Delay: 50 * time.Millisecond}})
		dials := a.stat().Dials.Load()
		time.Sleep(2 * time.Minute)
		assert.Equal(t, dials, a.stat().Dials.Load())
	})
}

// With chunking=reactive, the fast path neither evades the peer's limit nor keeps acknowledged messages.
func TestFastPathWithReactiveChunking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pairInMemory(t, Config{FastPath: true, Chunking: ChunkingReactive, MaxMessageSize: 4096})
		sent := []*pb.Message{appendMessage(0, 100), appendMessage(1, 3000, 3000)}
		a.transport.Send(sent)
		b.receives(t, sent...)
		require.EqualValues(t, 1, a.stat().RejectedTooLarge.Load())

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
	frame := newFrame(appendMessage(0, 100), 0, 1)
	allocations := func(codec string) float64 {
		node := &localNode{cfg: Config{Codec: codec}}
		d := &fastPathSender{streamSender: &streamSender{conn: &connection{remoteNode: &remoteNode{localNode: node}}}}
		return testing.AllocsPerRun(100, func() { _ = d.encode(&frame) })
	}
	assert.Zero(t, allocations(CodecZeroCopy))
	assert.Positive(t, allocations(CodecProto))
}

// withVirtualLinks runs a test in virtual time, with simulated links that don't use the kernel's timers.
func withVirtualLinks(t *testing.T, test func(*testing.T)) {
	t.Helper()
	useRuntimeTimers.Store(true)
	defer useRuntimeTimers.Store(false)
	synctest.Test(t, test)
}
