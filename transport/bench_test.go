package transport

import (
	"fmt"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// BenchmarkLoopback measures the throughput of single-entry appends over loopback TCP. Like Raft,
// it limits the number of messages in flight.
func BenchmarkLoopback(b *testing.B) {
	const window = 32
	for _, peerTransport := range []string{PeerTransportStream, PeerTransportUnary} {
		for _, size := range []int{256, 64 << 10, 1 << 20} {
			for _, chunk := range []int{64 << 10, 1 << 20} {
				name := fmt.Sprintf("peer-transport=%s/entry-size=%d/chunk-size=%d", peerTransport, size, chunk)
				b.Run(name, func(b *testing.B) {
					from, to := startPair(b, Config{PeerTransport: peerTransport, ChunkSize: chunk, GRPCWindow: 1 << 20})
					var arrived atomic.Int64
					slots := make(chan struct{}, window)
					counting := &countingNode{fakeNode: to.fakeNode, step: func() {
						arrived.Add(1)
						<-slots
					}}
					to.transport.handler = counting
					messages := []*pb.Message{appendMessage(5, size), appendMessage(6, size)} // the queue ignores duplicates
					b.SetBytes(int64(size))
					b.ReportAllocs()
					sent := int64(0)
					for b.Loop() {
						slots <- struct{}{}
						from.transport.Send(messages[sent%2:][:1])
						sent++
					}
					for range window {
						slots <- struct{}{}
					}
					if arrived.Load() != sent {
						b.Fatalf("%d of %d messages arrived", arrived.Load(), sent)
					}
					b.ReportMetric(float64(sent)/b.Elapsed().Seconds(), "ops/s")
				})
			}
		}
	}
}

// countingNode calls a function for each message instead of recording it.
type countingNode struct {
	*fakeNode
	step func()
}

func (n *countingNode) Step(uint64, *pb.Message) error {
	n.step()
	return nil
}

// BenchmarkSend measures the time that Send takes on the Raft goroutine.
func BenchmarkSend(b *testing.B) {
	from, to := startPair(b, Config{})
	to.recordMessages = false
	messages := []*pb.Message{appendMessage(5, 256), appendMessage(6, 256), heartbeat(1, 2)}
	b.ReportAllocs()
	for b.Loop() {
		from.transport.Send(messages)
	}
}
