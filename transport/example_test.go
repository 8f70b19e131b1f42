package transport_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"sync"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"

	"raftlab/transport"
)

// Three nodes replicate a value of 10 MiB, although their servers accept no message above 4 MiB.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	var peers []transport.Peer
	var listeners []net.Listener
	for id := uint64(1); id <= 3; id++ {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		must(err)
		listeners = append(listeners, listener)
		peers = append(peers, transport.Peer{ID: id, Address: listener.Addr().String()})
	}

	applied := make(chan int, len(peers))
	var running sync.WaitGroup
	for i, self := range peers {
		n, storage := startRaft(self.ID)
		running.Go(func() {
			defer n.Stop()
			cfg := transport.Config{Logger: slog.New(slog.DiscardHandler)}
			t := transport.New(cfg, transport.NodeHandler{ID: self.ID, Node: n})
			server := grpc.NewServer(t.ServerOptions()...)
			t.Register(server)
			running.Go(func() { _ = server.Serve(listeners[i]) })
			defer server.Stop()
			defer t.Close()
			t.SetPeers(peers)

			if i == 0 {
				running.Go(func() { propose(ctx, n, t, make([]byte, 10<<20)) })
			}
			var first sync.Once
			runRaft(ctx, n, storage, t, func(value []byte) { first.Do(func() { applied <- len(value) }) })
		})
	}

	for range peers {
		fmt.Println("applied", <-applied>>20, "MiB")
	}
	stop()
	running.Wait()
	// Output:
	// applied 10 MiB
	// applied 10 MiB
	// applied 10 MiB
}

// propose proposes a value until ctx is done. Raft loses a proposal if the leader changes, so clients always
// need to retry.
func propose(ctx context.Context, n raft.Node, t *transport.Transport, value []byte) {
	if len(value) > t.MaxProposalSize() {
		log.Printf("the value has %d bytes, but the limit is %d", len(value), t.MaxProposalSize())
		return
	}
	for ctx.Err() == nil {
		// Propose waits for an election. Unless this node wins it, it forwards the value to the leader.
		_ = n.Propose(ctx, value)
		select {
		case <-time.After(5 * time.Second):
		case <-ctx.Done():
		}
	}
}

// startRaft starts a member of a new cluster of three.
func startRaft(id uint64) (raft.Node, *raft.MemoryStorage) {
	storage := raft.NewMemoryStorage()
	must(storage.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(1)), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}},
	}}))
	return raft.RestartNode(&raft.Config{
		ID: id, Storage: storage, ElectionTick: 10, HeartbeatTick: 1, PreVote: true, CheckQuorum: true,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 64, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	}), storage
}

// runRaft is the loop of Raft's README, for a cluster without snapshots or changes of its members.
func runRaft(
	ctx context.Context, n raft.Node, storage *raft.MemoryStorage, t *transport.Transport, apply func([]byte),
) {
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			n.Tick()
		case rd := <-n.Ready():
			must(storage.Append(rd.Entries))
			if !raft.IsEmptyHardState(rd.HardState) {
				must(storage.SetHardState(rd.HardState))
			}
			t.Send(rd.Messages)
			for _, entry := range rd.CommittedEntries {
				if len(entry.GetData()) > 0 {
					apply(entry.GetData())
				}
			}
			n.Advance()
		case <-ctx.Done():
			return
		}
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
