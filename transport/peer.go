package transport

import (
	"cmp"
	"context"

	pb "go.etcd.io/raft/v3/raftpb"
)

// peer is another node as a destination of messages. It sorts them into lanes and snapshots.
type peer struct {
	*remoteNode
	lanes     []*lane // for control messages and for log entries, or one for both
	snapshots *snapshotSender
	cancel    context.CancelFunc // when the node is no longer a peer
}

// newPeer keeps the faults and counters of a peer that has moved; moved is nil for others.
func (t *Transport) newPeer(of Peer, moved *peer) *peer {
	r := &remoteNode{localNode: t.localNode, Peer: of, counters: new(peerCounters), link: newLink(t.self, of.ID, t.faults)}
	r.liveness.minTimeout = t.cfg.DeadConnTimeout
	r.liveness.log = t.log.With("peer", of.ID)
	if moved != nil {
		r.counters, r.link = moved.counters, moved.link
	}
	r.announced = func(limit uint64) { t.updateLimit(r.counters, limit) }
	ctx, cancel := context.WithCancel(t.ctx)
	p := &peer{remoteNode: r, cancel: cancel, snapshots: newSnapshotSender(ctx, r)}
	names := []string{"control", "log"}
	if t.cfg.Lanes == LanesShared {
		names = []string{"shared"}
	}
	for _, name := range names {
		p.lanes = append(p.lanes, newLane(name, r))
	}
	for _, l := range p.lanes {
		t.running.Go(func() { l.run(ctx) })
	}
	return p
}

// send passes a message on, unless a fault loses it. Appends, the bulk of the data, have a
// lane of their own: elections and acknowledgements depend on the other messages.
func (p *peer) send(m *pb.Message) {
	lost := p.link.shouldDrop(m)
	if lost {
		p.counters.MessagesLost.Add(1)
	}
	switch {
	case m.GetType() == pb.MsgSnap:
		p.snapshots.start(m, lost)
	case lost:
	case m.GetType() == pb.MsgApp:
		p.lanes[len(p.lanes)-1].enqueue(m)
	default:
		p.lanes[0].enqueue(m)
		// After a silence TCP sends slowly again, and the next large entry takes several round trips
		// more. So heartbeats keep the other lane awake; raft ignores the second one.
		if m.GetType() == pb.MsgHeartbeat && len(m.GetContext()) == 0 && len(p.lanes) > 1 {
			p.lanes[1].enqueue(m)
		}
	}
}

func (p *peer) stats() PeerStats {
	faults := p.link.faults()
	s := PeerStats{ID: p.ID, Address: p.Address, Connected: true, LinkDelay: faults.Delay, Counters: &p.counters.Counters}
	var problem, follow *string
	for _, l := range p.lanes {
		s.Connected = s.Connected && l.connected.Load()
		s.QueueBytes += uint64(max(0, l.queue.bytes.Load()))
		follow = cmp.Or(follow, l.follow.Load())
		why := l.problem.Load()
		if refused := why != nil && l.denied.Load(); refused || problem == nil {
			problem, s.Rejected = why, refused // a refusal says more than a broken connection
		}
	}
	if problem = cmp.Or(problem, follow, p.counters.problem.Load()); problem != nil {
		s.Problem = *problem
	} else if faults.Partition {
		s.Problem = "partition: a fault that was set keeps everything from this peer"
	}
	return s
}
