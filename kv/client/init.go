package client

import (
	"cmp"
	"context"
	"math"

	"google.golang.org/grpc/codes"

	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// Init bootstraps a cluster that consists of a single node. It picks the endpoint whose node has
// the lowest ID, so that concurrent calls create the same cluster. If the first endpoint already
// belongs to a cluster, Init succeeds without changing anything.
//
// To avoid creating a second cluster, Init first queries all endpoints. It fails with
// FailedPrecondition if another endpoint belongs to a cluster, and with Unavailable if one has
// still not responded when the time for retries is up. A host name with several addresses counts as
// that many endpoints. Init also fails with FailedPrecondition if the members of a cluster are calling
// the node, which knows that two seconds after its start. If force is true, Init skips these checks
// and bootstraps the first endpoint.
func (c *Client) Init(ctx context.Context, force bool) (*clusterv1.InitResponse, error) {
	address := c.cfg.Endpoints[0]
	if !force {
		var e *Error
		if address, e = c.chooseInitEndpoint(ctx); e != nil {
			return nil, e
		}
	}
	return invoke[clusterv1.InitResponse](ctx, c, methodInit, c.pinnedTo(address), &clusterv1.InitRequest{Force: force})
}

// chooseInitEndpoint returns the endpoint to send Init to. It returns an error if it cannot rule
// out that doing so would create a second cluster.
func (c *Client) chooseInitEndpoint(ctx context.Context) (string, *Error) {
	retry := retrier{reachedNode: true} // Config.UnreachableTimeout does not apply
	var lastProblem string
	for {
		address, problem, e := c.surveyEndpoints(ctx)
		if e != nil || problem == "" {
			return address, e
		}
		// An attempt that was cut short by ctx says less about the cause than the one before it.
		if lastProblem == "" || ctx.Err() == nil {
			lastProblem = problem
		}
		if !retry.wait(ctx, c, false) {
			return "", notSentError(methodInit, codes.Unavailable, "%s", lastProblem)
		}
	}
}

// surveyEndpoints queries each address of each endpoint and returns the one to send Init to. If one
// does not respond, problem describes the first such failure and the caller may try again. An error
// is final.
func (c *Client) surveyEndpoints(ctx context.Context) (address, problem string, e *Error) {
	lowestID := uint64(math.MaxUint64)
	firstIsUninitialized := false
	for i, endpoint := range c.cfg.Endpoints {
		for j, found := range c.describeEndpoint(ctx, endpoint) {
			isFirst := i == 0 && j == 0
			resp := found.resp
			failure := found.problem
			switch clusterID := resp.GetClusterId(); {
			case isFirst && clusterID != 0:
				return found.address, "", nil
			case isFirst:
				firstIsUninitialized = failure == ""
			case failure != "":
				failure += "; it may belong to a cluster already, so start it or use --force"
			case firstIsUninitialized && clusterID != 0:
				return "", "", notSentError(methodInit, codes.FailedPrecondition,
					"%s belongs to cluster %016x; add this node to that cluster with raftkv cluster add-learner, "+
						"or use --force to create a second cluster", found.label, clusterID)
			}

			if nodeID := resp.GetNode().GetId(); failure == "" && nodeID < lowestID {
				lowestID = nodeID
				address = found.address
			}
			problem = cmp.Or(problem, failure)
		}
	}
	return address, problem, nil
}
