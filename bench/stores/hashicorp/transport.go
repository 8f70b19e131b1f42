package hashicorp

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// The library has no defaults for these. They are Consul's.
const (
	rpcTimeout = 10 * time.Second
	maxPool    = 3 // idle connections to each peer
)

// transport is the library's NetworkTransport, with a way to close its pipelines. Shutdown waits for
// them, and has hung without that.
type transport struct {
	*raft.NetworkTransport

	closing        context.Context
	closePipelines context.CancelFunc // also those that open later
}

func newTransport(stream raft.StreamLayer, maxRPCsInFlight int, logger hclog.Logger) *transport {
	t := &transport{NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:          stream,
		MaxPool:         maxPool,
		MaxRPCsInFlight: maxRPCsInFlight,
		Timeout:         rpcTimeout,
		Logger:          logger,
	})}
	t.closing, t.closePipelines = context.WithCancel(context.Background())
	return t
}

// AppendEntriesPipeline implements raft.Transport.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	pipeline, err := t.NetworkTransport.AppendEntriesPipeline(id, addr)
	if err != nil {
		return nil, err
	}
	release := context.AfterFunc(t.closing, func() { _ = pipeline.Close() }) // it never fails, and may be repeated
	return trackedPipeline{AppendPipeline: pipeline, release: release}, nil
}

// trackedPipeline is a pipeline that its transport remembers until it is closed.
type trackedPipeline struct {
	raft.AppendPipeline

	release func() bool
}

func (p trackedPipeline) Close() error {
	p.release()
	return p.AppendPipeline.Close()
}
