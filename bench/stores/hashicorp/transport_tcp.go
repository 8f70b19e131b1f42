package hashicorp

import (
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// maxPool is the number of idle connections to each peer. The library has no default, and this is Consul's.
const maxPool = 3

// tcpTransport is the library's NetworkTransport.
type tcpTransport struct{ *raft.NetworkTransport }

func newTCPTransport(s *Settings, stream raft.StreamLayer, logger hclog.Logger) tcpTransport {
	return tcpTransport{raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:          stream,
		MaxPool:         maxPool,
		MaxRPCsInFlight: s.MaxRPCsInFlight,
		Timeout:         s.Timeout,
		Logger:          logger,
	})}
}

// Close implements raft.WithClose. Unlike the library's method, it also closes the idle connections.
func (t tcpTransport) Close() error {
	defer t.CloseStreams()
	return t.NetworkTransport.Close()
}
