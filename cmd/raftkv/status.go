package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"raftlab/internal/cli"
	"raftlab/internal/dial"
	"raftlab/internal/wrap"
	"raftlab/kv/client"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// statusTimeout is how long to wait for the status of one node, which may be hanging.
const statusTimeout = time.Second

func statusCommand(opts *globalOptions) *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the leader, the replication lag of each member, and any problems",
		Long: "Show the leader, the replication lag of each member, and any problems with advice on how to fix " +
			"them. These include each broken link between running voters. " +
			"For nodes with a WAL, also show the fsync latency, as the median of the last five fsyncs.\n\n" +
			"Without --watch, the exit code is 1 if the nodes belong to more than one cluster, if there is no " +
			"leader, or if a voter is unreachable or cannot replicate. Learners and lag alone do not count.\n\n" +
			"With -o json, print the full status of the first endpoint that knows a leader: its progress and that " +
			"of its peers, its settings and metrics, and the latency of each stage of a write. " +
			`The field "problems" lists the problems of the whole cluster.`,
		Example: `  raftkv cluster status
  raftkv cluster status --watch`,
		PreRunE: func(*cobra.Command, []string) error {
			if watch && opts.json() {
				return cli.Usagef("--watch only prints text: for JSON, poll raftkv cluster status -o json instead")
			}
			if watch {
				opts.attemptTimeout = cmp.Or(opts.attemptTimeout, statusTimeout)
			}
			return nil
		},
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			if watch {
				return s.watch(s.cmd.Context()) // --timeout does not apply
			}
			st, err := s.FirstStatus(ctx)
			if err != nil {
				return err
			}
			best, running, problems := s.collectStatuses(ctx, st)
			all := slices.Concat(problems, peerProblems(best, running))
			if opts.json() {
				err = printStatusJSON(s.cmd.OutOrStdout(), st, all)
			} else {
				err = printStatus(s.cmd.OutOrStdout(), best, running, problems)
			}
			return cmp.Or(err, checkHealth(best, running, all))
		}),
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "print each change until interrupted")
	return cmd
}

// statuses holds the status of each member that responded, by its ID.
type statuses map[uint64]*clusterv1.StatusResponse

// collectStatuses queries all other members and endpoints, because only a node knows its own
// problems and only the leader knows the replication lag. best is the leader's status if the leader
// responded, and st otherwise.
func (s *invocation) collectStatuses(ctx context.Context, st *clusterv1.StatusResponse) (
	best *clusterv1.StatusResponse, running statuses, problems []problem,
) {
	addresses := otherAddresses(st, resolveAll(ctx, s.opts.endpoints))
	responses := make([]*clusterv1.StatusResponse, len(addresses))
	errs := make([]error, len(addresses))
	attemptCtx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { responses[i], errs[i] = s.Status(attemptCtx, address, false) })
	}
	wg.Wait()

	// Compared with a node that is in no cluster, every cluster would be another one.
	inCluster := slices.IndexFunc(responses, func(r *clusterv1.StatusResponse) bool { return r.GetClusterId() != 0 })
	if st.GetClusterId() == 0 && inCluster >= 0 {
		return s.collectStatuses(ctx, responses[inCluster])
	}

	// A node of another cluster may respond at several addresses.
	identify := func(st *clusterv1.StatusResponse) [2]uint64 { return [2]uint64{st.GetClusterId(), st.GetNodeId()} }
	reported := map[[2]uint64]bool{}
	// The leader may respond at a forwarded port instead of its own address.
	isLeader := func(other *clusterv1.StatusResponse) bool {
		return other.GetNodeId() == st.GetLeaderId() && other.GetClusterId() == st.GetClusterId()
	}
	leaderResponded := isLeader(st) || slices.ContainsFunc(responses, isLeader)

	best = st
	running = statuses{st.GetNodeId(): st}
	problems = nodeProblems(st)
	for i, other := range responses {
		switch {
		case errs[i] != nil:
			if addresses[i] == st.GetLeaderAddress() && !leaderResponded {
				problems = append(problems,
					problemf(st.GetLeaderId(), causeUnreachable, "the leader is unreachable from this host: %v", errs[i]))
			}
		case other.GetClusterId() != 0 && other.GetClusterId() != st.GetClusterId():
			if !reported[identify(other)] {
				reported[identify(other)] = true
				problems = append(problems, otherClusterProblem(other, addresses[i]))
			}
		case running[other.GetNodeId()] == nil:
			running[other.GetNodeId()] = other
			problems = append(problems, nodeProblems(other)...)
			if other.GetRole() == clusterv1.Role_ROLE_LEADER && other.GetTerm() >= best.GetTerm() {
				best = other
			}
		}
	}
	return best, running, problems
}

// resolveAll returns the endpoints, with each host name that has several addresses replaced by those.
func resolveAll(ctx context.Context, endpoints []string) []string {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	addresses := make([][]string, len(endpoints))
	var wg sync.WaitGroup
	for i, endpoint := range endpoints {
		wg.Go(func() { addresses[i] = dial.Addresses(ctx, endpoint) })
	}
	wg.Wait()
	return slices.Concat(addresses...)
}

// otherAddresses returns the endpoints and the addresses of all members, without duplicates and
// without the address of the node that st is from.
func otherAddresses(st *clusterv1.StatusResponse, endpoints []string) []string {
	addresses := slices.Clone(endpoints)
	for _, m := range st.GetMembership().GetNodes() {
		addresses = append(addresses, m.GetAddress())
	}
	slices.Sort(addresses)
	own := st.GetMembership().Member(st.GetNodeId()).GetAddress()
	return slices.DeleteFunc(slices.Compact(addresses), func(address string) bool { return address == own })
}

// printStatus prints the leader, a row for each member, and a line for each problem.
func printStatus(w io.Writer, st *clusterv1.StatusResponse, running statuses, problems []problem) error {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0) // Flush reports any write error

	headline, advice := describeLeadership(st)
	if st.GetClusterId() != 0 {
		headline = fmt.Sprintf("cluster %016x: %s", st.GetClusterId(), headline)
	}
	if advice != "" && !hasOtherCluster(problems) { // the missing data is then in another directory
		headline += ". " + advice
	}
	_, _ = fmt.Fprintln(out, wrap.Lines(headline, wrap.Width(w)))

	members := st.GetMembership()
	voters := allVoters(st)
	progress := progressByID(st)
	for _, m := range members.GetNodes() {
		role := "learner"
		if slices.Contains(voters, m.GetId()) {
			role = "voter"
		}
		var state string
		switch responded := running[m.GetId()] != nil || m.GetId() == st.GetNodeId(); {
		case !responded && hasLostContact(st, m.GetId()):
			state = "unreachable"
		case !responded: // it may have frozen before the leader could notice
			state = "unreachable from this host"
		case m.GetId() == st.GetLeaderId():
			state = "leader"
		default:
			state = formatLag(st.GetLogLastIndex(), progress[m.GetId()])
		}
		if fsync := running[m.GetId()].GetCounters()["wal_recent_fsync_nanos"]; fsync > 0 {
			state += fmt.Sprintf("\tfsync %.2f ms", float64(fsync)/float64(time.Millisecond))
		}
		_, _ = fmt.Fprintf(out, "  node %d\t%s\t%s\t%s\n", m.GetId(), role, m.GetAddress(), state)
	}
	for _, p := range append(problems, peerProblems(st, running)...) {
		_, _ = fmt.Fprintln(out, wrap.Lines("! "+p.description, wrap.Width(w)))
	}
	return out.Flush()
}

// printStatusJSON prints st with the additional field "problems". IDs are strings, as in protojson.
func printStatusJSON(w io.Writer, st *clusterv1.StatusResponse, problems []problem) error {
	type jsonProblem struct {
		NodeID      uint64 `json:"node_id,string"`
		PeerID      uint64 `json:"peer_id,string"`
		Description string `json:"description"`
	}
	list := make([]jsonProblem, len(problems))
	for i, p := range problems {
		list[i] = jsonProblem{NodeID: p.node, PeerID: p.peer, Description: p.description}
	}
	encoded, err := json.Marshal(list)
	if err != nil {
		return err
	}
	var object bytes.Buffer
	if err := printJSON(&object, st); err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s,\"problems\":%s}\n", bytes.TrimSuffix(object.Bytes(), []byte("}\n")), encoded)
	return err
}

// allVoters returns the sorted IDs of the voters, including the outgoing ones of a joint configuration.
func allVoters(st *clusterv1.StatusResponse) []uint64 {
	voters := slices.Concat(st.GetMembership().GetVoters(), st.GetMembership().GetVotersOutgoing())
	slices.Sort(voters)
	return slices.Compact(voters)
}

// hasLostContact reports whether the node that st is from knows that it cannot reach a peer.
func hasLostContact(st *clusterv1.StatusResponse, id uint64) bool {
	progress := progressByID(st)[id]
	isSilent := progress != nil && !progress.GetRecentActive()
	return isSilent || slices.ContainsFunc(st.GetTransport(), func(peer *clusterv1.PeerTransport) bool {
		return peer.GetId() == id && peer.GetCounters()["link_broken"] != 0
	})
}

// formatLag says how far a follower is behind the leader's last index. progress may be nil.
func formatLag(lastIndex uint64, progress *clusterv1.PeerProgress) string {
	if progress == nil {
		return "progress unknown"
	}
	lag := lastIndex - min(lastIndex, progress.GetMatchIndex())
	if lag == 1 {
		return "1 entry behind"
	}
	return fmt.Sprintf("%d entries behind", lag)
}

// describeLeadership says which node is the leader, or why there is none. If data may have been
// lost for good, advice says how to recover.
func describeLeadership(st *clusterv1.StatusResponse) (state, advice string) {
	id := st.GetNodeId()
	members := st.GetMembership()
	switch {
	case st.GetClusterId() == 0 && st.GetProblem() != "": // which is printed with its remedy
		return fmt.Sprintf("node %d is not in a cluster", id), ""
	case st.GetJoinWaitReason() != "":
		return fmt.Sprintf("node %d is not in a cluster yet: %s", id, st.GetJoinWaitReason()), ""
	case st.GetClusterId() == 0:
		return fmt.Sprintf("node %d is not in a cluster yet: use raftkv cluster init or add-learner", id), ""
	case len(members.GetVoters()) == 0:
		state = fmt.Sprintf("node %d has an empty log and is waiting for a leader", id)
		return state, "If that is true of all nodes, their data is lost: delete their data directories"
	case st.GetLeaderId() == 0:
		state = fmt.Sprintf("no leader: a quorum of nodes %s must be running and able to reach each other",
			formatIDs(members.GetVoters()))
		advice = fmt.Sprintf(`If their data is lost, export what is left (raftkv scan "" --read stale --endpoints %s) `+
			"and load it into a new cluster", members.Member(id).GetAddress())
		return state, advice
	default:
		return formatLeader(st.GetLeaderId(), st.GetTerm()), ""
	}
}

func formatLeader(id, term uint64) string {
	return fmt.Sprintf("node %d is the leader in term %d", id, term)
}

// progressByID returns the replication progress of each peer. It is empty unless st is the
// leader's status.
func progressByID(st *clusterv1.StatusResponse) map[uint64]*clusterv1.PeerProgress {
	progress := map[uint64]*clusterv1.PeerProgress{}
	for _, p := range st.GetProgress() {
		progress[p.GetId()] = p
	}
	return progress
}

func readyCommand(opts *globalOptions) *cobra.Command {
	return &cobra.Command{
		Use:   "ready",
		Short: "Check that the node at the first endpoint has caught up, for readiness probes",
		Long: "Check that the node at the first endpoint has caught up, for use in readiness probes. " +
			"A node that is still waiting for the other nodes in its --join list also counts as ready, " +
			"because an orchestrator may start those only after this one is ready.",
		Example: "  raftkv cluster ready --endpoints 127.0.0.1:21001",
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			st, err := s.Status(ctx, "", false)
			if st.GetClusterId() == 0 && st.GetProblem() != "" {
				return fmt.Errorf("node %d is not in a cluster: %s", st.GetNodeId(), st.GetProblem())
			}
			if err != nil || st.GetJoinWaitReason() != "" {
				return err
			}
			isLearner := slices.Contains(st.GetMembership().GetLearners(), st.GetNodeId())
			if isLearner && st.GetConfig()["join"] != "" {
				return fmt.Errorf("node %d has not been promoted to voter yet", st.GetNodeId())
			}
			_, err = s.Get(ctx, []byte("ready"), client.ReadFollower)
			return err
		}),
	}
}
