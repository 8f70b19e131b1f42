package clienttest

import (
	"context"
	"path"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Method names for Script and Calls.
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

// Step is a fault in one call.
type Step struct {
	// Err is returned to the caller; nil serves the call.
	Err error
	// Apply serves the call and then returns Err.
	Apply bool
	// Delay postpones the call, at most until its deadline.
	Delay time.Duration
	// Before runs first.
	Before func()
}

// Script assigns a step to each of the next calls of a method.
func (n *Node) Script(method string, steps ...Step) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.scripts[method] = append(n.scripts[method], steps...)
}

func (n *Node) next(method string) Step {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.calls[method]++
	steps := n.scripts[method]
	if len(steps) == 0 {
		return Step{}
	}
	n.scripts[method] = steps[1:]
	return steps[0]
}

// CallCount returns the number of requests of a method, including refused ones and operations
// of streams. For Stream it returns the number of streams.
func (n *Node) CallCount(method string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.calls[method]
}

func (n *Node) serve(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	method := path.Base(info.FullMethod)
	return n.play(ctx, n.next(method), method, req, handler)
}

// play serves a request with the fault of a step.
func (n *Node) play(ctx context.Context, step Step, method string, req any, serve grpc.UnaryHandler) (any, error) {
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
	if n.cluster.leader.Load() != n.ID && leaderOnly(method, req) {
		return nil, n.notLeader()
	}
	resp, err := n.administer(req), error(nil)
	if resp == nil {
		resp, err = serve(ctx, req)
	}
	if step.Err != nil {
		return nil, step.Err
	}
	return resp, err
}

// leaderOnly reports whether only the leader can answer a request.
func leaderOnly(method string, req any) bool {
	switch method {
	case Init, "Describe", Status:
		return false
	case Get, Scan:
		return req.(interface{ GetConsistency() kvv1.Consistency }).GetConsistency() == kvv1.Consistency_CONSISTENCY_LEASE
	}
	return true
}
