package analysis

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// Runs are compared relative to bare gRPC: the machine of the later one is twice as fast. A variant with other
// settings doesn't count.
func TestChangeSince(t *testing.T) {
	run := func(speed, first, second float64, keys string) *results.Run {
		variants := []results.Variant{
			variant("v01", "clients=1", results.RoleMeasured, "", "v04"),
			variant("v02", "clients=16", results.RoleMeasured, "", "v04"),
			variant("v03", "clients=64", results.RoleMeasured, "", "v04"),
			variant("v04", "target=echo", results.RoleEcho, "", ""),
		}
		for i := range variants { // the other build lacks a setting
			variants[i].Config = map[string]string{"keys": "100", keys: "", results.ServerBinKey: fmt.Sprint(speed)}
		}
		variants[2].Config["keys"] = keys
		ops := []float64{1000, 1010, 990, 1005, 995}
		return synthetic(nil, variants, map[string][]float64{
			"v01": scaled(speed*first, ops), "v02": scaled(speed*second, ops), "v03": scaled(speed/9, ops), "v04": scaled(speed, ops),
		})
	}
	mean, lowest := ChangeSince(run(1, 0.5, 0.5, "1"), run(2, 0.45, 0.4, "2"))
	assert.InDelta(t, math.Sqrt(0.9*0.8), mean, 1e-9)
	assert.InDelta(t, 0.8, lowest, 1e-9)
	mean, _ = ChangeSince(run(1, 1, 1, "1"), synthetic(nil, nil, nil))
	assert.True(t, math.IsNaN(mean), "nothing in common")
}
