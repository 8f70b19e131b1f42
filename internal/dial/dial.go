// Package dial connects nodes, clients and the bench to the ports of nodes.
package dial

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// To returns a connection to address, host:port, which resolves a host name anew each
// time it dials. It ignores the environment's proxy: one that does not know the members
// would cut them off, any would distort measurements. The options given win over To's own.
func To(address string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+address, append([]grpc.DialOption{ //nolint:forbidigo // the one place
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy(),
	}, options...)...)
}
