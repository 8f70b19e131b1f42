package labsim

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
)

// TestRandomLab runs random commands against random stores. RAFTLAB_LAB
// raises the number of commands for nightly and release testing. Up to 5% of the confidence intervals
// may miss the true value, and up to 5% of the gates may be wrong. Everything else must always be right.
func TestRandomLab(t *testing.T) {
	commands, err := strconv.Atoi(cmp.Or(os.Getenv("RAFTLAB_LAB"), "24"))
	require.NoError(t, err)
	if testing.Short() {
		t.Skip("simulates hours of load")
	}
	first, _ := strconv.ParseUint(os.Getenv("RAFTLAB_LAB_SEED"), 10, 64)
	intervals := 0
	missed := 0
	gates := 0
	wrong := 0
	for seed := first; seed < first+uint64(commands); seed++ {
		r := rand.New(rand.NewPCG(seed, 1))
		pick := func(values ...string) string { return values[r.IntN(len(values))] }
		s := groundTruth{Throughput: 50 * math.Exp(r.Float64()), Spread: 0.05 * r.Float64(), Effects: map[string]float64{}}
		for _, value := range []string{"build=new", "cache=small", "cache=large", "shards=4"} {
			s.Effects[value] = 0.3 * r.NormFloat64() * float64(r.IntN(2))
		}
		if r.IntN(8) == 0 {
			s.LosesWrites = pick("build=new", "cache=large")
		}
		args := pick("quick --set op=put", "quick --set op=mixed") +
			" --set clients=" + pick("1", "4", "16") + " --vary build=old,new"
		gate := r.IntN(4) == 0
		if gate {
			args += " --max-regression 10%"
		} else {
			args += pick("", " --vary cache=off,small,large --vary shards=1,4")
		}
		o := runCommand(t, s, seed, args)
		name := fmt.Sprintf("seed %d: %s\n%+v\nexit %d\n%s%s", seed, args, s, o.code, o.stderr, o.stdout)
		if !assert.Len(t, o.results, 1, name) {
			continue
		}
		speed := map[string]float64{}
		a := o.results[0]
		for _, v := range a.Variants {
			sum := 0.0
			for value, effect := range s.Effects {
				if key, value, _ := strings.Cut(value, "="); v.Variant.Config[key] == value {
					sum += effect
				}
			}
			speed[v.Variant.ID] = math.Exp(sum)
		}
		switch {
		case len(a.Violations) > 0:
			assert.NotEmpty(t, s.LosesWrites, name)
			assert.Equal(t, 1, o.code, name)
			continue
		case gate:
			gates++
			worse := s.Effects["build=new"] < -math.Log(1.1)
			if a.Gate == answer.GatePassed && worse || a.Gate == answer.GateRegression && s.Effects["build=new"] >= 0 {
				wrong++
				t.Log(name)
			}
			exitCodes := map[answer.GateStatus]int{answer.GateRegression: 3, answer.GateInconclusive: 4}
			assert.Equal(t, exitCodes[a.Gate], o.code, name)
			continue
		}
		assert.Zero(t, o.code, name)
		for _, result := range a.Results {
			held := true
			for _, e := range result.Comparisons() {
				ratio := speed[e.Variant] / speed[result.Baseline]
				held = held && (!e.Ratio.HasInterval() || e.Ratio.Lo <= ratio && ratio <= e.Ratio.Hi)
			}
			if intervals++; !held {
				missed++
				t.Log(name)
			}
		}
	}
	t.Logf("%d of %d results have a confidence interval that misses the true value; %d of %d gates are wrong",
		missed, intervals, wrong, gates)
	for _, n := range [][2]int{{missed, intervals}, {wrong, gates}} {
		assert.LessOrEqual(t, float64(n[0]), 0.05*float64(n[1])+3*math.Sqrt(0.05*float64(n[1]))+1)
	}
}
