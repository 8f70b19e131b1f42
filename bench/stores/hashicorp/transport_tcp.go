package hashicorp

import (
	"context"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// maxPool is the number of idle connections to each peer. The library has no default, and this is Consul's.
const maxPool = 3

// tcpTransport is the library's NetworkTransport, with a way to close its pipelines. Shutdown waits for
// them, and has hung without that.
type tcpTransport struct {
	*raft.NetworkTransport

	closing        context.Context
	closePipelines context.CancelFunc // also those that open later
}

func newTCPTransport(s *Settings, stream raft.StreamLayer, logger hclog.Logger) *tcpTransport {
	t := &tcpTransport{NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:          stream,
		MaxPool:         maxPool,
		MaxRPCsInFlight: s.MaxRPCsInFlight,
		Timeout:         s.Timeout,
		Logger:          logger,
	})}
	t.closing, t.closePipelines = context.WithCancel(context.Background())
	return t
}

func (t *tcpTransport) interrupt() { t.closePipelines() }

// Close implements raft.WithClose.
func (t *tcpTransport) Close() error {
	defer t.CloseStreams()
	return t.NetworkTransport.Close()
}

// AppendEntriesPipeline implements raft.Transport.
func (t *tcpTransport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	pipeline, err := t.NetworkTransport.AppendEntriesPipeline(id, to)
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
