package raftbench

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCompareOldRuns(t *testing.T) {
	for release, wants := range map[string]map[string]string{
		"0.1.0": {"etcd": "p99", "failover": "downtime", "gate": "batching=", "ranking": "allocs/op", "tune": "p99"},
		"0.2.0": {"ceilings": "grpc-server=inline", "targets": "target=echo"},
	} {
		a := unpackOldRuns(t, release)
		b := unpackOldRuns(t, release)
		for name, want := range wants {
			code, stdout, stderr := raftbench(t.Context(), "compare", filepath.Join(a, name), filepath.Join(b, name))
			assert.Equal(t, exitDone, code, stderr)
			assert.Contains(t, stdout, want, name)
			assert.Contains(t, stdout, " 0%", name)
			assert.NotRegexp(t, "no counterpart|→", stdout, name)
		}
	}
}

func TestCompareRejects(t *testing.T) {
	t.Chdir(unpackOldRuns(t, "0.1.0"))
	for other, want := range map[string]string{
		"./ranking": "are the same run",
		"failover":  "have no variant in common",
		"slo":       "slo is an SLO search",
		"missing":   `run "missing" not found`,
	} {
		code, stdout, stderr := raftbench(t.Context(), "compare", "ranking", other)
		assert.Equal(t, exitUsage, code, other)
		assert.Contains(t, unwrap(stderr), want)
		assert.Empty(t, stdout)
	}
}
