package etcdraft

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// AddLearner implements target.Joiner.
func (n *node) AddLearner(ctx context.Context, id int, addr string) error {
	// The library silently replaces a change with an empty entry if another may be pending (pitfall
	// "A rejected change becomes an empty entry").
	for n.state.learners()[uint64(id)] != addr {
		attempt, cancel := context.WithTimeout(ctx, n.settings.electionTimeout())
		err := n.request(attempt, func(request []byte) error {
			return n.raft.ProposeConfChange(attempt, &raftpb.ConfChange{
				Type:    raftpb.ConfChangeAddLearnerNode.Enum(),
				NodeId:  new(uint64(id)),
				Context: slices.Concat(request, []byte(addr)),
			})
		}).err
		cancel()
		if hasTimedOut := errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil; !hasTimedOut {
			return err
		}
	}
	return nil
}

// applyConfChange applies an entry that AddLearner has proposed.
func (n *node) applyConfChange(entry *raftpb.Entry) error {
	change := new(raftpb.ConfChange)
	if err := proto.Unmarshal(entry.GetData(), change); err != nil {
		return err
	}
	request, id := requestID(change.GetContext()), change.GetNodeId()
	n.state.addLearner(id, string(change.GetContext()[len(request):]))
	if !slices.Contains(n.members.GetLearners(), id) { // a repeated proposal can be committed twice
		n.members = proto.CloneOf(n.members)
		n.members.Learners = append(n.members.Learners, id)
	}

	// A node ignores a snapshot that does not list it, so there must be one before the library knows the
	// node (pitfall "A snapshot that omits its recipient is ignored").
	if err := n.takeSnapshot(entry.GetIndex()); err != nil {
		return err
	}
	n.connectToLearners()
	n.raft.ApplyConfChange(change)
	n.complete(request, outcome{})
	return nil
}

// connectToLearners gives the transport the nodes that have joined, which Host.Peers may lack.
func (n *node) connectToLearners() {
	for id, addr := range n.state.learners() {
		n.transport.addPeer(id, addr)
	}
}
