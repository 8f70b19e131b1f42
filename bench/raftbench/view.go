package raftbench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"raftlab/bench/internal/command/view"
	"raftlab/internal/cli"
	"raftlab/internal/process"
	"raftlab/kv/setting"
)

func newViewCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "view",
		Short: "Browse runs in a web browser",
		Long: "Serve the HTML reports of the runs in ./" + runsRoot + " until interrupted, " +
			"including the progress of runs that have not finished. The server listens only on a loopback address.",
		Example: `  # Listen on a free port and print the URL.
  raftbench view

  # Listen on a fixed port, for example to forward it over SSH.
  raftbench view --addr 127.0.0.1:8080`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return serveReports(cmd.Context(), cmd.OutOrStdout(), addr)
		},
	}
	cmd.Flags().StringVar(&addr, "addr", "127.0.0.1:0", "loopback `HOST:PORT` to listen on; port 0 picks a free port")
	return cmd
}

// serveReports prints the URL of the report server to out, and serves until ctx is canceled.
func serveReports(ctx context.Context, out io.Writer, addr string) error {
	if err := setting.ValidateLoopback("addr", addr); err != nil {
		return err
	}
	cli.IgnoreSIGPIPE()

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(out, "runs in %s: http://%s/\n", runsRoot, listener.Addr())

	server := &http.Server{
		Handler:           process.RejectCrossOrigin(nil, view.NewHandler(runsRoot)),
		ReadHeaderTimeout: 10 * time.Second,
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
