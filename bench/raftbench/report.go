package raftbench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
	"raftlab/internal/process"
	"raftlab/kv/setting"
)

// formats write the reports of one or more runs.
var formats = map[string]func(io.Writer, []*report.Report) error{
	"text":     func(w io.Writer, runs []*report.Report) error { return report.WriteText(w, runs...) },
	"go":       report.WriteGo,
	"markdown": report.WriteMarkdown,
	"json":     report.WriteJSON,
	"html":     func(w io.Writer, runs []*report.Report) error { return runs[0].WriteHTML(w) },
}

func reportCommand() *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "report RUN|latest...",
		Short: "Print the reports of runs",
		Long: "Print the reports of runs. RUN is a run folder, or the name or id of one in " + runsRoot + ".\n" +
			"The command fails if a run measured nothing.",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			write, ok := formats[format]
			if !ok {
				return cli.Usagef("format %q is not one of text, html, markdown, json, go", format)
			}
			if format == "html" && len(args) > 1 {
				return cli.Usagef("format html takes one run, not %d: the command view shows all runs in a browser", len(args))
			}
			var runs []*report.Report
			var empty error
			for _, name := range args {
				dir, err := results.FindRun(runsRoot, name)
				if err != nil {
					return err
				}
				data, err := report.Load(dir)
				if err != nil {
					return err
				}
				runs = append(runs, data)
				if err := checkMeasured(data.Run); err != nil {
					empty = errors.Join(empty, fmt.Errorf("run %s: %w", dir, err))
				}
			}
			return cmp.Or(write(cmd.OutOrStdout(), runs), empty)
		},
	}
	cmd.Flags().StringVar(&format, "format", "text", "text, html, markdown, json, or go: the best settings as Go code")
	return cmd
}

func viewCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use: "view", Short: "Browse runs", Args: cobra.NoArgs,
		Long: "Serve the runs in " + runsRoot + " on a loopback address until Ctrl-C.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := setting.ValidateLoopback("addr", addr); err != nil {
				return err
			}
			cli.IgnoreSIGPIPE()
			var lc net.ListenConfig
			lis, err := lc.Listen(cmd.Context(), "tcp", addr)
			if err != nil {
				return err
			}
			_, _ = fmt.Fprintf(cmd.OutOrStdout(), "runs in %s: http://%s/\n", runsRoot, lis.Addr())
			handler := process.RejectCrossOrigin(nil, report.NewHandler(runsRoot))
			server := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second}
			context.AfterFunc(cmd.Context(), func() { _ = server.Close() })
			if err := server.Serve(lis); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&addr, "addr", "127.0.0.1:0", "loopback `HOST:PORT` to listen on; port 0 picks a free one")
	return cmd
}
