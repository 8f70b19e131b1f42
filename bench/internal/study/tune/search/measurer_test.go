package search

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// noiseStep is the length of a slice in testdata/noise.txt.
const noiseStep = 18 * time.Millisecond

// startDeviation is the standard deviation of the score between starts of one configuration.
const startDeviation = 0.015

// readNoise returns the recorded speed of a machine in each slice, relative to its mean.
func readNoise(t *testing.T) []float64 {
	t.Helper()
	text, err := os.ReadFile("testdata/noise.txt")
	if err != nil {
		t.Fatal(err)
	}
	var noise []float64
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		for field := range strings.FieldsSeq(line) {
			percent, err := strconv.ParseFloat(field, 64)
			if err != nil {
				t.Fatal(err)
			}
			noise = append(noise, percent/100)
		}
	}
	return noise
}

// simulatedMeasurer measures clusters of known speed in virtual time, on a machine that replays
// recorded noise.
type simulatedMeasurer struct {
	scenario
	noise  []float64
	random *rand.Rand
	// step is the position in noise.
	step int
	// fails, if set, returns the failure of a cluster.
	fails   func(StageKind, Config) error
	stages  []Stage
	elapsed time.Duration
}

func newSimulatedMeasurer(sc scenario, noise []float64, seed uint64) *simulatedMeasurer {
	random := rand.New(rand.NewPCG(seed, 1))
	return &simulatedMeasurer{scenario: sc, noise: noise, random: random, step: random.IntN(len(noise))}
}

func (m *simulatedMeasurer) Measure(_ context.Context, stage Stage) (Outcome, error) {
	m.stages = append(m.stages, stage)
	n := len(stage.Configs)
	var overhead time.Duration
	for range n {
		overhead += time.Duration(float64(m.overhead) * (0.8 + 0.4*m.random.Float64()))
	}
	m.step += int(overhead / noiseStep)
	steps := int(max(stage.Measurement, m.trial, defaultMinMeasurement) / noiseStep)

	work := make([]float64, n)
	run := func(cluster int) {
		work[cluster] += m.noise[m.step%len(m.noise)]
		m.step++
	}
	if m.trial > 0 {
		for i := range n * steps {
			run(i / steps)
		}
	} else {
		for range steps {
			for _, cluster := range m.random.Perm(n) {
				run(cluster)
			}
		}
	}

	outcome := Outcome{Elapsed: overhead + time.Duration(n*steps)*noiseStep, Overhead: overhead}
	for i, c := range stage.Configs {
		throughput := 20000 * m.truth(c) * work[i] / float64(steps)
		luck := cmp.Or(m.deviation, startDeviation) * m.random.NormFloat64()
		measurement := Measurement{Score: math.Log(throughput) + luck}
		if m.fails != nil {
			measurement.Failure = m.fails(stage.Kind, c)
			measurement.Unsafe = errors.Is(measurement.Failure, errLostWrite)
		}
		outcome.Measurements = append(outcome.Measurements, measurement)
	}
	m.elapsed += outcome.Elapsed
	return outcome, nil
}

// bestMeasured returns the highest true gain among the configurations that were measured.
func (m *simulatedMeasurer) bestMeasured() float64 {
	best := 0.0
	for _, stage := range m.stages {
		for _, c := range stage.Configs {
			best = max(best, m.truth(c))
		}
	}
	return best
}
