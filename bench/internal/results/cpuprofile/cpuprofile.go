// Package cpuprofile reads CPU profiles in the format of pprof. It summarizes them by function and
// by layer, and scales them to a unit of work.
package cpuprofile

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/google/pprof/profile"

	"raftlab/bench/internal/results"
	"raftlab/internal/process"
)

const (
	// minCumulativeShare is the share of the samples from which a summary lists a function that never
	// ran itself.
	minCumulativeShare = 0.01
	// minWrappedShare is the share of a function's samples that one callee must have for the function
	// to count as a wrapper.
	minWrappedShare = 0.9
)

// plumbing holds the prefixes of functions that many unrelated call paths share, so that their cumulative
// time says little. They count as wrappers, and their callers stand in for them.
var plumbing = []string{"internal/", "syscall.", "sync.(*WaitGroup).Go", "runtime.systemstack", "runtime.mcall"}

// The indexes of the values of a sample in a Go CPU profile.
const (
	countIndex = iota
	nanosIndex
)

// Profile is a CPU profile of a Go program. Its methods don't modify it.
type Profile struct{ parsed *profile.Profile }

// Parse parses a CPU profile, which may be compressed. It fails for other kinds of profiles.
func Parse(data []byte) (*Profile, error) {
	p, err := profile.ParseData(data)
	if err != nil {
		return nil, err
	}
	types := p.SampleType
	if len(types) != 2 || types[countIndex].Type != "samples" || types[nanosIndex].Unit != "nanoseconds" {
		return nil, errors.New("not a CPU profile of a Go program")
	}
	if p.DurationNanos <= 0 {
		return nil, fmt.Errorf("the profile has a duration of %d ns", p.DurationNanos)
	}
	return &Profile{parsed: p}, nil
}

// Summarize counts the samples by layer and by function. It leaves Dir and Shared to the caller.
func (p *Profile) Summarize() *results.CPUProfile {
	summary := &results.CPUProfile{
		DurationS: float64(p.parsed.DurationNanos) / 1e9,
		Layers:    map[results.Layer]int64{},
	}
	type call struct{ caller, callee string }
	flat := map[string]int64{}
	cumulative := map[string]int64{}
	calls := map[call]int64{}
	for _, sample := range p.parsed.Sample {
		count := sample.Value[countIndex]
		stack := stackOf(sample)
		summary.Samples += count
		summary.CPUS += float64(sample.Value[nanosIndex]) / 1e9
		summary.Layers[layerOf(stack)] += count
		callee := ""
		for i, name := range stack {
			if i == 0 {
				flat[name] += count
			}
			if slices.Index(stack, name) == i { // a recursive function counts once
				cumulative[name] += count
				calls[call{caller: name, callee: callee}] += count
			}
			if !hasAnyPrefix(name, plumbing) {
				callee = name
			}
		}
	}

	isWrapper := map[string]bool{}
	for c, count := range calls {
		if c.callee != "" && float64(count) >= minWrappedShare*float64(cumulative[c.caller]) {
			isWrapper[c.caller] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cumulative)) {
		if flat[name] > 0 || float64(cumulative[name]) >= minCumulativeShare*float64(summary.Samples) {
			summary.Functions = append(summary.Functions, results.ProfileFunction{
				Name:       name,
				Flat:       flat[name],
				Cumulative: cumulative[name],
				Wrapper:    isWrapper[name] || hasAnyPrefix(name, plumbing),
			})
		}
	}
	return summary
}

// stackOf returns the names of a sample's functions, including inlined ones, from the innermost.
func stackOf(sample *profile.Sample) []string {
	var stack []string
	for _, location := range sample.Location {
		for _, line := range location.Line {
			if line.Function != nil {
				stack = append(stack, strings.ReplaceAll(line.Function.Name, process.Module+"/", own+"/"))
			}
		}
	}
	return stack
}

// WritePerUnit writes a profile of the CPU time per unit of work, for a process that completed rate
// units per second. rate must be positive.
//
// The difference between two such profiles, as pprof's -diff_base shows it, is what one unit costs
// more. The difference between the originals would mostly reflect their durations and throughputs.
func (p *Profile) WritePerUnit(w io.Writer, rate float64) error {
	units := rate * float64(p.parsed.DurationNanos) / 1e9
	scaled := p.parsed.Copy()
	scaled.SampleType = scaled.SampleType[nanosIndex:]
	scaled.DurationNanos = 0

	// A sample may shrink to a few nanoseconds. Profile.Scale would round all of them in the same
	// direction, so the rounding error is carried over to the next sample instead.
	carry := 0.0
	for _, sample := range scaled.Sample {
		exact := float64(sample.Value[nanosIndex])/units + carry
		rounded := math.Floor(exact)
		carry = exact - rounded
		sample.Value = []int64{int64(rounded)}
	}
	return scaled.Write(w)
}
