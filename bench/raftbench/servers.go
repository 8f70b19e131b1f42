package raftbench

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/builtin"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/runner"
	"raftlab/internal/cli"
	"raftlab/internal/process"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// findServers finds the raftkv programs of all variants and records their builds. An unnamed one must
// have this program's commit.
func findServers(ctx context.Context, o *runner.Options) error {
	builds := map[string]process.Build{}
	for i := range o.Matrix.Variants {
		v := &o.Matrix.Variants[i]
		if !v.Settings.StartsServer() {
			continue
		}
		named := v.Settings.Cluster.ServerBin
		build, asked := builds[named]
		if !asked {
			bin, err := cluster.FindServer(named)
			if err != nil {
				return &cli.ExitError{Code: exitUsage, Err: err}
			}
			if build, err = askBuild(ctx, bin); err != nil {
				return err
			}
			own := len(driver.Systems) > 0 && o.Build.Commit == "unknown" // a program of the user's own
			if named == "" && !own && !build.Matches(o.Build) {
				return cli.Usagef("%s was built from commit %s dirty %s, raftbench from %s dirty %s; "+
					"build both again, or name it with --set server-bin=FILE",
					bin, build.Commit, build.Dirty, o.Build.Commit, o.Build.Dirty)
			}
			if !slices.Contains(o.Matrix.Axes, results.ServerBinKey) {
				o.ServerBin, o.ServerInfo = bin, build.String()
			}
			builds[named] = build
		}
		v.Server = build.String()
	}
	return nil
}

// startPods starts the pods of a run if it has any.
func (f *runFlags) startPods(cmd *cobra.Command, o *runner.Options) (stop func() error, err error) {
	if f.image == "" {
		return func() error { return nil }, nil
	}
	nodes := 0
	for i := range o.Matrix.Variants {
		v := &o.Matrix.Variants[i]
		nodes = max(nodes, v.Settings.Cluster.Nodes)
		v.Server = o.Build.String() // the generator refuses another one
	}
	o.ServerBin, o.ServerInfo = f.image, o.Build.String()
	if o.Pods, err = kube.Start(cmd.Context(), o.ID, f.image, nodes); err != nil {
		return nil, err
	}
	return o.Pods.Close, nil
}

// askBuild returns the build of a raftkv program.
func askBuild(ctx context.Context, bin string) (process.Build, error) {
	var build process.Build
	out, err := cluster.Command(ctx, bin, "version", "-o", "json").Output()
	if err == nil {
		err = json.Unmarshal(out, &build)
	}
	if err != nil {
		return build, &cli.ExitError{Code: exitUsage, Err: fmt.Errorf("%s is no raftkv: %w", bin, err)}
	}
	return build, nil
}

// serveCommand returns a hidden command for servers of a run. It prints a line when it is ready, as
// `raftkv serve` does.
func serveCommand(
	name, short, addr string, cfg *node.Config, serve func(context.Context, net.Listener) error,
) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short, Hidden: true, Args: cobra.NoArgs}
	cmd.Flags().StringVar(&addr, "addr", addr, "`HOST:PORT` to listen on")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cli.IgnoreSIGPIPE()
		defer cfg.ConfigureRuntime()()
		var lc net.ListenConfig
		lis, err := lc.Listen(cmd.Context(), "tcp", addr)
		if err != nil {
			return err
		}
		ready := process.Ready{Event: "ready", Addr: lis.Addr().String(), PID: os.Getpid()}
		if err := json.NewEncoder(cmd.OutOrStdout()).Encode(ready); err != nil {
			return err
		}
		return serve(cmd.Context(), lis)
	}
	return cmd
}

// generatorCommand serves a load generator for runs on Kubernetes. It has no access control.
func generatorCommand() *cobra.Command {
	cfg := node.DefaultConfig()
	return serveCommand("generator", "Make load for a run on another machine", "127.0.0.1:21010", &cfg,
		func(ctx context.Context, lis net.Listener) error {
			if err := remote.Serve(ctx, lis); err != nil {
				return err
			}
			return ctx.Err() // with exit code 0 Kubernetes would take the run's Job for complete
		})
}

// echoCommand serves target echo. It ends with its standard input, and so with the run.
func echoCommand() *cobra.Command {
	cfg, valueSize := node.DefaultConfig(), 0
	cmd := serveCommand(builtin.EchoCommand, "Serve a bare gRPC echo", "127.0.0.1:0", &cfg,
		func(ctx context.Context, lis net.Listener) error {
			ctx, cancel := context.WithCancel(ctx)
			go func() {
				_, _ = io.Copy(io.Discard, os.Stdin)
				cancel()
			}()
			return builtin.ServeEcho(ctx, lis, cfg, valueSize)
		})
	cmd.Flags().IntVar(&valueSize, "value-size", 0, "bytes of the value that gets find")
	for _, k := range setting.List(&cfg) {
		if !k.IsIdentity {
			cmd.Flags().Var(k, k.Name, k.Usage)
		}
	}
	return cmd
}
