package transport

import (
	"cmp"
	"context"

	pb "go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/dial"
)

// Lane names, as they appear in the log.
const (
	controlLane = "control"
	logLane     = "log"
	sharedLane  = "shared"
)

// peer routes the messages for one remote node to its lanes and its snapshot sender.
type peer struct {
	*remoteNode

	lanes     []*lane // the control lane and the log lane, or one shared lane
	snapshots *snapshotSender
	cancel    context.CancelFunc // stops the lanes and the snapshot sender
}

// startPeer creates a peer and starts its lanes. If the node was already a peer, for example at
// another address, previous is that peer, and its counters carry over.
func (t *Transport) startPeer(info Peer, previous *peer) *peer {
	r := &remoteNode{
		localNode: t.localNode,
		Peer:      info,
		counters:  new(peerCounters),
		crashes:   newCrashDetector(),
		liveness:  dial.Liveness{MinTimeout: t.cfg.DeadConnTimeout, Log: t.log.With("peer", info.ID)},
	}
	if previous != nil {
		r.counters = previous.counters
	}
	r.onReceiveLimit = func(limit uint64) { t.setReceiveLimit(r.counters, limit) }
	r.onFailure = func() { t.forgetIfGone(info.ID) }

	ctx, cancel := context.WithCancel(t.ctx)
	p := &peer{remoteNode: r, cancel: cancel, snapshots: newSnapshotSender(ctx, r)}
	if t.cfg.Lanes == LanesShared {
		p.lanes = []*lane{newLane(sharedLane, r)}
	} else {
		p.lanes = []*lane{newLane(controlLane, r), newLane(logLane, r)}
	}
	for _, l := range p.lanes {
		t.wg.Go(func() { l.run(ctx) })
	}
	if t.cfg.DetectCrashes {
		t.wg.Go(func() { r.detectCrashes(ctx) })
	}
	return p
}

// send routes a message. Appends make up the bulk of the traffic, so they have their own lane, where
// they cannot delay elections or acknowledgments.
func (p *peer) send(m *pb.Message) {
	switch {
	case m.GetType() == pb.MsgSnap:
		p.snapshots.start(m)
	case m.GetType() == pb.MsgApp:
		// The peer may have caught up under another leader. If not, the next transfer fails again.
		if p.counters.snapshotProblem.Load() != nil {
			p.counters.snapshotProblem.Store(nil)
		}
		p.lanes[len(p.lanes)-1].enqueue(m)
	case m.GetType() == pb.MsgProp: // it is as large as an append, and may wait for an election at the peer
		p.lanes[len(p.lanes)-1].enqueue(m)
	default:
		p.lanes[0].enqueue(m)
	}
}

func (p *peer) stats() PeerStats {
	stats := PeerStats{ID: p.ID, Address: p.Address, Connected: true, Counters: &p.counters.Counters}

	var connProblem, pathProblem, sizeProblem *string
	for _, l := range p.lanes {
		stats.Connected = stats.Connected && l.connected.Load()
		stats.QueueBytes += uint64(max(0, l.queue.bytes.Load()))
		pathProblem = cmp.Or(pathProblem, l.pathProblem.Load())
		sizeProblem = cmp.Or(sizeProblem, l.sizeProblem.Load())

		// A rejection is more informative than a broken connection, so it takes precedence.
		problem := l.connProblem.Load()
		rejected := problem != nil && l.rejected.Load()
		if rejected || connProblem == nil {
			connProblem = problem
			stats.Rejected = rejected
		}
	}

	stats.LinkBroken = connProblem != nil || pathProblem != nil
	if problem := cmp.Or(connProblem, pathProblem, sizeProblem, p.counters.snapshotProblem.Load()); problem != nil {
		stats.Problem = *problem
	}
	return stats
}
