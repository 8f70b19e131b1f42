package experiment

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/kv/node"
	"raftlab/transport"
)

func TestDefaultsDifferFromServeOnlyInTheCodec(t *testing.T) {
	want := node.DefaultConfig()
	defaults := DefaultSettings(targets)
	assert.Equal(t, want, defaults.ServerDefaults().Node)

	assert.Equal(t, transport.CodecZeroCopy, want.Codec)
	want.Codec = transport.CodecProto
	assert.Equal(t, want, defaults.Node)
}

// A built-in experiment leaves the default cluster and client only in the variants whose names say so.
func TestBuiltInExperimentsStartFromTheDefaults(t *testing.T) {
	for _, name := range Names() {
		for _, f := range mustLoad(t, name).Fixed {
			isBatchedLoad := name == "memory" && f.Key == "calls" // unary RPCs would take too long to write its keys
			if !isBatchedLoad {
				assert.NotContains(t, []string{"topology", "nodes", "calls", "codec"}, f.Key, name)
			}
		}
	}
}

func TestBuiltInSweepsSplitTheirValues(t *testing.T) {
	for _, name := range Names() {
		e := mustLoad(t, name)
		if e.OneAtATime || !slices.Contains(e.axisKeys(), "chunk-size") {
			continue
		}
		for _, v := range mustExpand(t, e).Variants {
			s := &v.Settings
			assert.GreaterOrEqual(t, max(s.ValueSize.Max(), s.LargeValueSize), s.Node.ChunkSize, "%s: %s", name, v.Name)
		}
	}
}
