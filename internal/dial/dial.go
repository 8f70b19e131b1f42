// Package dial creates gRPC connections to nodes, the same way for other nodes, for clients and for
// the benchmark.
//
// Use [To] instead of grpc.NewClient, and [DescribeError] to show a failed call to a user. The
// package also keeps gRPC from repeating writes ([AtMostOnce]), detects dead connections
// ([Liveness]), and defines the metadata keys that both ends of a connection share.
package dial

import (
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// To returns a client connection to address, which has the form host:port. Like grpc.NewClient, it
// does no I/O. The connection is plaintext unless options say otherwise, and it resolves the host
// name again each time it dials. It never retries an RPC in a tight loop.
//
// The connection ignores proxies from the environment. A proxy that cannot reach the members would
// partition the cluster, and any proxy would distort measurements.
func To(address string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	defaults := []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy(),
	}
	//nolint:forbidigo // this is the wrapper that all other code must use
	return grpc.NewClient("passthrough:///"+address, slices.Concat(defaults, paceAttempts(), options)...)
}
