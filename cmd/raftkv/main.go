// Command raftkv runs a node of a raftlab cluster. It is also the client for reading, writing and
// administering the cluster.
//
//	raftkv serve --id 1 --addr 127.0.0.1:21001
//	raftkv cluster init --endpoints 127.0.0.1:21001
//	raftkv put greeting hello
//
// Exit codes: 0 success, 1 failure, 2 invalid usage, 3 compare-and-swap mismatch, 4 key not found,
// 5 outcome unknown, 6 node removed from its cluster.
package main

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	_ "net/http/pprof" //nolint:gosec // only the debug port serves it
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftlab/internal/cli"
	"raftlab/transport"
	"raftlab/transport/auth"
)

// Exit codes. Scripts depend on them.
const (
	exitOK       = cli.ExitOK
	exitFailure  = cli.ExitFailure
	exitUsage    = cli.ExitUsage
	exitMismatch = 3
	exitNoKey    = 4
	exitUnknown  = 5
	exitRemoved  = 6
)

// globalOptions holds the flags of all commands.
type globalOptions struct {
	output    string        // text or json
	timeout   time.Duration // for a client command, or for the graceful shutdown of serve
	endpoints []string      // any nodes of the cluster
	tls       auth.Files    // the client's TLS files; empty for plaintext
	logLevel  string
	logFormat string
	level     slog.Level // parsed logLevel

	// Flags of some client commands.
	attemptTimeout time.Duration
	exactlyOnce    bool
}

func (o *globalOptions) json() bool { return o.output == "json" }

// validate checks the constraints that the flags' types don't express.
func (o *globalOptions) validate() error {
	switch {
	case o.timeout <= 0:
		return cli.Usagef("timeout=%s must be greater than 0", o.timeout)
	case o.attemptTimeout < 0:
		return cli.Usagef("attempt-timeout=%s must not be negative", o.attemptTimeout)
	case o.attemptTimeout >= o.timeout:
		return cli.Usagef("attempt-timeout=%s must be less than timeout=%s", o.attemptTimeout, o.timeout)
	}
	if o.level.UnmarshalText([]byte(o.logLevel)) != nil {
		return cli.Usagef("log-level=%q is not one of debug, info, warn, error", o.logLevel)
	}
	return nil
}

func (o *globalOptions) logger(w io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: o.level}
	if o.logFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

func main() {
	transport.RegisterCompressors()
	stderr := newLogWriter(os.Stderr)
	code := run(cli.SignalContext(), os.Args[1:], os.Stdin, os.Stdout, stderr)
	stderr.close()
	os.Exit(code)
}

// run executes a command line and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Run(ctx, newRoot(), args, stdin, stdout, stderr, func(error) int { return exitFailure })
}

func newRoot() *cobra.Command {
	opts := &globalOptions{}
	root := &cobra.Command{
		Use:   "raftkv",
		Short: "Run and use a Raft key-value cluster",
		Long: "raftkv runs a node of a key-value store that is replicated with Raft over gRPC. It is also the " +
			"client for reading, writing and administering the cluster. To measure throughput and latency, use " +
			"raftbench.\n\n" +
			"Exit codes: 0 success, 1 failure, 2 invalid usage, 3 compare-and-swap mismatch, 4 key not found, 5 " +
			"outcome unknown, 6 node removed from its cluster.",
		Example: `  raftkv serve --id 1 --addr 127.0.0.1:21001
  raftkv cluster init
  raftkv put greeting hello
  raftkv get greeting`,
		PersistentPreRunE: func(*cobra.Command, []string) error {
			return opts.validate()
		},
	}
	endpoints := strings.Split(cmp.Or(os.Getenv("RAFTKV_ENDPOINTS"), "127.0.0.1:21001"), ",")
	flags := root.PersistentFlags()
	cli.FormatFlag(flags, &opts.output, "output", "o", "output format, `text|json`")
	flags.DurationVar(&opts.timeout, "timeout", 10*time.Second,
		"give up on the command after `DUR`; for serve, the time allowed for a graceful shutdown")
	flags.StringSliceVar(&opts.endpoints, "endpoints", endpoints,
		"comma-separated client `ADDRS` of one or more nodes (env: RAFTKV_ENDPOINTS)")
	cli.TLSFlags(flags, &opts.tls)
	flags.StringVar(&opts.logLevel, "log-level", "info", "log level, `debug|info|warn|error`")
	cli.FormatFlag(flags, &opts.logFormat, "log-format", "", "log format, `text|json`; logs go to stderr")

	root.AddCommand(
		serveCommand(opts),
		certsCommand(opts),
		cli.VersionCommand(&opts.output),
		clusterCommand(opts),
		addWriteFlags(putCommand(opts), opts),
		addAttemptTimeoutFlag(getCommand(opts), opts),
		addWriteFlags(delCommand(opts), opts),
		addWriteFlags(casCommand(opts), opts),
		addAttemptTimeoutFlag(scanCommand(opts), opts),
		addWriteFlags(loadCommand(opts), opts),
	)
	return root
}
