package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
)

func TestSlowDiskIsPreloadedByMoreClients(t *testing.T) {
	for settings, want := range map[string]int{
		"disk-delay: 0s":                      16,
		"disk-delay: 10ms":                    256,
		"disk-delay: 10ms, value-size: 64KiB": 16,
	} {
		source := "name: x\nfixed: {storage: wal, keys: 100, " + settings + "}"
		e, err := experiment.Parse([]byte(source), "x.yaml", experiment.NewRegistry())
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		assert.Equal(t, want, preloadClients(m.Variants[0].Spec()), settings)
	}
}
