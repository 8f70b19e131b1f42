package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
)

func TestPreloadHasAsManyClientsAsFitIntoAnAppend(t *testing.T) {
	for settings, want := range map[string]int{
		"value-size: 944":                          256,
		"value-size: 944, max-message-size: 64KiB": 32,
		"value-size: 64KiB":                        16,
	} {
		source := "name: x\nfixed: {keys: 100, " + settings + "}"
		e, err := experiment.Parse([]byte(source), "x.yaml", experiment.NewRegistry())
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		assert.Equal(t, want, preloadClients(m.Variants[0].Spec()), settings)
	}
}
