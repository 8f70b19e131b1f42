package stats

import (
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func readNoise(t *testing.T) []float64 {
	t.Helper()
	text, err := os.ReadFile("testdata/noise.txt")
	require.NoError(t, err)
	var speeds []float64
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		for word := range strings.FieldsSeq(line) {
			speed, err := strconv.ParseFloat(word, 64)
			require.NoError(t, err)
			speeds = append(speeds, speed)
		}
	}
	return speeds
}

// simulatedRun interleaves variants of known speed on a machine that replays recorded noise.
type simulatedRun struct {
	truth       []float64 // ratio of each variant to the baseline
	repetitions int
	rounds      int                      // slices per trial
	start       func(*rand.Rand) float64 // log speed of a fresh cluster
}

func (s simulatedRun) observe(noise []float64, random *rand.Rand) []Observation {
	speeds := append([]float64{1, 1}, s.truth...) // the baseline and its A/A control come first
	step := random.IntN(len(noise))
	var observations []Observation
	for block := range s.repetitions {
		clusters := make([]float64, len(speeds))
		for i, speed := range speeds {
			clusters[i] = speed * math.Exp(s.start(random))
		}
		trials := make([][]Slice, len(speeds))
		for round := range s.rounds {
			for _, i := range random.Perm(len(speeds)) {
				if !IsLargeEffect(speeds[i]) || round%3 == 0 {
					trials[i] = append(trials[i], Slice{Operations: clusters[i] * noise[step%len(noise)], Seconds: 1})
					step++
				}
			}
		}
		rates, variances := SliceRates(trials)
		for i := range speeds {
			observations = append(observations, Observation{
				Variant:     max(0, i-1),
				Block:       block,
				Value:       rates[i],
				LogVariance: variances[i],
			})
		}
	}
	return observations
}

func normalStart(stdDev float64) func(*rand.Rand) float64 {
	return func(random *rand.Rand) float64 { return stdDev * random.NormFloat64() }
}

// occasionalSlowStart makes one cluster in 20 lose up to half of its speed. Its mean is 0.
func occasionalSlowStart(random *rand.Rand) float64 {
	logSpeed := 0.015*random.NormFloat64() + 0.05*(1-math.Ln2)
	if random.IntN(20) == 0 {
		logSpeed += math.Log(1 - random.Float64()/2)
	}
	return logSpeed
}

// In at least 93% of simulated runs, all intervals hold together.
func TestPooledRatiosCoverage(t *testing.T) {
	const runs = 500
	noise := readNoise(t)
	many := []float64{0.14, 0.6, 0.6, 2.3, 0.85, 1.1, 0.93, 1.04, 0.97, 1}
	sweep := []float64{0.45, 0.72, 0.91, 0.94, 0.99, 0.95}
	for name, run := range map[string]simulatedRun{
		"many variants":      {truth: many, repetitions: 4, rounds: 45, start: normalStart(0.015)},
		"no effects":         {truth: slices.Repeat([]float64{1}, 10), repetitions: 4, rounds: 45, start: normalStart(0)},
		"uneven starts":      {truth: many, repetitions: 4, rounds: 45, start: normalStart(0.05)},
		"slow starts":        {truth: many, repetitions: 4, rounds: 45, start: occasionalSlowStart},
		"sweep":              {truth: sweep, repetitions: 3, rounds: 24, start: normalStart(0.015)},
		"two repetitions":    {truth: sweep, repetitions: 2, rounds: 36, start: normalStart(0.015)},
		"single alternative": {truth: []float64{0.95}, repetitions: 3, rounds: 24, start: normalStart(0.015)},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "sweep" {
				t.Skip("with -short, only the sweep is simulated")
			}
			var compared []int
			for i := range run.truth {
				compared = append(compared, i+1)
			}
			covered := 0
			for seed := range uint64(runs) {
				estimates := PooledRatios(run.observe(noise, rand.New(rand.NewPCG(seed, 1))), compared, Confidence)
				allHold := true
				for i, e := range estimates {
					allHold = allHold && e.Lo <= run.truth[i] && run.truth[i] <= e.Hi
				}
				if allHold {
					covered++
				}
			}
			coverage := float64(covered) / runs
			t.Logf("coverage %.1f%%", 100*coverage)
			assert.GreaterOrEqual(t, coverage, 0.93)
			assert.LessOrEqual(t, coverage, 0.995, "the intervals are needlessly wide")
		})
	}
}

// Pooling gives narrower intervals than pairing the same trials, and an erratic variant with a
// large effect doesn't widen those of the others.
func TestPooledRatiosAreNarrower(t *testing.T) {
	noise := readNoise(t)
	run := simulatedRun{truth: []float64{0.2, 1, 1, 1, 1}, repetitions: 4, rounds: 45, start: normalStart(0.015)}
	compared := []int{1, 2, 3, 4, 5}
	var pooled, paired float64
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 1))
		observations := run.observe(noise, random)
		paired += math.Log(pairedByBlock(observations, compared, Confidence)[1].MaxFactor())
		for i := range observations {
			if observations[i].Variant == 1 {
				observations[i].Value *= math.Exp(0.3 * random.NormFloat64())
			}
		}
		pooled += math.Log(PooledRatios(observations, compared, Confidence)[1].MaxFactor())
	}
	assert.Less(t, pooled, 0.95*paired)
}

func TestPooledRatiosWithTooLittleData(t *testing.T) {
	observe := func(variant, block int, value float64) Observation {
		return Observation{Variant: variant, Block: block, Value: value, LogVariance: 1e-4}
	}
	for name, observations := range map[string][]Observation{
		"none":       nil,
		"one block":  {observe(0, 0, 100), observe(0, 0, 101), observe(0, 0, 99), observe(1, 0, 90)},
		"one degree": {observe(0, 0, 100), observe(1, 0, 90), observe(0, 1, 101), observe(1, 1, 92)},
		"no common block": {
			observe(0, 0, 100), observe(0, 0, 101), observe(0, 1, 100), observe(0, 1, 99),
			observe(1, 2, 90), observe(1, 2, 91), observe(1, 3, 90),
		},
		"no baseline": {observe(1, 0, 90), observe(1, 0, 91), observe(1, 1, 90), observe(1, 1, 92)},
	} {
		assert.False(t, PooledRatios(observations, []int{1}, Confidence)[0].HasInterval(), name)
	}
}

// A stall counts in full, and makes its trial less precise.
func TestSliceRates(t *testing.T) {
	steady := slices.Repeat([]Slice{{Operations: 100, Seconds: 1}}, 4)
	stalled := append(slices.Clone(steady[:3]), Slice{Operations: 100, Seconds: 5})
	rates, variances := SliceRates([][]Slice{steady, stalled})
	assert.Equal(t, []float64{100, 50}, rates)
	assert.Positive(t, variances[0], "identical slices must not make a trial look exact")
	assert.Greater(t, variances[1], variances[0])
}
