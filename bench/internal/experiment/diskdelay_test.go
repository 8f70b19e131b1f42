package experiment

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// diskDelays lists the disk-delay of each node of each variant, as a child process would see it.
func diskDelays(t *testing.T, m *Matrix) string {
	t.Helper()
	var variants []string
	for _, v := range m.Measured() {
		child, err := new(m.Excerpt(v)).Matrix()
		require.NoError(t, err)
		settings := &child.Variants[0].Settings
		assert.Equal(t, v.Config["disk-delay"], settings.Get("disk-delay"))

		var delays []string
		for _, cfg := range settings.NodeConfigs() {
			delays = append(delays, cfg.DiskDelay.String())
		}
		variants = append(variants, fmt.Sprint(delays))
	}
	return strings.Join(variants, " ")
}

func TestSimulatedDiskHasADelayByDefault(t *testing.T) {
	const wal = "topology=simulated storage=wal "
	for flags, want := range map[string]string{
		wal:                        "[1ms 1ms]",
		wal + "disk-delay=0":       "[0s 0s]",
		wal + "disk-delay=0,1ms":   "[0s 0s] [1ms 1ms]",
		wal + "disk-delay@2=0":     "[1ms 0s]",
		wal + "disk-delay@2=0,1ms": "[1ms 0s] [1ms 1ms]",
		wal + "sync=batched,never": "[1ms 1ms] [1ms 1ms]",

		"topology=simulated storage=memory,wal":        "[0s 0s] [1ms 1ms]",
		"topology=multi-process,simulated storage=wal": "[0s 0s] [1ms 1ms]",
	} {
		m, err := expandWith(t, "load", strings.Fields("nodes=2 link-delay=1ms "+flags)...)
		require.NoError(t, err, flags)
		assert.Equal(t, want, diskDelays(t, m), flags)
	}

	m := mustExpand(t, parse(t, `
name: x
fixed: {topology: simulated, storage: wal, nodes: 1, rate: 100}
include: [{disk-delay: 0s}, {batching: none}]`))
	assert.Equal(t, "[0s] [1ms]", diskDelays(t, m))
}
