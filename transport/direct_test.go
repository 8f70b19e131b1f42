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

// Small appends bypass grpc-go if both nodes can, in order, and don't overtake large ones.
func TestDirect(t *testing.T) {
	for name, receiver := range map[string]Config{"both": {FastPath: true}, "sender": {}} {
		t.Run(name, func(t *testing.T) {
			a, b := startServer(t, 1, Config{FastPath: true}), startServer(t, 2, receiver)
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
			a.await(t, "settings", func() bool { return ready((*a.transport.peers.Load())[2].lanes[1]) })
			for range 200 {
				send(100)
			}
			b.await(t, "small ones", func() bool { return len(b.stepped) == 200 })
			frames, _ := b.wire.get()
			assert.Equal(t, receiver.FastPath, frames == 0, "%d frames passed grpc-go", frames)
			send(1 << 20)
			for range 200 {
				send(100)
			}
			b.await(t, "all", func() bool { return len(b.stepped) == 401 })
			for i, m := range b.stepped {
				assert.EqualValues(t, i, m.GetIndex())
			}
			a.await(t, "round trips", func() bool { return a.stat().RoundTrips.Snapshot().Count() > 0 })
		})
	}
}

// A large append waits for the small ones before it, which come over the lane's other connection.
func TestLargeAppendsDontOvertake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pairInMemory(t, Config{FastPath: true})
		conn, err := grpc.NewClient("passthrough:"+b.address, grpc.WithContextDialer(b.transport.cfg.Dial),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(t, err)
		defer conn.Close() //nolint:errcheck // only the receiver matters
		c, epoch := transportv1.NewRaftTransportClient(conn), a.transport.lastEpoch.Add(1)
		hello(t, c, epoch)
		large, err := c.Channel(t.Context())
		require.NoError(t, err)
		frame := func(sequence uint64) *transportv1.Frame {
			f := newFrame(appendMessage(sequence, 10), 0, 1)
			f.Sequence, f.Epoch, f.From, f.To = sequence, epoch, 1, 2
			return toProtoFrame(&f)
		}
		require.NoError(t, large.Send(frame(2)))
		time.Sleep(time.Second) // TCP may have to retransmit the first frame
		_, err = c.Send(t.Context(), frame(1))
		require.NoError(t, err)
		b.await(t, "both", func() bool { return len(b.stepped) == 2 })
		for i, m := range b.stepped {
			assert.EqualValues(t, i+1, m.GetIndex())
		}
	})
}

// If one connection of a lane breaks, both are made anew.
func TestDirectBreaks(t *testing.T) {
	a, b := pair(t, Config{FastPath: true})
	dials := a.stat().Dials.Load()
	for _, l := range (*a.transport.peers.Load())[2].lanes {
		l.sendMu.Lock()
		s := l.sender.(*streamSender)
		l.sendMu.Unlock()
		assert.NoError(t, s.fastPath.h2Conn.Close())
		<-s.done()
	}
	a.await(t, "connections", func() bool { return a.stat().Connected && a.stat().Dials.Load() == 2*dials })
	a.transport.Send([]*pb.Message{appendMessage(0, 100)})
	b.await(t, "a message", func() bool { return len(b.stepped) == 1 })
	assert.False(t, a.stat().Rejected)
}
