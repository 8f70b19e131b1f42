package clienttest

import (
	"context"
	"path"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Method names for [Node.Script] and [Node.CallCount].
const (
	Put              = "Put"
	Get              = "Get"
	Delete           = "Delete"
	CompareAndSwap   = "CompareAndSwap"
	Scan             = "Scan"
	Batch            = "Batch"
	Stream           = "Stream"
	OpenSession      = "OpenSession"
	Init             = "Init"
	AddLearner       = "AddLearner"
	ChangeMembership = "ChangeMembership"
	RemoveNode       = "RemoveNode"
	Status           = "Status"
)

// Step scripts how a node handles one call. The zero value serves the call normally.
type Step struct {
	// Err, if not nil, is returned to the caller instead of the response.
	Err error
	// Apply makes the node perform the operation before it returns Err, as if the response was lost.
	Apply bool
	// Delay holds the call for this long, or until its deadline if that comes first.
	Delay time.Duration
	// Before, if not nil, is called when the call arrives, before the delay.
	Before func()
}

// Script appends steps to the script of a method. Each call of the method consumes one step. When
// none are left, calls are served normally. Script is safe for concurrent use.
func (n *Node) Script(method string, steps ...Step) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.scripts[method] = append(n.scripts[method], steps...)
}

// CallCount returns how many calls of a method the node has received, including rejected calls and
// operations on streams. For [Stream] it returns the number of streams. It is safe for concurrent
// use.
func (n *Node) CallCount(method string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.callCounts[method]
}

// nextStep counts a call of a method and returns the step for it.
func (n *Node) nextStep(method string) Step {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.callCounts[method]++
	steps := n.scripts[method]
	if len(steps) == 0 {
		return Step{}
	}
	n.scripts[method] = steps[1:]
	return steps[0]
}

// intercept is the server's unary interceptor.
func (n *Node) intercept(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	// The client's health probes arrive at unpredictable times, so they are not scripted or counted.
	if get, ok := req.(*kvv1.GetRequest); ok && string(get.GetKey()) == "\x00probe" {
		return handler(ctx, req)
	}
	return n.serve(ctx, path.Base(info.FullMethod), req, handler)
}

// serve handles a call according to the next step in the script of its method.
func (n *Node) serve(ctx context.Context, method string, req any, handler grpc.UnaryHandler) (any, error) {
	step := n.nextStep(method)
	if step.Before != nil {
		step.Before()
	}
	if step.Delay > 0 {
		select {
		case <-time.After(step.Delay):
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
	if step.Err != nil && !step.Apply {
		return nil, step.Err
	}
	if n.cluster.leader.Load() != n.ID && requiresLeader(method, req) {
		return nil, notLeaderError(n.cluster.leaderHint())
	}

	var err error
	resp := n.handleAdmin(req)
	if resp == nil {
		resp, err = handler(ctx, req)
	}
	if step.Err != nil {
		return nil, step.Err
	}
	return resp, err
}

// requiresLeader reports whether only the leader can serve a request. Unlike real followers, fake
// ones do not forward such requests.
func requiresLeader(method string, req any) bool {
	switch method {
	case Init, "Describe", Status:
		return false
	case Get, Scan:
		read := req.(interface{ GetConsistency() kvv1.Consistency })
		return read.GetConsistency() == kvv1.Consistency_CONSISTENCY_LEASE
	}
	return true
}
