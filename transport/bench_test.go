package transport

import (
	"context"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// BenchmarkLoopback measures the throughput of single-entry appends over loopback TCP. Like Raft,
// it limits the number of messages in flight.
func BenchmarkLoopback(b *testing.B) {
	const window = 32
	shapes := []struct{ entrySize, chunkSize int }{
		{entrySize: 256, chunkSize: 1 << 20},
		{entrySize: 1 << 20, chunkSize: 64 << 10},
		{entrySize: 1 << 20, chunkSize: 1 << 20},
	}
	for _, peerTransport := range []string{PeerTransportStream, PeerTransportUnary} {
		for _, s := range shapes {
			name := fmt.Sprintf("peer-transport=%s/entry-size=%d/chunk-size=%d", peerTransport, s.entrySize, s.chunkSize)
			b.Run(name, func(b *testing.B) {
				from, to := startPair(b, Config{PeerTransport: peerTransport, ChunkSize: s.chunkSize, GRPCWindow: 1 << 20})
				slots := make(chan struct{}, window)
				to.transport.handler = &countingNode{fakeNode: to.fakeNode, step: func() { <-slots }}
				messages := []*pb.Message{appendMessage(5, s.entrySize)}
				b.SetBytes(int64(s.entrySize))
				b.ReportAllocs()
				b.ResetTimer() // b.Loop would stop the timer with messages in flight
				for range b.N {
					slots <- struct{}{}
					from.transport.Send(messages)
				}
				for range window {
					slots <- struct{}{}
				}
			})
		}
	}
}

// countingNode calls a function for each message instead of recording it.
type countingNode struct {
	*fakeNode
	step func()
}

func (n *countingNode) Step(context.Context, uint64, *pb.Message) error {
	n.step()
	return nil
}

// BenchmarkSend measures the time that Send takes on the Raft goroutine, per message. Between bursts
// it waits for the receiver, because Send drops messages once the queue is full.
func BenchmarkSend(b *testing.B) {
	const burst = 256
	from, to := startPair(b, Config{})
	arrived := make(chan struct{}, burst)
	to.transport.handler = &countingNode{fakeNode: to.fakeNode, step: func() { arrived <- struct{}{} }}
	messages := []*pb.Message{appendMessage(5, 256)}
	var inSend time.Duration
	for b.Loop() {
		start := time.Now()
		for range burst {
			from.transport.Send(messages)
		}
		inSend += time.Since(start)
		for range burst {
			<-arrived
		}
	}
	b.ReportMetric(float64(inSend.Nanoseconds())/float64(b.N*burst), "ns/op")
}
