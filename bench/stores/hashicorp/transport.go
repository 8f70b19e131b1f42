package hashicorp

import (
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// transport is what the library needs of a tcpTransport or a grpcTransport. Close may be repeated.
type transport interface {
	raft.Transport
	raft.WithPreVote // the library looks for these two at run time
	raft.WithClose
}

func newTransport(s *Settings, stream raft.StreamLayer, logger hclog.Logger) transport {
	if s.Transport == "grpc" {
		return drainingTransport{newGRPCTransport(s, stream)}
	}
	return drainingTransport{newTCPTransport(s, stream, logger)}
}

// drainingTransport prevents a deadlock of hashicorp/raft 1.7.3. Its leader stops reading the responses
// of a pipeline at the first failure. If it is sending to a full pipeline at that moment, it waits forever:
// the follower gets no more entries, and Shutdown does not finish.
type drainingTransport struct{ transport }

// AppendEntriesPipeline implements raft.Transport.
func (t drainingTransport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := t.transport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	p := &drainingPipeline{AppendPipeline: inner, responses: make(chan raft.AppendFuture), closed: make(chan struct{})}
	go p.forward()
	return p, nil
}

// drainingPipeline passes on the responses up to the first failure, and discards the rest.
type drainingPipeline struct {
	raft.AppendPipeline

	responses chan raft.AppendFuture
	closed    chan struct{}
}

func (p *drainingPipeline) forward() {
	hasFailed := false
	for {
		select {
		case future := <-p.AppendPipeline.Consumer():
			if hasFailed {
				continue
			}
			hasFailed = !future.Response().Success
			select {
			case p.responses <- future:
			case <-p.closed:
				return
			}
		case <-p.closed:
			return
		}
	}
}

func (p *drainingPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

func (p *drainingPipeline) Close() error {
	close(p.closed)
	return p.AppendPipeline.Close()
}
