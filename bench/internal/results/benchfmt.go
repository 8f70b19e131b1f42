package results

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// writeResults writes a run's valid measured trials in Go's benchmark format, for
// benchstat. Baselines come first, since benchstat compares with the first value of an
// axis. Commit, time and seed are comments: as configuration they would split its tables.
func writeResults(w io.Writer, run *Run) error {
	var b strings.Builder
	e := &run.Environment
	fmt.Fprintf(&b, "# raftbench run %s of experiment %s\n", run.ID, run.Experiment.Name)
	fmt.Fprintf(&b, "# commit %s dirty %s\n", e.Commit, e.Dirty)
	fmt.Fprintf(&b, "# started %s seed %d\n", run.Started.UTC().Format(time.RFC3339), run.Seed)
	fmt.Fprintf(&b, "goos: %s\ngoarch: %s\npkg: raftlab/bench\n", e.OS, e.Arch)
	if e.CPU != Unavailable {
		fmt.Fprintf(&b, "cpu: %s\n", e.CPU)
	}
	b.WriteString("Unit ops/s better=higher\n")
	mixed := slices.ContainsFunc(run.Variants, func(v Variant) bool { return v.Mixed() })
	for _, m := range Metrics {
		byOperation := m.Operation() != AllOperations
		switch {
		case byOperation && !mixed:
		case !m.HigherIsBetter:
			fmt.Fprintf(&b, "Unit %s better=lower\n", m.Key)
		case byOperation:
			fmt.Fprintf(&b, "Unit %s better=higher\n", m.Key)
		}
	}
	for _, baselines := range []bool{true, false} {
		for _, v := range run.Variants {
			for _, t := range run.TrialsOf(v.ID, TrialMeasured) {
				if v.Baseline == baselines && t.Outcome == OutcomeOK && t.Operations > 0 {
					writeResult(&b, run, &v, t)
				}
			}
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func writeResult(b *strings.Builder, run *Run, v *Variant, t *Trial) {
	fmt.Fprintf(b, "%s %d", benchmarkName(run, v), t.Operations)
	value := func(x float64, unit string) {
		fmt.Fprintf(b, " %s %s", strconv.FormatFloat(x, 'f', -1, 64), unit)
	}
	value(1e9/t.OpsPerS, "ns/op")
	for _, m := range Metrics {
		x, ok := m.Value(t)
		switch {
		case !ok, m.Key == MetricFailedOps && t.DowntimeNs == 0, m.Key == MetricBytesPerSecond && x == 0:
		case t.Censored(m.Key): // benchstat would compare a lower bound as if it were exact
		case m.Operation() != AllOperations && !v.Mixed():
		case m.Key == MetricBytesPerSecond: // benchfmt itself knows that more is better
			value(x, "B/s")
		default:
			value(x, m.Key)
		}
	}
	b.WriteByte('\n')
}

// benchmarkName is BenchmarkPut/topology=processes/clients=16-2, with the axes in the
// experiment's order: benchstat makes columns and filters of them.
func benchmarkName(run *Run, v *Variant) string {
	op := cmp.Or(v.Config["op"], "put")
	var b strings.Builder
	b.WriteString("Benchmark" + strings.ToUpper(op[:1]) + op[1:])
	keys := slices.Clone(run.Experiment.Axes)
	for _, key := range slices.Sorted(maps.Keys(v.Params)) {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	harmless := strings.NewReplacer("/s", "ps", "/", "_", " ", "_") // others would split the name
	for _, key := range keys {
		if value, ok := v.Params[key]; ok && key != "op" {
			b.WriteString("/" + key + "=" + harmless.Replace(value))
		}
	}
	if v.Role == RoleAA {
		b.WriteString("/arm=aa")
	}
	fmt.Fprintf(&b, "-%d", run.Environment.GOMAXPROCS)
	return b.String()
}
