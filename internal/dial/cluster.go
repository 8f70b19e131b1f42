package dial

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// ClusterHeader is the metadata of a call, or the header of an HTTP request, that names its
// cluster by id in hexadecimal digits. Nodes of other clusters refuse the call.
const ClusterHeader = "raftlab-cluster"

// NoForwardHeader is the metadata of a call that the receiving node must serve itself or reject. Its value doesn't
// matter. Nodes set it on the calls that they forward, which rules out loops.
const NoForwardHeader = "raftlab-no-forward"

// WithCluster returns a context for calls that only a cluster's nodes may answer.
func WithCluster(ctx context.Context, cluster string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, ClusterHeader, cluster)
}
