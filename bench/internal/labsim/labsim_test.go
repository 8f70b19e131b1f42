// Package labsim runs raftbench's whole command line on simulated stores in fake time, and compares what it says with
// the truth about them.
package labsim

import (
	"bytes"
	"encoding/json"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/raftbench"
	"raftlab/internal/cli"
	"raftlab/internal/timer"
)

// outcome is all that a command leaves to people and programs.
type outcome struct {
	code           int
	stdout, stderr string
	results        []experimentResult // of each experiment
	elapsed        time.Duration
}

type experimentResult struct {
	Gate       analysis.GateStatus
	Violations []string
	analysis.Summary
}

// runCommand runs raftbench on stores that behave as told.
func runCommand(t *testing.T, truth groundTruth, seed uint64, args string) (o outcome) {
	t.Helper()
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		current = &simulation{groundTruth: truth, random: rand.New(rand.NewPCG(seed, 0)), begin: begin}
		var stdout, stderr bytes.Buffer
		line := append(strings.Fields("raftbench run --no-profiles --set target=sim --seed 1"), strings.Fields(args)...)
		o.code = raftbench.Run(timer.WithFakeTime(t.Context()), line, &stdout, &stderr)
		o.stdout, o.stderr, o.elapsed = stdout.String(), stderr.String(), time.Since(begin)
	})
	files, _ := filepath.Glob("profiles/*/results.json")
	for _, f := range files {
		var a experimentResult
		text, err := os.ReadFile(f)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, &a))
		o.results = append(o.results, a)
	}
	return o
}

func TestMain(m *testing.M) {
	cli.IgnoreSIGPIPE() // starts the runtime's goroutine for signals, which no bubble may have
	os.Exit(m.Run())
}

// TestLab: stores with known behaviour get the right exit status, answers for programs, and advice.
func TestLab(t *testing.T) {
	large := map[string]float64{"cache=large": math.Log(1.3)}
	for _, c := range []struct {
		name   string
		truth  groundTruth
		args   string
		code   int
		kind   analysis.ResultKind
		advice string // a part of the report
	}{
		{"a faster value", groundTruth{Effects: large, Spread: 0.01}, "quick --set op=put --set clients=4 --vary cache=off,large", 0, analysis.UseBest, "Use cache large: .* more than cache off"},
		{"a ranking", groundTruth{Effects: map[string]float64{"cache=large": 0.5, "shards=4": -0.6}, Spread: 0.01}, "settings --set clients=4 --vary cache=off,small,large --vary shards=1,4", 0, analysis.Ranking, "Avoid shards 4. Try cache large: |Try cache large: .* Avoid shards 4."},
		{"a gate above its limit", groundTruth{Effects: map[string]float64{"build=new": -0.4}}, "quick --set op=put --set clients=4 --vary build=old,new --max-regression 5%", 3, analysis.KeepBaseline, "=> REGRESSION: "},
		{"a gate below its limit", groundTruth{}, "quick --set op=put --set clients=4 --vary build=old,new --max-regression 20%", 0, "", "=> PASSED: a loss of more than 20 % is ruled out"},
		{"lost writes", groundTruth{LosesWrites: "cache=large"}, "quick --set op=put --set clients=4 --vary cache=off,large", 1, "", "!! VIOLATION: cache=large.* but a put of it was acknowledged"},
		{"failing operations", groundTruth{ErrorRate: 0.01}, "quick --set op=put --set clients=4", 0, analysis.SingleVariant, "it failed"},
		{"a value that does not start", groundTruth{FailsToStart: "cache=large"}, "quick --set op=put --set clients=4 --vary cache=off,large", 0, analysis.KeepBaseline, "Keep cache off: target sim: it broke with cache large"},
		{"an objective", groundTruth{}, "quick --set op=put --set clients=64 --slo p99<200ms", 0, analysis.MaxRate, " [789][0-9]? operations a second keep p99"},
		{"an objective on a disk that stalls", groundTruth{Throughput: 500, PeriodicStall: 250 * time.Millisecond}, "quick --set op=put --set clients=16 --slo p99<50ms", 3, analysis.MaxRate, "No rate is low enough: .* % of the operations took longer, up to 2.. ms, as when a disk or the machine stalls. [0-9]+ operations a second keep p99 below [1-3][0-9]+ms"},
		{"an objective beyond the reach of its clients", groundTruth{RoundTrip: 50 * time.Millisecond}, "quick --set op=put --set clients=4 --slo p99<400ms", 0, analysis.MaxRate, " [89][0-9] operations a second keep .*The search raised clients from 4 to (16|64), "},
		{"an objective that is missed", groundTruth{}, "quick --set op=put --set clients=64 --slo p50<1ns", 3, analysis.MaxRate, "p50 below 1ns: No rate is low enough: "},
		{"a queue near its limit", groundTruth{}, "quick --set op=put --set clients=64 --set rate=95", 0, analysis.Inconclusive, "=> Too short to tell: up to now, p99 "},
		{"a job on a timer", groundTruth{Throughput: 500, PeriodicStall: 300 * time.Millisecond}, "quick --set op=put --set clients=64 --set rate=50", 0, analysis.SingleVariant, "=> p99 2[2-7]. ms"},
		{"puts that get slower with the keys", groundTruth{Throughput: 500, DoublingKeys: 1000}, "quick --set op=put --set clients=4 --set keys=2000", 0, analysis.SingleVariant, "=> 1[67]. puts a second"},
		{"keys that take long to write", groundTruth{}, "quick --set op=get --set clients=4 --set keys=1500", 0, analysis.SingleVariant, "Server uptime was 1[5-9].* => [0-9]+ gets a second"},
		{"two experiments, the first is bad", groundTruth{LosesWrites: "cache=large", HealsAfter: 25 * time.Second}, "quick quick --set op=put --set clients=4 --vary cache=off,large", 1, "", "Question 1: VIOLATION: .* ok Question 2: "},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.truth.Throughput == 0 {
				c.truth.Throughput = 100
			}
			o := runCommand(t, c.truth, 1, c.args)
			t.Logf("exit %d after %v\n%s\n%s", o.code, o.elapsed, o.stderr, o.stdout)
			assert.Equal(t, c.code, o.code)
			assert.Contains(t, string(o.results[0].Results[0].Kind), string(c.kind))
			assert.Regexp(t, c.advice, strings.Join(strings.Fields(o.stdout), " "))
		})
	}
}
