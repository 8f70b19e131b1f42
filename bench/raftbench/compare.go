package raftbench

import (
	"github.com/spf13/cobra"

	"raftlab/bench/internal/analysis/judge"
	"raftlab/bench/internal/report/diff"
)

func newCompareCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "compare A B",
		Short: "Show what changed between two recorded runs",
		Long: "Show what changed between two recorded runs: their settings, options, build and machine, " +
			"and the metrics that their reports show.\n\n" +
			"A and B are each the directory of a run or an overview, or its name or ID in ./" + runsRoot + ". " +
			`"latest" is the most recent one there. The speed of a machine drifts between runs, so this command ` +
			`gives a verdict only for simulated runs with enough repetitions that did not depend on that speed. ` +
			`Otherwise, measure both variants with "run --vary".`,
		Example: `  # Compare the most recent run with the one whose ID is 1f0c.
  raftbench compare 1f0c latest`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			var sides [2]diff.Side
			for i, name := range args {
				reports, joint, err := loadReports(name)
				if err != nil {
					return err
				}
				sides[i] = diff.Side{Dir: reports[0].Dir, Reports: reports}
				if joint != nil {
					sides[i].Dir = joint.Dir
				}
			}
			digest, err := diff.Digest(sides[0], sides[1], judge.Across)
			if err != nil {
				return err
			}
			return printDigest(cmd.OutOrStdout(), digest)
		},
	}
}
