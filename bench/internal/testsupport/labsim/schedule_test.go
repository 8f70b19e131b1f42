package labsim

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/testsupport/golden"
	"raftlab/internal/testutil"
)

// trace records what a command does to the simulated stores, with a line for each point in time at
// which stores start or stop. Such a line is followed by the stores that then get operations, in
// that order. The simulation's mutex guards it.
type trace struct {
	text        strings.Builder
	first, last time.Time // of the events
	loaded      string    // the store that got the last operation, if no event followed
}

func (t *trace) add(format string, args ...any) {
	now := time.Now()
	if t.first.IsZero() {
		t.first = now
	}
	if now.Equal(t.last) {
		t.text.WriteString(", ")
	} else {
		fmt.Fprintf(&t.text, "\n%5.1fs ", now.Sub(t.first).Seconds())
	}
	fmt.Fprintf(&t.text, format, args...)
	t.last = now
	t.loaded = ""
}

func (t *trace) addLoad(store string) {
	if t.loaded == "" {
		t.text.WriteString("\n       load")
	}
	if t.loaded != store {
		t.text.WriteString(" " + store)
	}
	t.loaded = store
}

// TestSchedules compares the starts, loads and stops of each study for a fixed seed, and the
// plan that it announces, with golden files. The clients of these commands are interchangeable,
// so the order in which their goroutines run has no effect.
func TestSchedules(t *testing.T) {
	testutil.SkipIfShort(t)
	const (
		flags  = " --out run --seed 1 --set op=put --set clients=2 --set keys=2"
		quick  = "run quick --no-profiles --set target=sim"
		warmup = " --warmup 100ms"
	)
	testdata, err := filepath.Abs("testdata")
	require.NoError(t, err)
	for _, c := range []struct {
		name  string
		truth groundTruth
		args  string
	}{
		{name: "compare", args: quick + " --vary cache=off,large"},
		{name: "failure", truth: groundTruth{FailsToStart: "cache=large"}, args: quick + warmup + " --vary cache=off,large"},
		{name: "gate", args: quick + warmup + " --vary cache=large,off --max-regression 5%"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			c.truth.Throughput = 100
			c.truth.Deterministic = true
			c.truth.Spread = 0.01
			c.truth.Effects = map[string]float64{"cache=large": 0.4}
			o := runIn(t, c.truth, time.Hour, "raftbench "+c.args+flags)
			require.NotEmpty(t, current.stores, o.stderr)
			got := fmt.Sprintf("%s%s\n\nexit code %d\n", o.stderr, &current.trace.text, o.code)
			golden.Check(t, filepath.Join(testdata, "schedule-"+c.name+".txt"), got)
		})
	}
}
