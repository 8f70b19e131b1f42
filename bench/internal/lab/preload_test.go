package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
)

func TestPreloadHasAsManyClientsAsFitIntoAnAppend(t *testing.T) {
	for settings, want := range map[string]int{
		"value-size: 256":                        256,
		"value-size: 64KiB":                      16,
		"keys: 1000000":                          1000,
		"keys: 1000000, max-message-size: 16KiB": 1000,
		"keys: 1000000, max-message-size: 16KiB, chunking: none":                    22,
		"keys: 1000000, max-message-size: 16KiB, chunking: none, append-size: 8KiB": 1000,
		"value-size: 10KiB, max-message-size: 16KiB, chunking: none":                1,
	} {
		source := "name: x\nfixed: {" + settings + "}"
		e, err := experiment.Parse([]byte(source), "x.yaml", experiment.NewRegistry())
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		assert.Equal(t, want, preloadClients(m.Variants[0].Spec(), 256), settings)
	}
}
