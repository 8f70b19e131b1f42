// Package inline adds raftlab's inline server to the gRPC test servers that ../run builds.
package inline

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"raftlab/internal/h2"
)

// NewServer returns a plaintext gRPC server whose inline server handles EmptyCall of gRPC's
// interoperability tests.
func NewServer(options ...grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append(options, grpc.Creds(h2.Credentials(insecure.NewCredentials(), h2.Handlers{
		"/grpc.testing.TestService/EmptyCall": func(*h2.Call) ([]byte, error) { return nil, nil },
	}, h2.Limits{})))...)
}
