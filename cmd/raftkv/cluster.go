package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"raftlab/internal/cli"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func clusterCommand(opts *globalOptions) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "cluster",
		SuggestFor: []string{"status", "init", "member"},
		Short:      "Create, change and inspect a cluster",
		Long: "Create, change and inspect a cluster. All of these commands are idempotent: repeating one succeeds " +
			"and changes nothing.",
		Example: `  raftkv cluster init
  raftkv cluster add-learner --id 2 --addr 127.0.0.1:21002
  raftkv cluster change-membership --voters 1,2
  raftkv cluster status`,
	}
	cmd.AddCommand(
		initCommand(opts), addLearnerCommand(opts), changeMembershipCommand(opts), removeNodeCommand(opts),
		transferCommand(opts), addAttemptTimeoutFlag(statusCommand(opts), opts), readyCommand(opts),
	)
	return cmd
}

func initCommand(opts *globalOptions) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Bootstrap a single-node cluster",
		Long: "Bootstrap a single-node cluster on the node with the lowest ID among the endpoints. If the first " +
			"endpoint is already a member of a cluster, the command changes nothing.\n\n" +
			"Otherwise it first checks the other endpoints, retrying until --timeout. It fails if one of them " +
			"belongs to a cluster or does not respond, because clients could then write to two different " +
			"clusters. It also fails if the members of a cluster are calling the node, which has then started " +
			"without its data. A node knows that two seconds after its start.",
		Example: `  raftkv cluster init --endpoints 127.0.0.1:21001`,
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			r, err := s.Init(ctx, force)
			if err != nil {
				return err
			}
			outcome := "created"
			if !r.GetCreated() {
				outcome = "already exists; nothing changed"
			}
			return s.print(r, "node %d: cluster %016x %s\n", r.GetNodeId(), r.GetClusterId(), outcome)
		}),
	}
	cmd.Flags().BoolVar(&force, "force", false,
		"bootstrap the node at the first endpoint at once, without these checks; "+
			"it still serves nothing while another cluster is calling it")
	return cmd
}

func addLearnerCommand(opts *globalOptions) *cobra.Command {
	var id uint64
	var address string
	cmd := &cobra.Command{
		Use:     "add-learner --id N --addr HOST:PORT",
		Short:   "Add a node as a learner, which replicates the log but does not vote",
		Example: `  raftkv cluster add-learner --id 2 --addr 127.0.0.1:21002`,
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			m, err := s.AddLearner(ctx, id, address)
			if err != nil {
				return err
			}
			return s.print(&clusterv1.AddLearnerResponse{Membership: m}, "node %d is a member: %s\n", id, formatMembership(m))
		}),
	}
	cmd.Flags().Uint64Var(&id, "id", 0, "`ID` of the node, as given to raftkv serve")
	cmd.Flags().StringVar(&address, "addr", "", "client address (`HOST:PORT`) of the node, which must be running")
	return markRequired(cmd, "id", "addr")
}

func changeMembershipCommand(opts *globalOptions) *cobra.Command {
	var list []string
	var retain bool
	cmd := &cobra.Command{
		Use:   "change-membership --voters ID,ID,...",
		Short: "Set the voters",
		Long: "Set the voters in one step, using joint consensus. The command waits until the new voters have " +
			"caught up and the change is complete. If --timeout expires first, the command exits with code 5 and " +
			"the change may still complete: repeat the command, or check raftkv cluster status.",
		Example: `  raftkv cluster change-membership --voters 1,2,3`,
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			voters, err := parseIDs("voters", list)
			if err != nil {
				return err
			}
			m, err := s.ChangeMembership(ctx, voters, retain)
			if err != nil {
				return err
			}
			return s.print(&clusterv1.ChangeMembershipResponse{Membership: m}, "%s\n", formatMembership(m))
		}),
	}
	cmd.Flags().StringSliceVar(&list, "voters", nil, "comma-separated node `IDS` of the complete new set of voters")
	cmd.Flags().BoolVar(&retain, "retain", false, "keep removed voters as learners")
	return markRequired(cmd, "voters")
}

func parseIDs(flag string, list []string) ([]uint64, error) {
	var ids []uint64
	for _, s := range list {
		id, err := strconv.ParseUint(strings.TrimSpace(s), 10, 64)
		if err != nil || id == 0 {
			return nil, cli.Usagef("%s=%q: an ID must be a positive integer", flag, s)
		}
		if slices.Contains(ids, id) {
			return nil, cli.Usagef("%s: ID %d occurs twice", flag, id)
		}
		ids = append(ids, id)
	}
	return ids, nil
}

func removeNodeCommand(opts *globalOptions) *cobra.Command {
	var id uint64
	cmd := &cobra.Command{
		Use:     "remove-node --id N",
		Short:   "Remove a voter or learner permanently; its ID can't be reused",
		Example: `  raftkv cluster remove-node --id 3`,
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			m, err := s.RemoveNode(ctx, id)
			if err != nil {
				return err
			}
			return s.print(&clusterv1.RemoveNodeResponse{Membership: m}, "node %d removed: %s\n", id, formatMembership(m))
		}),
	}
	cmd.Flags().Uint64Var(&id, "id", 0, "`ID` of the node")
	return markRequired(cmd, "id")
}

func transferCommand(opts *globalOptions) *cobra.Command {
	var to uint64
	cmd := &cobra.Command{
		Use:   "transfer-leadership --to N",
		Short: "Transfer leadership to a voter and wait until it is the leader",
		Long: "Transfer leadership to a voter and wait until it is the leader. Writes wait while that node " +
			"catches up. The transfer fails after five election timeouts (5s by default), or after one in which " +
			"the node acknowledges no entry.",
		Example: `  raftkv cluster transfer-leadership --to 2`,
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			r, err := s.TransferLeadership(ctx, to)
			if err != nil {
				return err
			}
			return s.print(r, "%s\n", formatLeader(r.GetLeaderId(), r.GetTerm()))
		}),
	}
	cmd.Flags().Uint64Var(&to, "to", 0, "`ID` of the voter")
	return markRequired(cmd, "to")
}

func markRequired(cmd *cobra.Command, flags ...string) *cobra.Command {
	for _, name := range flags {
		if err := cmd.MarkFlagRequired(name); err != nil {
			panic(err) // the flag was not declared
		}
	}
	return cmd
}

// formatMembership lists the voters and learners on one line.
func formatMembership(m *kvv1.Membership) string {
	text := "voters " + formatIDs(m.GetVoters()) + "; learners " + formatIDs(m.GetLearners())
	if len(m.GetVotersOutgoing()) > 0 {
		text += "; changing from voters " + formatIDs(m.GetVotersOutgoing())
	}
	return text
}

func formatIDs(list []uint64) string {
	if len(list) == 0 {
		return "none"
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(list), "[]"), " ", ",")
}
