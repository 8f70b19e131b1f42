package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftlab/internal/cli"
	"raftlab/internal/process"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

func serveCommand(opts *globalOptions) *cobra.Command {
	config, exitWithStdin := node.DefaultConfig(), false
	cmd := &cobra.Command{
		Use:   "serve --id N",
		Short: "Run one node until it is interrupted",
		Long: `Run one node until SIGINT, SIGTERM, SIGHUP or SIGQUIT. The node then stops gracefully:
it transfers leadership and answers the requests in progress, for at most --timeout.

When the node is ready, it prints one line of JSON to stdout with its id, addr,
peer_addr, debug_addr and http_addr (empty if off), pid and version. Logs go to
stderr.

A new node waits until it becomes a cluster of its own (raftkv cluster init) or
joins one (raftkv cluster add-learner).

Exit codes: 0 stopped, 1 failed, 2 invalid setting, 6 removed from the cluster.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return serve(cmd, opts, config, exitWithStdin)
		},
	}
	flags := cmd.Flags()
	flags.SortFlags = false // keep the order of Config
	for _, k := range setting.List(&config) {
		usage := k.Usage
		if k.Source != "" {
			usage += " [" + k.Source + "]"
		}
		flag := flags.VarPF(k, k.Name, "", usage)
		if k.Type() == "bool" {
			flag.NoOptDefVal = "true" // --insecure needs no value
		}
	}
	flags.BoolVar(&exitWithStdin, "exit-with-stdin", false,
		"stop when stdin ends, so that the node ends with the program that started it")
	cmd.SetUsageFunc(serveUsage)
	return cmd
}

// commonFlags come first in the help of serve.
var commonFlags = []string{
	"id", "addr", "storage", "data-dir", "advertise", "debug-addr", "http-addr", "max-message-size", "memory-limit", "tick",
}

func serveUsage(cmd *cobra.Command) error {
	var common, others pflag.FlagSet
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if slices.Contains(commonFlags, f.Name) {
			common.AddFlag(f)
		} else {
			others.AddFlag(f)
		}
	})
	_, err := fmt.Fprintf(cmd.OutOrStderr(), `Usage:
  %s

Flags that most clusters need:
%s
Other flags:
%s
Flags of all commands:
%s`, cmd.UseLine(), common.FlagUsages(), others.FlagUsages(), cmd.InheritedFlags().FlagUsages())
	return err
}

func serve(cmd *cobra.Command, opts *globalOptions, config node.Config, exitWithStdin bool) error {
	cli.IgnoreSIGPIPE()
	if cmd.Flags().Changed("endpoints") {
		return cli.Usagef("endpoints %s has no effect on serve: --join names the nodes of a cluster",
			strings.Join(opts.endpoints, ","))
	}
	if err := config.ValidateExplicit(cmd.Flags().Changed); err != nil {
		return err
	}
	defer config.ConfigureRuntime()()

	log := opts.logger(cmd.ErrOrStderr())
	n, err := node.New(node.Options{Config: config, Logger: log})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	if exitWithStdin {
		go func() {
			_, _ = io.Copy(io.Discard, cmd.InOrStdin())
			cancel()
		}()
	}
	if err := n.Start(); err != nil {
		return errors.Join(err, stop(n, opts))
	}
	ready := process.Ready{
		Event: "ready", ID: n.ID(), Addr: n.Addr(), PeerAddr: n.PeerAddr(), DebugAddr: n.DebugAddr(), HTTPAddr: n.HTTPAddr(),
		PID: os.Getpid(), Version: process.CurrentBuild().Version(),
	}
	go func() { // writing to stdout may block or fail
		if err := json.NewEncoder(cmd.OutOrStdout()).Encode(ready); err != nil {
			log.Warn("ready line not written", "error", err)
		}
	}()
	select {
	case <-ctx.Done():
		return stop(n, opts)
	case <-n.Done():
		if err := n.Err(); errors.Is(err, node.ErrRemoved) {
			return &cli.ExitError{Code: exitRemoved, Err: err}
		}
		return n.Err()
	}
}

func stop(n *node.Node, opts *globalOptions) error {
	ctx, cancel := context.WithTimeout(context.Background(), opts.timeout)
	defer cancel()
	return n.Stop(ctx)
}
