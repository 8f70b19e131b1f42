package analysis_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
)

// Runs are compared relative to the echo server, so it doesn't matter that the later run's machine
// is twice as fast. A variant whose settings changed is left out.
func TestChangeSince(t *testing.T) {
	runOn := func(machineSpeed, first, second float64, keys string) *results.Run {
		variants := []results.Variant{
			runtest.Variant("v01", "clients=1", "", "v04"),
			runtest.Variant("v02", "clients=16", "", "v04"),
			runtest.Variant("v03", "clients=64", "", "v04"),
			runtest.WithRole(results.RoleEcho, runtest.Variant("v04", "target=echo", "")),
		}
		for i := range variants {
			variants[i].Config = map[string]string{
				"keys":               "100",
				"only-in-" + keys:    "", // a setting that the other build doesn't know
				results.ServerBinKey: fmt.Sprint(machineSpeed),
			}
		}
		variants[2].Config["keys"] = keys
		echo := runtest.Scaled(machineSpeed, []float64{1000, 1010, 990, 1005, 995})
		return runtest.New(variants, runtest.Throughputs{
			"v01": runtest.Scaled(first, echo),
			"v02": runtest.Scaled(second, echo),
			"v03": runtest.Scaled(1.0/9, echo),
			"v04": echo,
		})
	}
	mean, lowest := analysis.ChangeSince(runOn(1, 0.5, 0.5, "1"), runOn(2, 0.45, 0.4, "2"))
	assert.InDelta(t, math.Sqrt(0.9*0.8), mean, 1e-9)
	assert.InDelta(t, 0.8, lowest, 1e-9)

	mean, _ = analysis.ChangeSince(runOn(1, 1, 1, "1"), runtest.New(nil, nil))
	assert.True(t, math.IsNaN(mean), "the runs have no variant in common")
}
