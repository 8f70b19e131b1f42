package dial

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// ClusterHeader is the gRPC metadata key, and the HTTP header, that holds the hexadecimal ID of the
// cluster for which a request is meant. Nodes of other clusters reject the request.
const ClusterHeader = "raftlab-cluster"

// NoForwardHeader is the gRPC metadata key that tells a node to serve or reject a request itself.
// Its value is ignored. Nodes set it on the requests that they forward, which prevents loops.
const NoForwardHeader = "raftlab-no-forward"

// FailFastHeader is the gRPC metadata key with which a client says that it can retry reads at another
// node. A node that has lost its leader then rejects them instead of holding them through an election.
// Its value is ignored.
const FailFastHeader = "raftlab-fail-fast"

// ObserverUserAgent is the gRPC user agent of a client that only prepares or observes a benchmark. The
// responses to it bypass a node's emulated network interface.
const ObserverUserAgent = "raftlab-observer"

// WithCluster returns a context whose RPCs carry clusterID in the [ClusterHeader].
func WithCluster(ctx context.Context, clusterID string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, ClusterHeader, clusterID)
}
