package etcdraft

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"raftlab/bench/target"
	"raftlab/transport"
)

// network connects a node to its peers through package transport. It is safe for concurrent use.
type network struct {
	*transport.Transport

	server *grpc.Server
	served chan struct{} // closed when the server has returned

	mu    sync.Mutex
	peers []transport.Peer
}

// transportConfig returns the configuration of a transport that behaves like plain grpc-go, unless the settings say
// otherwise. A peer that returns from an outage therefore waits for grpc-go's backoff, which grows to two minutes.
// The zero transport.Config suits a real service better.
func (s *Settings) transportConfig() transport.Config {
	pauses := backoff.DefaultConfig
	pauses.MaxDelay = s.MaxBackoff
	pauses.BaseDelay = min(pauses.BaseDelay, s.MaxBackoff) // the first pause ignores MaxDelay
	cfg := transport.Config{
		MaxMessageSize:  cmp.Or(int(s.MaxMessageSize), math.MaxInt32),
		Chunking:        s.Chunking,
		ChunkSize:       int(s.ChunkSize),
		PeerTransport:   s.PeerTransport,
		Compression:     s.Compression,
		Lanes:           s.Lanes,
		GRPCWindow:      cmp.Or(int(s.GRPCWindow), -1),
		GRPCWriteBuffer: 32 << 10,
		Codec:           transport.CodecProto,
		ConnectParams:   grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: 20 * time.Second},
		DisableMerging:  !s.MergeAppends,
		MaxAppendSize:   int(s.MaxSizePerMsg),
		MaxQueueBytes:   math.MaxInt64, // only the library's flow control limits the appends in flight
		MaxQueueLength:  2 * s.MaxInflightMsgs,
	}
	if s.Behavior == behaviorEtcd {
		// The server's rafthttp dials every 100 ms. Its read timeout of 5 s never takes effect, because that is set in
		// http.Transport.Dial, which DialContext overrides. So it waits for TCP after a partition.
		const interval = 100 * time.Millisecond
		cfg.ConnectParams = grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: interval, MaxDelay: interval}}
		cfg.DeadConnTimeout = -1
	}
	return cfg.WithDefaults()
}

func (s *Settings) checkChunkSize() error {
	cfg := s.transportConfig()
	if cfg.ChunkSize > cfg.MaxMessageSize && transport.LookupChunking(s.Chunking).UsesChunkSize() {
		return fmt.Errorf("chunk-size=%v exceeds max-message-size=%v: lower it, or raise the latter",
			s.ChunkSize, s.MaxMessageSize)
	}
	return nil
}

// appendSize returns the MaxSizePerMsg that the library gets, which chunking=raft lowers to fit a chunk.
func (s *Settings) appendSize() uint64 {
	if s.Chunking != transport.ChunkingRaft {
		return uint64(s.MaxSizePerMsg)
	}
	cfg := s.transportConfig()
	frameSize := min(cfg.ChunkSize, transport.MaxFrameSize(cfg.Compression, cfg.MaxMessageSize))
	return min(uint64(s.MaxSizePerMsg), uint64(transport.FittingAppendSize(frameSize)))
}

// startNetwork starts to pass the messages that the host receives to node, and connects to the host's peers.
func startNetwork(h *target.Host, node raft.Node) *network {
	cfg := h.Settings.(*Settings).transportConfig()
	cfg.Dial = h.Dial
	cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("node", h.ID)

	handler := transport.NodeHandler{ID: uint64(h.ID), Node: node, Address: h.Peers[h.ID-1]}
	n := &network{Transport: transport.New(cfg, handler), served: make(chan struct{})}
	n.server = grpc.NewServer(append(n.ServerOptions(), grpc.WaitForHandlers(true))...)
	n.Register(n.server)
	for i, addr := range h.Peers {
		n.addPeer(uint64(i)+1, addr)
	}
	go func() {
		defer close(n.served)
		_ = n.server.Serve(h.Listener) // it fails only when the host is killed
	}()
	return n
}

// addPeer connects to a node, unless it is this one or a peer already.
func (n *network) addPeer(id uint64, addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.ContainsFunc(n.peers, func(p transport.Peer) bool { return p.ID == id }) {
		n.peers = append(n.peers, transport.Peer{ID: id, Address: addr})
		n.SetPeers(n.peers)
	}
}

// stop closes all connections, and waits for their goroutines.
func (n *network) stop() {
	n.Close()
	n.server.Stop()
	<-n.served
}
