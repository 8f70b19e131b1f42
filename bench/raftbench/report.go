package raftbench

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
)

// reportWriters maps each value of --format to the function that writes it.
var reportWriters = map[string]func(io.Writer, []*report.Report) error{
	"text":     func(w io.Writer, reports []*report.Report) error { return report.WriteText(w, reports...) },
	"html":     func(w io.Writer, reports []*report.Report) error { return reports[0].WriteHTML(w) },
	"markdown": report.WriteMarkdown,
	"json":     report.WriteJSON,
	"go":       report.WriteGo,
}

func newReportCommand() *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "report RUN|latest...",
		Short: "Print the reports of recorded runs",
		Long: "Print the reports of recorded runs.\n\n" +
			"RUN is the path of a run directory, or the name or ID of a run in ./" + runsRoot + ". " +
			`"latest" is the most recent run there. The command fails if a run measured nothing.`,
		Example: `  # Print the report of the most recent run.
  raftbench report latest

  # Format it for a pull request.
  raftbench report latest --format markdown

  # Print the best settings as Go code for your own service.
  raftbench report profiles/reference --format go`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return printReports(cmd.OutOrStdout(), format, args) },
	}
	cmd.Flags().StringVar(&format, "format", "text",
		"output `FORMAT`: text, html, markdown, json, or go for the best settings as Go code")
	return cmd
}

// printReports prints the reports of the named runs. A run that measured nothing is still printed,
// but also results in an error.
func printReports(out io.Writer, format string, names []string) error {
	write, ok := reportWriters[format]
	if !ok {
		return cli.Usagef("format %q is not one of text, html, markdown, json, go", format)
	}
	if format == "html" && len(names) > 1 {
		return cli.Usagef(`--format html takes one run, not %d; use "view" to browse several runs`, len(names))
	}

	var reports []*report.Report
	var emptyErr error
	for _, name := range names {
		dir, err := results.FindRun(runsRoot, name)
		if err != nil {
			return err
		}
		r, err := report.Load(dir)
		if err != nil {
			return err
		}
		reports = append(reports, r)
		if err := checkMeasured(r.Run); err != nil {
			emptyErr = errors.Join(emptyErr, fmt.Errorf("run %s: %w", dir, err))
		}
	}
	return cmp.Or(write(out, reports), emptyErr)
}
