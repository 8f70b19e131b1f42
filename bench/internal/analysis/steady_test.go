package analysis

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// drifting makes a run of two variants in 6 blocks. Their speed changes by a share over 10
// intervals, and neighbouring intervals share most of their noise.
func drifting(change map[string]float64, rate string) *results.Run {
	r := rand.New(rand.NewPCG(1, 2))
	run := &results.Run{Variants: []results.Variant{variant("v01", "a=1", results.RoleMeasured, "", ""), variant("v02", "a=2", results.RoleMeasured, "v01", "")}}
	for i := range run.Variants {
		v := &run.Variants[i]
		v.Config = map[string]string{"rate": rate}
		for repetition := range 6 {
			t := results.Trial{Variant: v.ID, Repetition: repetition + 1, Kind: results.TrialMeasured, Outcome: results.OutcomeOK, WindowS: 1}
			noise := 0.0
			for k := range 10 {
				noise = 0.8*noise + 0.03*r.NormFloat64()
				speed := (1 + change[v.ID]*float64(k)/9) * (1 + noise)
				p := results.Point{OffsetS: float64(k) / 10, Operations: 1000, P50Ns: int64(1e6 / speed)}
				if rate == "0" {
					p.Operations = uint64(1000 * speed)
				}
				t.Series = append(t.Series, p)
			}
			t.Series = append(t.Series, results.Point{OffsetS: 1, Operations: 1}) // the drain
			run.Trials = append(run.Trials, t)
		}
	}
	return run
}

func TestAuditSteady(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change map[string]float64
		want   string // begins the only warning
	}{
		{"no trend", nil, ""},
		{"all rise", map[string]float64{"v01": 0.5, "v02": 0.5}, "rates were not steady: 2"},
	} {
		for _, rate := range []string{"0", "1000"} {
			run := drifting(tt.change, rate)
			got := auditSteady(run)
			if (tt.want == "") != (len(got) == 0) || tt.want != "" && !strings.HasPrefix(got[0].Text, tt.want) {
				t.Errorf("%s, rate %s: warnings %q, want %q", tt.name, rate, got, tt.want)
			}
			change := Drift(run)
			assert.Equal(t, tt.want == "", IsSteady(change), "%s, rate %s", tt.name, rate)
			assert.Equal(t, tt.change != nil, change.Center > 1.1, "%s, rate %s: %v", tt.name, rate, change.Center)
		}
	}
	run := drifting(map[string]float64{"v01": -0.5, "v02": -0.5}, "0")
	for i := range run.Trials {
		run.Trials[i].Events = []results.Event{{Description: "kill"}}
	}
	assert.Nil(t, auditSteady(run), "events are meant to change the rate")
}
