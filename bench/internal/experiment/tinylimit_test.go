package experiment

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results/warning"
)

func TestWarningOfTinyLimits(t *testing.T) {
	for source, want := range map[string]bool{
		"fixed: {batch-size: 64}":                       true,
		"fixed: {batch-size@1: 64}":                     true,
		"fixed: {append-size: 64}":                      true,
		"vary: {batch-size: [64, 1MiB]}":                true,
		"vary: {batch-size: [16, 64]}":                  false,
		"fixed: {batch-count: 64}":                      false,
		"fixed: {batch-size: 512, value-size: 8-1KiB}":  false,
		"fixed: {append-size: 32KiB, value-size: 1MiB}": false,
	} {
		e, err := Parse([]byte("name: x\n"+source), "x.yaml", NewRegistry())
		require.NoError(t, err, source)
		m, err := Expand(e)
		require.NoError(t, err, source)
		assert.Equal(t, want, m.Warnings.Has(warning.TinyLimit), source)
	}
}
