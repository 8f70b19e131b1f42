package main

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/subprocess"
	"raftlab/kv/setting"
)

// deployment holds everything that the command lines of a store's nodes depend on.
type deployment struct {
	clientAddrs []string // by node index
	peerAddrs   []string // by node index
	// advertisedAddrs are where the peers reach peerAddrs. They differ only with System.SupportsRelay.
	advertisedAddrs []string

	dir     string
	durable bool

	settings any      // the variant's values of target.System.Settings
	defaults any      // the default values of the same settings
	explicit []string // see target.Cluster.Explicit

	bin     string // path of the server's executable
	version string
	options []serverOption
}

// findServer returns the path of the named server. It prefers a setting such as nats-bin, then PATH,
// and then the directory of this program.
func (d *deployment) findServer(name string) (string, error) {
	settingName := strings.TrimSuffix(name, "-server") + "-bin"
	if bin, ok := setting.Lookup(d.settings, settingName); ok && bin.String() != "" {
		return subprocess.CopyProgram(bin.String(), d.dir)
	}
	if path, err := exec.LookPath(name); err == nil {
		return path, nil
	}
	self, _ := os.Executable()
	path, err := exec.LookPath(filepath.Join(filepath.Dir(self), name))
	if err != nil {
		return "", fmt.Errorf("%s was not found on PATH or next to this program: run `make build-stores`", name)
	}
	return path, nil
}

// serverVersion returns the version of a module in the executable's build information. It falls back
// to the output of --version, and returns "" if that fails too.
func serverVersion(ctx context.Context, bin, module string) string {
	if info, err := buildinfo.ReadFile(bin); err == nil {
		for _, dep := range info.Deps {
			if dep.Path == module {
				return dep.Version
			}
		}
	}
	// The version is the last word of the first line, as in "nats-server: v2.9.10".
	output, _ := cluster.Command(ctx, bin, "--version").Output()
	firstLine, _, _ := strings.Cut(string(output), "\n")
	return firstLine[strings.LastIndexByte(firstLine, ' ')+1:]
}
