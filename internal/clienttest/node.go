package clienttest

import (
	"cmp"
	"sync"

	"google.golang.org/grpc"

	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Node is the gRPC server of one fake node. Set its fields before a client uses them; they are not
// synchronized.
type Node struct {
	// ID is the node's ID.
	ID uint64
	// Address is the address that the node listens on and advertises.
	Address string
	// OnMessage, if set, handles each message that arrives on a stream. It can call execute to perform
	// the operations and get their results, and send to return results to the client. If it returns an
	// error, the stream ends with that error.
	OnMessage func(req *kvv1.StreamRequest, execute ExecuteFunc, send SendFunc) error
	// MaxRequestSize is the limit in bytes that the node reports to clients, where 0 means no limit.
	// The node does not enforce it.
	MaxRequestSize uint64
	// Options are additional server options. They take effect at the next Restart.
	Options []grpc.ServerOption
	// Problem is reported in the node's status.
	Problem string
	// WriteRejection is reported in the node's status.
	WriteRejection string
	// Counters are reported in the node's status.
	Counters map[string]uint64
	// Transport is reported in the node's status.
	Transport []*clusterv1.PeerTransport

	kvv1.KVServer // the backend's service
	clusterv1.UnimplementedClusterServer

	cluster *Cluster
	server  *grpc.Server  // nil while the node is stopped
	stopped chan struct{} // closed when server.Serve returns

	mu         sync.Mutex
	scripts    map[string][]Step // by method
	callCounts map[string]int    // by method
}

// Stop stops the server immediately and closes its connections. It does nothing if the server is
// not running.
func (n *Node) Stop() {
	if n.server == nil {
		return
	}
	n.server.Stop()
	<-n.stopped
	n.server = nil
}

// Restart stops the server if it is running and starts it again at the same address. It panics if
// it cannot listen.
func (n *Node) Restart() {
	n.Stop()
	listener := listen(cmp.Or(n.Address, anyLoopbackPort))
	n.Address = listener.Addr().String()

	options := []grpc.ServerOption{
		grpc.UnaryInterceptor(n.intercept),
		grpc.MaxRecvMsgSize(64 << 20),
		grpc.StaticStreamWindowSize(1 << 20),
		grpc.StaticConnWindowSize(1 << 20),
	}
	server := grpc.NewServer(append(options, n.Options...)...)
	kvv1.RegisterKVServer(server, n)
	clusterv1.RegisterClusterServer(server, n)

	stopped := make(chan struct{})
	n.server = server
	n.stopped = stopped
	go func() {
		defer close(stopped)
		_ = server.Serve(listener) // if the listener fails, so do the test's calls
	}()
}

// handleAdmin returns the response to a request of the Cluster service, or nil for any other
// request.
func (n *Node) handleAdmin(req any) any {
	membership := n.cluster.membership
	switch req := req.(type) {
	case *clusterv1.InitRequest:
		return &clusterv1.InitResponse{ClusterId: membership.GetClusterId(), NodeId: n.ID, Created: true}
	case *clusterv1.DescribeRequest:
		return &clusterv1.DescribeResponse{
			Node:           &kvv1.Member{Id: n.ID, Address: n.Address},
			ClusterId:      membership.GetClusterId(),
			MaxRequestSize: n.MaxRequestSize,
		}
	case *clusterv1.AddLearnerRequest:
		return &clusterv1.AddLearnerResponse{Membership: membership}
	case *clusterv1.ChangeMembershipRequest:
		return &clusterv1.ChangeMembershipResponse{Membership: membership}
	case *clusterv1.RemoveNodeRequest:
		return &clusterv1.RemoveNodeResponse{Membership: membership}
	case *clusterv1.TransferLeadershipRequest:
		n.cluster.SetLeader(req.GetTo())
		return &clusterv1.TransferLeadershipResponse{LeaderId: req.GetTo(), Term: 4}
	case *clusterv1.StatusRequest:
		hint := n.cluster.leaderHint()
		return &clusterv1.StatusResponse{
			NodeId:         n.ID,
			ClusterId:      membership.GetClusterId(),
			Term:           3,
			LeaderId:       hint.GetLeaderId(),
			LeaderAddress:  hint.GetLeaderAddress(),
			Membership:     membership,
			Problem:        n.Problem,
			WriteRejection: n.WriteRejection,
			Counters:       n.Counters,
			Transport:      n.Transport,
		}
	}
	return nil
}

// leaderHint returns the ID and address of the leader, which are empty if there is none.
func (c *Cluster) leaderHint() *kvv1.NotLeader {
	hint := &kvv1.NotLeader{LeaderId: c.leader.Load()}
	if hint.LeaderId != 0 {
		hint.LeaderAddress = c.Node(hint.LeaderId).Address
	}
	return hint
}
