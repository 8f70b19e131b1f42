package experiment

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// Advice must hold for the stack that users have. Only a variant whose name says so may use raftlab's
// own code instead, and nothing is compared with such a variant.
func TestBuiltInExperimentsUseGRPCGo(t *testing.T) {
	for _, name := range Names() {
		own := map[string]string{"calls": results.CallsUnaryRaw, "grpc-server": "inline", "codec": "zero-copy"}
		switch name {
		case "load", "quick": // they state throughput, and give no advice
			continue
		case "throughput", "grpc-stack": // they compare clients and servers, and leave the peers as they are
			delete(own, "codec")
		}
		for _, v := range mustExpand(t, mustLoad(t, name)).Measured() {
			for key, value := range own {
				if v.Settings.Uses(key) && v.Config[key] == value {
					assert.True(t, v.Params[key] == value && !v.Baseline, "%s: %s has %s=%s", name, v.Name, key, value)
				}
			}
		}
	}
}

func TestStackOfBuiltInExperimentCanBeChanged(t *testing.T) {
	registerSystems(t)
	for line, want := range map[string][]string{
		"storage calls=unary-raw grpc-server=inline":   {"unary-raw inline"},
		"storage grpc-server=grpc-go,inline":           {"unary grpc-go", "unary inline"},
		"settings-short calls=unary,batched":           {"unary grpc-go", "batched grpc-go"},
		"value-size endpoints":                         {"unary "},
		"value-size target=mystore":                    {" "},
		"value-size target=raftkv,mystore":             {"unary-raw grpc-go", " "},
		"value-size calls=unary target=raftkv,mystore": {"unary grpc-go", " "},
	} {
		args := strings.Fields(line)
		m, err := expandWith(t, args[0], args[1:]...)
		require.NoError(t, err, line)
		var stacks []string
		for _, v := range m.Variants {
			if stack := v.Config["calls"] + " " + v.Config["grpc-server"]; !slices.Contains(stacks, stack) {
				stacks = append(stacks, stack)
			}
		}
		assert.Equal(t, want, stacks, line)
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
