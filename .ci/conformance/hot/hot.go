// Package hot puts the loop into the servers that ./run builds.
package hot

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"raftlab/internal/h2"
)

// NewServer returns a server without TLS. The loop answers a call of the interoperability tests with an empty
// message.
func NewServer(options ...grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append(options, grpc.Creds(h2.Credentials(insecure.NewCredentials(), h2.Handlers{
		"/grpc.testing.TestService/EmptyCall": func(*h2.Call) ([]byte, error) { return nil, nil },
	}, h2.Limits{})))...)
}
