package raftbench

import (
	"cmp"

	"github.com/spf13/cobra"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/diff"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/all"
)

func newCompareCommand(targets *driver.Registry) *cobra.Command {
	var format, out string
	var limit regressionLimit
	cmd := &cobra.Command{
		Use:   "compare A B",
		Short: "Show what changed between two recorded runs",
		Long: "Show what changed between two recorded runs: their metrics, settings, options, build and machine.\n\n" +
			"A and B are each the directory of a run or an overview, or its name or ID in ./" + runsRoot + ". " +
			`"latest" is the most recent one there. The speed of a machine drifts between runs, so this command ` +
			`gives a verdict only for simulated runs with enough repetitions that did not depend on that speed. ` +
			`Otherwise, measure both variants with "run --vary". For the exit codes, see "help run".`,
		Example: `  # Compare the most recent run with the one whose ID is 1f0c.
  raftbench compare 1f0c latest

  # Fail if it is more than 10% worse, and write a report with a chart.
  raftbench compare 1f0c latest --max-regression 10% --out changes`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkFormat(format, 1); err != nil {
				return err
			}
			r, err := compareRuns(args, float64(limit), targets)
			if err != nil {
				return err
			}
			if out != "" {
				err = saveComparison(r, out)
			}
			return cmp.Or(err, writeReports(cmd, format, []*report.Report{r}), checkViolations(r.Run), checkOutcome(r, false))
		},
	}
	registerFormat(cmd.Flags(), &format)
	cmd.Flags().Var(&limit, "max-regression", "fail if B is worse than A by more than `LIMIT`, such as 10%. "+
		"The exit code is 3 for a regression, and 4 if the result is inconclusive")
	cmd.Flags().StringVar(&out, "out", "", "also write the report and its charts to `DIR`, which must be new or empty")
	return cmd
}

// compareRuns returns the report of two named runs, as if one run had measured both.
func compareRuns(names []string, maxRegression float64, targets *driver.Registry) (*report.Report, error) {
	var sides [2]diff.Side
	for i, name := range names {
		reports, joint, err := loadReports(name)
		if err != nil {
			return nil, err
		}
		for _, r := range reports {
			experiment.AddGuarantees(r.Run, targets)
		}
		sides[i] = diff.Side{Dir: reports[0].Dir, Reports: reports}
		if joint != nil {
			sides[i].Dir = joint.Dir
		}
	}
	c, err := diff.Match(sides[0], sides[1])
	if err == nil && maxRegression > 0 {
		err = c.CheckGate()
	}
	if err != nil {
		return nil, err
	}
	r := all.NewReport("", c.Merge(maxRegression))
	r.Findings.Sections = c.Sections()
	return r, nil
}

func saveComparison(r *report.Report, path string) error {
	dir, err := rundir.Create(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	r.Dir = path
	return page.Save(r)
}
