package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"raftlab/internal/timer"
	"raftlab/kv/internal/storage"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

const (
	// listeningTime is how long a node listens after its start before it concludes that no cluster has a
	// member at its address.
	listeningTime = 2 * transport.MaxRedialDelay
	// callMemory is how long a cluster counts as running after its latest call.
	callMemory = 5 * transport.MaxRedialDelay
	// replayPollInterval is how often a node that has restarted checks whether its log names other members.
	replayPollInterval = 10 * time.Millisecond
)

// checkingJoin is why a node that has data is held at first.
const checkingJoin = "it is checking that its data belongs to the cluster that join leads to"

// splitGuard keeps a node that was started with the wrong data directory, or with the wrong join
// setting, from splitting a cluster. It is safe for concurrent use. It has two kinds of evidence:
//
//   - The running members of a cluster keep calling the address of one that is missing. So a node
//     listens before it forms a cluster, and forms none while it is being called. If the calls begin
//     only later, because those members were down, it is held while they last and it is alone.
//   - The nodes in join say which cluster they belong to. A node that has data asks them, and is held
//     until then: it serves no clients and drops all Raft messages, but it says who it is.
//
// Once a node has served with a leader and has other members, no node of another cluster can stop it.
type splitGuard struct {
	cfg    Config
	log    *slog.Logger
	member *localMember
	disk   *storage.Disk // nil unless storage=wal
	dialer *nodeDialer
	fail   func(error) // stops the node
	// onChange is called when the node is held or released.
	onChange func()

	lastForeignCall func() (transport.Peer, time.Time) // see transport.Transport.LastForeignCall
	hasRandomPort   bool                               // the kernel chose the peer port, so no cluster knows it

	startedAt  atomic.Pointer[time.Time] // when the node began to serve its ports, or nil
	holdReason atomic.Pointer[string]    // nil unless verifyCluster holds the node
	reported   atomic.Pointer[string]    // the result of whyHeld at the latest report
}

// start must be called right before the node serves its ports. It reports whether the caller must
// also run verifyCluster.
func (g *splitGuard) start() (isHeld bool) {
	g.startedAt.Store(new(time.Now()))
	if g.cfg.Join == "" || g.member.ClusterID() == 0 {
		return false
	}
	g.holdReason.Store(new(checkingJoin))
	return true
}

// whyHeld explains why the node must not serve its cluster, or returns "" if it may.
func (g *splitGuard) whyHeld() string {
	if reason := g.holdReason.Load(); reason != nil {
		return *reason
	}
	if g.member.ClusterID() == 0 {
		return ""
	}
	return g.whyStray()
}

// whyStray explains why the node seems to lack the data of another cluster's member, or returns "". That
// requires it to be in no cluster, or in one by itself.
func (g *splitGuard) whyStray() string {
	reason := g.whyNotAlone()
	if reason == "" || g.member.ClusterID() == 0 {
		return reason
	}
	// The log of a larger cluster begins with one member too, but that member does not lead during a replay.
	if len(g.member.Membership().GetNodes()) == 1 && g.member.IsLeader() {
		return reason
	}
	return ""
}

// report logs why the node is held, and calls onChange, unless the reason is the same as at the last call.
func (g *splitGuard) report() {
	reason := g.whyHeld()
	if previous := g.reported.Swap(&reason); previous != nil && *previous == reason {
		return
	}
	if reason != "" && reason != checkingJoin {
		g.log.Warn("not serving", "reason", reason)
	}
	g.onChange()
}

// problem explains why the node neither serves nor forms a cluster, or returns "".
func (g *splitGuard) problem() string {
	return cmp.Or(g.whyStray(), g.whyHeld())
}

// listeningTimeLeft returns how much longer it may take until the first call from another cluster.
func (g *splitGuard) listeningTimeLeft() time.Duration {
	startedAt := g.startedAt.Load()
	if g.hasRandomPort || startedAt == nil {
		return 0
	}
	return max(0, listeningTime-time.Since(*startedAt))
}

// whyNotAlone explains why the node must not form a cluster, or serve one by itself. It returns "" if no
// other cluster is calling, which means little until listeningTimeLeft is 0.
func (g *splitGuard) whyNotAlone() string {
	caller, calledAt := g.lastForeignCall()
	if calledAt.IsZero() || g.hasRandomPort || time.Since(calledAt) > callMemory {
		return ""
	}
	// The caller is not named, because the members take turns, and each new reason is logged.
	return fmt.Sprintf("%s, but the members of cluster %016x are calling %s for one of their own: start this node "+
		"with that member's data directory. If that is lost, use an empty one, and list a running member in join or "+
		"use raftkv cluster add-learner. If that cluster is no longer needed, stop its nodes",
		g.describeData(), caller.ClusterID, g.member.self.GetPeerAddress())
}

// describeData says which data the node has, and where.
func (g *splitGuard) describeData() string {
	switch clusterID := g.member.ClusterID(); {
	case g.disk == nil:
		return "storage=memory keeps no data across a restart"
	case clusterID == 0:
		return fmt.Sprintf("the data directory %s is empty", g.cfg.DataDir)
	default:
		return fmt.Sprintf("the data directory %s belongs to cluster %016x", g.cfg.DataDir, clusterID)
	}
}

// verifyCluster asks the nodes in join for their cluster until one of them is in this node's, or until
// this node has served with a leader. It stops the node if join leads to another cluster.
func (g *splitGuard) verifyCluster(ctx context.Context) {
	var foreignSince time.Time // since when every survey has found another cluster
	for {
		survey := g.surveyJoin(ctx)
		if len(survey.foreign) == 0 {
			foreignSince = time.Time{}
		} else if foreignSince.IsZero() {
			foreignSince = time.Now()
		}
		hasQuorum := g.holdReason.Load() == nil && g.member.replica.Leader() != 0
		if ctx.Err() != nil || (hasQuorum && !survey.isConfirmed) {
			return
		}

		reason, isMistake := g.judge(survey, foreignSince)
		if isMistake {
			g.fail(errors.New(reason))
			return
		}
		if reason == "" && !survey.isConfirmed && g.isSoleMember(ctx) {
			reason = g.whyNotAlone()
			if !g.disk.HasJoin() && !survey.listsSelf { // nothing shows that the list has ever led to its cluster
				reason = cmp.Or(reason, g.describeSilentJoin())
			}
		}
		if ctx.Err() != nil {
			return
		}
		g.updateHold(reason)

		if reason == "" && (survey.isConfirmed || survey.leadsOnlyHere()) {
			if err := g.disk.SaveJoin(); err != nil {
				g.log.Warn("failed to record join; the next start will wait for one of its nodes again", "error", err)
			}
			return
		}
		if timer.Sleep(ctx, membershipCheckInterval) != nil {
			return
		}
	}
}

// updateHold replaces the reason for which the node is held, or releases the node if reason is "". It
// does not hold a node again that it has released.
func (g *splitGuard) updateHold(reason string) {
	if reason == "" {
		g.holdReason.Store(nil)
	} else if g.holdReason.Load() != nil {
		g.holdReason.Store(&reason)
	}
	g.report()
}

// isSoleMember waits until the log that is being replayed names another member, or until the node has
// listened long enough. It reports whether the node needs no other member to accept writes.
func (g *splitGuard) isSoleMember(ctx context.Context) bool {
	for len(g.member.Membership().GetNodes()) <= 1 {
		if g.listeningTimeLeft() == 0 || timer.Sleep(ctx, replayPollInterval) != nil {
			return true
		}
	}
	return false
}

// joinSurvey is what the nodes in join have told a node that has data. Each address other than its own
// is in one of the three groups, unless the survey ended early because it is confirmed.
type joinSurvey struct {
	isConfirmed bool // another node is in this node's cluster
	listsSelf   bool

	foreign []string // describes the nodes that are in other clusters
	unknown []string // the addresses that did not respond, or whose node seems to lack its data
	empty   int      // the number of new nodes
}

// leadsOnlyHere reports whether this node's cluster is the only one that the nodes in join can enter.
func (s joinSurvey) leadsOnlyHere() bool {
	return s.listsSelf && len(s.foreign) == 0 && len(s.unknown) == 0
}

func (g *splitGuard) surveyJoin(ctx context.Context) joinSurvey {
	isSelf := func(remote *clusterv1.DescribeResponse) bool {
		return remote.GetNode().GetIncarnation() == g.member.self.GetIncarnation()
	}
	confirms := func(remote *clusterv1.DescribeResponse) bool {
		return remote.GetClusterId() == g.member.ClusterID() && !isSelf(remote)
	}
	addresses := g.cfg.initialMembers()
	responses, _ := g.dialer.describeAll(ctx, addresses, confirms)

	var s joinSurvey
	for i, remote := range responses {
		switch {
		case isSelf(remote):
			s.listsSelf = true
		case confirms(remote):
			s.isConfirmed = true
		case remote == nil || remote.GetStrayReason() != "":
			s.unknown = append(s.unknown, addresses[i])
		case remote.GetClusterId() != 0:
			s.foreign = append(s.foreign, fmt.Sprintf("cluster %016x at %s", remote.GetClusterId(), addresses[i]))
		default:
			s.empty++
		}
	}
	return s
}

// judge returns why the node must not serve after a survey, or "" if it may. isMistake means that
// waiting would not help.
//
// If the survey finds no cluster, the node trusts a list that has led to its cluster before, or that
// names another of its members. That lets the members restart in any order. For the same reason, one
// stray node in such a list does not speak for those that are down, and it gets the time to notice this
// node's calls.
func (g *splitGuard) judge(s joinSurvey, foreignSince time.Time) (reason string, isMistake bool) {
	isNewList := g.disk.JoinChanged()
	switch {
	case s.isConfirmed:
		return "", false
	case len(s.foreign) > 0:
		reason = fmt.Sprintf("%s, but join leads to %s: correct data-dir or join, on this node or on the other",
			g.describeData(), s.foreign[0])
		hasCalled := time.Since(foreignSince) > listeningTime
		return reason, isNewList || hasCalled && len(s.unknown)+s.empty == 0
	case isNewList && !s.leadsOnlyHere() && !g.listsOtherMember():
		return g.describeSilentJoin(), false
	}
	return "", false
}

// describeSilentJoin says that a list which the node cannot trust has not led to its cluster.
func (g *splitGuard) describeSilentJoin() string {
	return fmt.Sprintf("%s, but no member of that cluster responds at join=%s: "+
		"start one of those nodes, or correct data-dir or join", g.describeData(), strings.Join(g.cfg.initialMembers(), ","))
}

// listsOtherMember reports whether join has the address of another member of this node's cluster.
func (g *splitGuard) listsOtherMember() bool {
	return slices.ContainsFunc(g.member.Membership().GetNodes(), func(m *kvv1.Member) bool {
		return m.GetId() != g.member.id() && slices.Contains(g.cfg.initialMembers(), m.GetAddress())
	})
}
