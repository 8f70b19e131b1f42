package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"raftlab/internal/cli"
	"raftlab/kv/client"
	"raftlab/kv/node"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport/auth"
)

func statusCommand(opts *globalOptions) *cobra.Command {
	watch := false
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show who leads, who is behind, and what to do about problems",
		Long: `Show who leads, who is behind, and what to do about problems. Nodes with a WAL also show
their fsync latency: the median of their last five fsyncs.

With -o json, show everything that the first endpoint with a leader knows: its progress and
that of its peers, its limits and counters, and how long each stage of a write takes.`,
		PreRunE: func(*cobra.Command, []string) error {
			if watch && opts.json() {
				return cli.Usagef("--watch prints text: for JSON, repeat raftkv cluster status -o json without it")
			}
			if watch {
				opts.attemptTimeout = cmp.Or(opts.attemptTimeout, time.Second) // of a node that hangs
			}
			return nil
		},
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			if watch {
				return s.watch(s.cmd.Context()) // which has no --timeout
			}
			st, err := s.FirstStatus(ctx)
			if err != nil {
				return err
			}
			if opts.json() {
				return printJSON(s.cmd.OutOrStdout(), st)
			}
			st, running, problems := s.collectStatuses(ctx, st)
			return printStatus(s.cmd.OutOrStdout(), st, running, problems)
		}),
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "print what changes, until Ctrl-C")
	return cmd
}

// statuses holds the status of each member that responded, by its id.
type statuses map[uint64]*clusterv1.StatusResponse

// collectStatuses asks the other members and endpoints, too: only a node knows its own problems, and only the
// leader knows who is behind. It returns the leader's status if that answers, or else st, and the members
// that answer.
func (s *invocation) collectStatuses(ctx context.Context, st *clusterv1.StatusResponse) (
	best *clusterv1.StatusResponse, running statuses, problems []string,
) {
	addresses, own := slices.Clone(s.opts.endpoints), st.GetMembership().Member(st.GetNodeId()).GetAddress()
	for _, m := range st.GetMembership().GetNodes() {
		addresses = append(addresses, m.GetAddress())
	}
	slices.Sort(addresses)
	addresses = slices.DeleteFunc(slices.Compact(addresses), func(a string) bool { return a == own })
	responses, failures := make([]*clusterv1.StatusResponse, len(addresses)), make([]error, len(addresses))
	short, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var asked sync.WaitGroup
	for i, address := range addresses {
		asked.Go(func() { responses[i], failures[i] = s.Status(short, address, false) })
	}
	asked.Wait()
	best, problems, running = st, nodeProblems(st), statuses{st.GetNodeId(): st}
	isMember := func(address string) bool {
		return slices.ContainsFunc(st.GetMembership().GetNodes(), func(m *kvv1.Member) bool { return m.GetAddress() == address })
	}
	// The leader may respond at a forwarded port instead of its own address.
	isLeader := func(other *clusterv1.StatusResponse) bool {
		return other.GetNodeId() == st.GetLeaderId() && other.GetClusterId() == st.GetClusterId()
	}
	leaderResponds := isLeader(st) || slices.ContainsFunc(responses, isLeader)
	for i, other := range responses {
		switch id, cluster := other.GetNodeId(), other.GetClusterId(); {
		case failures[i] != nil:
			if addresses[i] == st.GetLeaderAddress() && !leaderResponds {
				problems = append(problems, fmt.Sprintf("the leader does not answer here: %v", failures[i]))
			}
		case cluster != 0 && cluster != st.GetClusterId():
			if isMember(addresses[i]) {
				continue // the leader reports it
			}
			problems = append(problems, fmt.Sprintf("node %d at %s is in another cluster, %016x: correct --endpoints. "+
				"If it belongs here and nobody needs its data, %s", id, addresses[i], cluster, howToAdd(st, id, addresses[i])))
		case running[id] == nil:
			running[id] = other
			problems = append(problems, nodeProblems(other)...)
			if other.GetRole() == clusterv1.Role_ROLE_LEADER && other.GetTerm() >= best.GetTerm() {
				best = other
			}
		}
	}
	return best, running, problems
}

// howToAdd says how a node of another cluster gets into that of st.
func howToAdd(st *clusterv1.StatusResponse, id uint64, address string) string {
	if join := st.GetConfig()["join"]; join != "" {
		return "start it again with an empty folder and --join " + join
	}
	return fmt.Sprintf("start it again with an empty folder, then raftkv cluster add-learner --endpoints %s --id %d --addr %s",
		st.GetMembership().Member(st.GetNodeId()).GetAddress(), id, address)
}

// nodeProblems returns what a node reports about its own disk and certificate.
func nodeProblems(st *clusterv1.StatusResponse) (problems []string) {
	counters := st.GetCounters()
	if err := node.CheckDiskSpace(st); err != nil {
		problems = append(problems, err.Error())
	}
	if took := time.Duration(counters["append_nanos"]); took >= node.SlowAppend {
		const slow = "node %d: the disk is slow: a write takes %v there. Relieve the disk, or replace the node. " +
			"As long as a majority is quicker, another node leads"
		problems = append(problems, fmt.Sprintf(slow, st.GetNodeId(), took.Round(time.Millisecond)))
	}
	if st.GetProblem() != "" {
		problems = append(problems, fmt.Sprintf("node %d: %s", st.GetNodeId(), st.GetProblem()))
	}
	if left, secure := counters["certificate_expires_in_nanos"]; secure {
		lives := auth.Expiry{Certificate: time.Duration(left), CA: time.Duration(counters["ca_expires_in_nanos"])}
		for _, warning := range lives.Warnings() {
			problems = append(problems, fmt.Sprintf("node %d: %s", st.GetNodeId(), warning))
		}
	}
	return problems
}

// printStatus prints the leader, a row for each member, and a line for each problem. The running members
// have answered this program.
func printStatus(w io.Writer, st *clusterv1.StatusResponse, running statuses, problems []string) error {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0) // returns its errors when it is flushed
	_, _ = fmt.Fprintln(out, headline(st))
	members := st.GetMembership()
	progress := progressOf(st)
	for _, n := range members.GetNodes() {
		role, state := "learner", "progress unknown"
		if slices.Contains(slices.Concat(members.GetVoters(), members.GetVotersOutgoing()), n.GetId()) {
			role = "voter"
		}
		if n.GetId() == st.GetLeaderId() {
			state = "leads"
		} else if p := progress[n.GetId()]; p != nil {
			behind, noun := max(st.GetLogLastIndex(), p.GetMatchIndex())-p.GetMatchIndex(), "entries"
			if behind == 1 {
				noun = "entry"
			}
			state = fmt.Sprintf("%d %s behind", behind, noun)
		}
		if fsync := running[n.GetId()].GetCounters()["wal_recent_fsync_nanos"]; fsync > 0 {
			state += fmt.Sprintf("\tfsync %.2f ms", float64(fsync)/float64(time.Millisecond))
		}
		_, _ = fmt.Fprintf(out, "  node %d\t%s\t%s\t%s\n", n.GetId(), role, n.GetAddress(), state)
	}
	for _, problem := range append(problems, peerProblems(st, running)...) {
		_, _ = fmt.Fprintln(out, "! "+problem)
	}
	return out.Flush()
}

// headline says who leads, or why nobody does.
func headline(st *clusterv1.StatusResponse) string {
	members := st.GetMembership()
	switch {
	case st.GetJoinWaitReason() != "":
		return fmt.Sprintf("node %d is in no cluster yet: %s", st.GetNodeId(), st.GetJoinWaitReason())
	case st.GetClusterId() == 0:
		return fmt.Sprintf("node %d is in no cluster yet: use raftkv cluster init or add-learner", st.GetNodeId())
	case len(members.GetVoters()) == 0:
		return fmt.Sprintf("node %d has nothing of the log of cluster %016x yet: it waits for a leader. "+
			"If all nodes do, their data is lost: delete their folders", st.GetNodeId(), st.GetClusterId())
	case st.GetLeaderId() == 0:
		return fmt.Sprintf("cluster %016x has no leader: a majority of the nodes %s must run and reach each other. "+
			"If their data is lost, save the rest (raftkv scan \"\" --read stale --endpoints %s), and load it into a new cluster",
			st.GetClusterId(), formatIDs(members.GetVoters()), members.Member(st.GetNodeId()).GetAddress())
	default:
		return fmt.Sprintf("cluster %016x: node %d leads in term %d", st.GetClusterId(), st.GetLeaderId(),
			st.GetTerm())
	}
}

// progressOf returns the progress of each node but the leader, which alone knows it.
func progressOf(st *clusterv1.StatusResponse) map[uint64]*clusterv1.PeerProgress {
	progress := map[uint64]*clusterv1.PeerProgress{}
	for _, p := range st.GetProgress() {
		progress[p.GetId()] = p
	}
	return progress
}

// peerProblems returns the problems of a node with the others.
func peerProblems(st *clusterv1.StatusResponse, running statuses) (problems []string) {
	progress, members := progressOf(st), st.GetMembership()
	for _, peer := range st.GetTransport() {
		why := peer.GetProblem()
		if p := progress[peer.GetId()]; p != nil && !p.GetRecentActive() && peer.GetCounters()["rejected"] == 0 {
			advice := "Start it again, or replace it if its data is lost"
			if running[peer.GetId()] != nil {
				advice = "It runs: check that the other nodes reach " + peer.GetPeerAddress()
			}
			why = cmp.Or(why, "no answer") + ". " + advice
		}
		if why != "" && !slices.Contains(members.GetRemovedIds(), peer.GetId()) {
			problems = append(problems, fmt.Sprintf("node %d: %s", peer.GetId(), why))
		}
	}
	return problems
}

func readyCommand(opts *globalOptions) *cobra.Command {
	return &cobra.Command{
		Use:   "ready",
		Short: "Check that the node at the first endpoint has caught up, for readiness probes",
		Long: `Check that the node at the first endpoint has caught up, for readiness probes. A node
without a cluster is ready too while it waits for the others that --join names: they
may start only after this one.`,
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			st, err := s.Status(ctx, "", false)
			if err != nil || st.GetJoinWaitReason() != "" {
				return err
			}
			if st.GetConfig()["join"] != "" && slices.Contains(st.GetMembership().GetLearners(), st.GetNodeId()) {
				return fmt.Errorf("node %d has no vote yet", st.GetNodeId())
			}
			_, err = s.Get(ctx, []byte("ready"), client.ReadFollower)
			return err
		}),
	}
}
