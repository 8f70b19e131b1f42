package raftbench

import (
	"context"
	"encoding/json"
	"slices"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/runner"
	"raftlab/internal/cli"
	"raftlab/internal/process"
)

// findServers locates the raftkv binary of each variant and records its build in opts.
func findServers(ctx context.Context, opts *runner.Options, targets *driver.Registry) error {
	builds := map[string]process.Build{} // by the value of server-bin
	for i := range opts.Matrix.Variants {
		v := &opts.Matrix.Variants[i]
		if !v.Settings.StartsServer() {
			continue
		}

		serverBin := v.Settings.Cluster.ServerBin
		if _, known := builds[serverBin]; !known {
			path, build, err := findServer(ctx, serverBin, opts.Build, targets)
			if err != nil {
				return err
			}
			builds[serverBin] = build
			if !slices.Contains(opts.Matrix.Axes, results.ServerBinKey) {
				opts.ServerBin = path
				opts.ServerInfo = build.String()
				opts.ServerVersion = build.Version
			}
		}
		v.Server = builds[serverBin].String()
	}
	return nil
}

// findServer returns the path and the build of the raftkv binary that serverBin names. If serverBin
// is empty, it finds the default binary, which must have been built from the same commit as this
// program. Otherwise a forgotten rebuild would silently measure old code.
func findServer(
	ctx context.Context, serverBin string, self process.Build, targets *driver.Registry,
) (string, process.Build, error) {
	path, err := cluster.FindServer(serverBin)
	if err != nil {
		return "", process.Build{}, &cli.ExitError{Code: exitUsage, Err: err}
	}
	build, err := readBuild(ctx, path)
	if err != nil {
		return "", process.Build{}, err
	}

	// A user's own program that calls Main does not know raftlab's commit.
	isFromGo := func(d *driver.Driver) bool { return d.OwnSettings && d.File == nil }
	isUserProgram := slices.ContainsFunc(targets.All(), isFromGo) && self.Commit == "unknown"
	if serverBin == "" && !isUserProgram && !build.Matches(self) {
		return "", process.Build{}, cli.Usagef(
			"%s was built from commit %s (dirty=%s), but raftbench from commit %s (dirty=%s); "+
				"rebuild both, or select the binary with --set server-bin=FILE",
			path, build.Commit, build.Dirty, self.Commit, self.Dirty)
	}
	return path, build, nil
}

// readBuild runs a raftkv binary to find out what it was built from.
func readBuild(ctx context.Context, path string) (process.Build, error) {
	var build process.Build
	out, err := cluster.Command(ctx, path, "version", "-o", "json").Output()
	if err == nil {
		err = json.Unmarshal(out, &build)
	}
	if err != nil {
		return build, cli.Usagef("%s is not a raftkv binary: %w", path, err)
	}
	return build, nil
}

// startPods starts the Kubernetes pods of a run and returns a function that deletes them. It does
// nothing if image is empty.
func startPods(ctx context.Context, image string, opts *runner.Options) (stop func() error, err error) {
	if image == "" {
		return func() error { return nil }, nil
	}

	// The image has the same build as this program, because the load generator rejects any other.
	build := opts.Build.String()
	opts.ServerBin = image
	opts.ServerInfo = build
	opts.ServerVersion = opts.Build.Version
	maxNodes := 0
	for i := range opts.Matrix.Variants {
		v := &opts.Matrix.Variants[i]
		v.Server = build
		maxNodes = max(maxNodes, v.Settings.Cluster.Nodes)
	}

	if opts.Pods, err = kube.Start(ctx, opts.ID, image, maxNodes); err != nil {
		return nil, err
	}
	return opts.Pods.Close, nil
}
