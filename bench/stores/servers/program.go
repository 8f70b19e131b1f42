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
	"raftlab/bench/target"
	"raftlab/internal/subprocess"
	"raftlab/kv/setting"
)

// findProgram returns the path of the store's server. It prefers a setting such as etcd-bin, then the
// pinned version that is built next to this program, and then PATH.
func (s *store) findProgram(c target.Cluster) (string, error) {
	if bin, ok := setting.Lookup(c.Settings, s.name+"-bin"); ok && bin.String() != "" {
		return subprocess.CopyProgram(bin.String(), c.Dir)
	}
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	for _, candidate := range []string{filepath.Join(filepath.Dir(self), s.program), s.program} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s was not found next to this program or on PATH: run `make build-stores`", s.program)
}

// version returns the version of the store's module in the executable's build information. It falls
// back to the output of --version, and returns "" if that fails too.
func (s *store) version(ctx context.Context, bin string) string {
	if info, err := buildinfo.ReadFile(bin); err == nil {
		for _, dep := range info.Deps {
			if dep.Path == s.module {
				return dep.Version
			}
		}
	}
	// The version is the last word of the first line, as in "nats-server: v2.15.3".
	output, _ := cluster.Command(ctx, bin, "--version").Output()
	firstLine, _, _ := strings.Cut(string(output), "\n")
	return firstLine[strings.LastIndexByte(firstLine, ' ')+1:]
}
