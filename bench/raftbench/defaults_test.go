package raftbench

import (
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
)

// firstVariant returns the first variant that the run command would measure and record.
func firstVariant(t *testing.T, name, flags string) *experiment.Variant {
	t.Helper()
	f := &runFlags{targets: experiment.NewRegistry()}
	cmd := f.command()
	require.NoError(t, cmd.ParseFlags(strings.Fields(flags)))
	_, m, err := f.expand(cmd, name)
	require.NoError(t, err)
	return &m.Variants[0]
}

func TestAllRunsStartFromTheSameDefaults(t *testing.T) {
	plain := firstVariant(t, experiment.PlainLoad, "")
	assert.Subset(t, plain.Config, map[string]string{
		"topology": "processes", "nodes": "3", "clients": "64", "calls": "unary", "codec": "proto",
	})
	assert.Contains(t, cluster.ServerFlags(plain.Settings.ClusterConfig().Node), "--codec=proto")

	for name, tt := range map[string]struct {
		variant *experiment.Variant
		except  string // a setting that this kind of run chooses itself
	}{
		"a list":     {variant: firstVariant(t, experiment.PlainLoad, "--batching greedy,none")},
		"a file":     {variant: firstVariant(t, experimentFile(t, "name: x\n"), "")},
		"quick":      {variant: firstVariant(t, "quick", ""), except: "clients"},
		"a gate":     {variant: firstVariant(t, experiment.PlainLoad, "--batching greedy,none --max-regression 5%")},
		"two builds": {variant: firstVariant(t, experiment.PlainLoad, "--server-bin old,new"), except: "server-bin"},
	} {
		want := maps.Clone(plain.Config)
		delete(want, tt.except)
		delete(tt.variant.Config, tt.except)
		assert.Equal(t, want, tt.variant.Config, name)
	}
}

func TestThreeWaysToDescribeALoadRecordTheSameSettings(t *testing.T) {
	// The larger size also lowers the number of clients and of keys.
	for _, size := range []string{"1KiB", "1MiB"} {
		flags := "--op mixed --value-size " + size
		file := experimentFile(t, "name: x\nfixed: {op: mixed, value-size: "+size+"}\n")

		want := firstVariant(t, experiment.PlainLoad, flags).Config
		assert.Equal(t, size, want["value-size"])
		assert.Equal(t, want, firstVariant(t, experiment.PlainLoad, flags+",4MiB").Config, "a list")
		assert.Equal(t, want, firstVariant(t, file, "").Config, "a file")
	}
}
