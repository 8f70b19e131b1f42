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
		Use:   "cluster",
		Short: "Create, change and inspect a cluster",
		Long: `Create, change and inspect a cluster. All commands are idempotent: repeating one
succeeds and changes nothing.`,
	}
	cmd.AddCommand(
		initCommand(opts), addLearnerCommand(opts), changeMembershipCommand(opts), removeNodeCommand(opts),
		transferCommand(opts), addAttemptTimeoutFlag(statusCommand(opts), opts), readyCommand(opts),
	)
	return cmd
}

func initCommand(opts *globalOptions) *cobra.Command {
	force := false
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Make the node with the lowest id a cluster of one",
		Long: `Make a node a cluster of one: of those at the endpoints, that with the lowest id. If the
first endpoint is a member of a cluster, the command changes nothing. Otherwise it asks the
others first, again until --timeout is over. It refuses if one belongs to a cluster or does
not answer, because clients could then write to either cluster.`,
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			r, err := s.Init(ctx, force)
			if err != nil {
				return err
			}
			did := "created"
			if !r.GetCreated() {
				did = "was there already; nothing changed"
			}
			return s.print(r, "node %d: cluster %016x %s\n", r.GetNodeId(), r.GetClusterId(), did)
		}),
	}
	cmd.Flags().BoolVar(&force, "force", false, "make the node at the first endpoint a cluster, whatever the others say")
	return cmd
}

func addLearnerCommand(opts *globalOptions) *cobra.Command {
	var id uint64
	var address string
	cmd := &cobra.Command{
		Use:   "add-learner --id N --addr HOST:PORT",
		Short: "Add a node that replicates the data but has no vote",
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			m, err := s.AddLearner(ctx, id, address)
			if err != nil {
				return err
			}
			return s.print(&clusterv1.AddLearnerResponse{Membership: m}, "node %d is a member: %s\n", id, formatMembership(m))
		}),
	}
	cmd.Flags().Uint64Var(&id, "id", 0, "`ID` of the node, as in its serve command")
	cmd.Flags().StringVar(&address, "addr", "", "client address `HOST:PORT` of the node, which must be running")
	return markRequired(cmd, "id", "addr")
}

func changeMembershipCommand(opts *globalOptions) *cobra.Command {
	var list []string
	var retain bool
	cmd := &cobra.Command{
		Use:   "change-membership --voters ID,ID,...",
		Short: "Set the voters",
		Long: `Set the voters in one step, by joint consensus. The command waits until new voters
have the data and the change is complete. If --timeout ends first, the change may
still complete (exit 5): repeat the command, or check cluster status.`,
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
	cmd.Flags().StringSliceVar(&list, "voters", nil, "`IDS` of all voters, comma-separated")
	cmd.Flags().BoolVar(&retain, "retain", false, "keep removed voters as learners")
	return markRequired(cmd, "voters")
}

func parseIDs(what string, list []string) ([]uint64, error) {
	var ids []uint64
	for _, s := range list {
		id, err := strconv.ParseUint(strings.TrimSpace(s), 10, 64)
		if err != nil || id == 0 {
			return nil, cli.Usagef("%s %q: an id is a whole number of at least 1", what, s)
		}
		if slices.Contains(ids, id) {
			return nil, cli.Usagef("%s: id %d occurs twice", what, id)
		}
		ids = append(ids, id)
	}
	return ids, nil
}

func removeNodeCommand(opts *globalOptions) *cobra.Command {
	var id uint64
	cmd := &cobra.Command{
		Use:   "remove-node --id N",
		Short: "Remove a voter or learner permanently; its id can't be used again",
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
		Short: "Transfer leadership to a voter and wait until it leads",
		RunE: withClient(opts, func(ctx context.Context, s *invocation, _ []string) error {
			r, err := s.TransferLeadership(ctx, to)
			if err != nil {
				return err
			}
			return s.print(r, "node %d leads in term %d\n", r.GetLeaderId(), r.GetTerm())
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

// formatMembership returns the voters and learners in one line.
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
