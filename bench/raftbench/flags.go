package raftbench

import (
	"cmp"
	"encoding/csv"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

// expand applies the flags to an experiment and expands it.
func (f *runFlags) expand(cmd *cobra.Command, name string) (*experiment.Experiment, *experiment.Matrix, error) {
	e, err := experiment.Load(name)
	if err != nil {
		return nil, nil, err
	}
	if err := f.applyTo(e, cmd.Flags().Changed); err != nil {
		return nil, nil, err
	}
	durationAsked := cmd.Flags().Changed("duration") || e.IsExplicit("duration")
	if e.IsExplicit("rate") && e.HasRate() && !durationAsked {
		// At a fixed rate queues grow for seconds, and servers have periodic work.
		e.Measure.Extend(2*time.Second, 25*time.Second)
		e.SkipAA = true
	}
	m, err := experiment.Expand(e)
	if err != nil {
		return nil, nil, err
	}
	for _, v := range m.Variants {
		if err := driver.Lookup(v.Settings.Target).ValidateEndpoints(f.endpoints); err != nil {
			return nil, nil, err
		}
	}
	if name := m.Variants[0].Settings.Target; driver.LookupSystem(name) != nil && !slices.Contains(m.Axes, "target") {
		e.Question = strings.Replace(e.Question, "raftkv", name, 1)
	}
	return e, m, cmp.Or(f.checkEffect(cmd, m), f.checkPods(m), checkOperation(e.Metric, m))
}

// applyTo applies the flags to an experiment.
func (f *runFlags) applyTo(e *experiment.Experiment, changed func(flag string) bool) error {
	if err := f.checkTwice(); err != nil {
		return err
	}
	for _, s := range f.set {
		key, value, ok := strings.Cut(s, "=")
		if !ok {
			return cli.Usagef("--set %q is not SETTING=VALUE", s)
		}
		if err := e.Set(key, value); err != nil {
			return err
		}
	}
	var compared []experiment.Field // the first values of --vary
	for _, s := range f.vary {
		key, list, ok := strings.Cut(s, "=")
		if !ok || list == "" {
			return cli.Usagef("--vary %q is not SETTING=A,B", s)
		}
		reader := csv.NewReader(strings.NewReader(list))
		reader.LazyQuotes = true
		values, err := reader.Read()
		if err != nil {
			return cli.Usagef("--vary %s: %w", s, err)
		}
		if err := e.SetVary(key, values); err != nil {
			return err
		}
		compared = append(compared, experiment.Field{Key: key, Value: values[0]})
	}
	if len(compared) > 0 && f.maxRegression != "" {
		e.Baseline = compared[:1]
	}
	if len(f.endpoints) > 0 {
		if err := e.SetExternal(); err != nil {
			return err
		}
	}
	if changed("duration") {
		e.Measure.Duration = f.duration
	}
	if changed("warmup") {
		e.Measure.Warmup, e.Measure.FixedWarmup = f.warmup, true
	}
	if changed("repetitions") {
		e.Measure.Repetitions = f.repetitions
	}
	blocksAsked := changed("repetitions") || e.IsExplicit("repetitions")
	if err := f.gate(e, blocksAsked); err != nil {
		return err
	}
	if changed("profile-duration") {
		if e.Measure.ProfileDuration = f.profileDuration; f.noProfiles || f.sloText != "" {
			return cli.Usagef("--profile-duration %v has no effect on a run without profiles", f.profileDuration)
		}
	}
	if err := setting.Validate(&e.Measure); err != nil {
		return err
	}
	var err error
	if f.metric != "" {
		if e.Metric, err = results.ParseMetric(f.metric); err != nil {
			return cli.Usagef("--%w", err)
		}
	}
	switch {
	case f.sloText == "":
		return nil
	case f.metric != "":
		return cli.Usagef("--metric %s has no effect on --slo, which names its own", f.metric)
	}
	if f.slo, err = results.ParseSLO(f.sloText); err != nil {
		return err
	}
	return experiment.PrepareSearch(e, f.slo, changed("duration") || e.IsExplicit("duration"), blocksAsked)
}

// checkEffect refuses flags without effect on the run.
func (f *runFlags) checkEffect(cmd *cobra.Command, m *experiment.Matrix) error {
	var external, starts, compares, raftkv bool
	for _, v := range m.Variants {
		external = external || v.Settings.Cluster.Topology == cluster.External
		starts = starts || v.Settings.StartsServer()
		compares = compares || v.Role == results.RoleMeasured && v.BaselineID != ""
		raftkv = raftkv || v.Settings.Target == results.TargetRaftkv
	}
	switch {
	case len(f.endpoints) == 0 && external:
		return cli.Usagef("topology external needs --endpoints")
	case slices.Contains(m.Axes, results.ServerBinKey) && !starts:
		return cli.Usagef("server-bin is an axis, but no variant starts a server; topology processes does")
	case f.maxRegression != "" && !compares:
		return cli.Usagef("--max-regression has nothing to compare: " +
			"give --vary SETTING=A,B with values that differ in effect")
	}
	for _, name := range []string{"tls-cert", "tls-key", "tls-ca"} { // from the environment they are for raftkv too
		if flag := cmd.Flags().Lookup(name); flag.Changed && (len(f.endpoints) == 0 || !raftkv) {
			return cli.Usagef("--%s %s has no effect without raftkv at --endpoints; "+
				"--set tls=on gives raftbench's own nodes TLS", name, flag.Value)
		}
	}
	return nil
}

// checkOperation rejects a metric of an operation type, such as put-p99, if a load has no such operations.
func checkOperation(metric string, m *experiment.Matrix) error {
	decides := results.MetricByKey(metric)
	op := decides.Operation()
	if op == results.AllOperations {
		return nil
	}
	for _, v := range m.Variants {
		if v.Settings.Op != op && !v.Mixed() {
			return cli.Usagef("%s needs %ss in every load, but one has op=%s: use --set op=%s, or --set op=mixed "+
				"with a read-ratio above 0 and below 1", decides.Name, op, v.Settings.Op, op)
		}
	}
	return nil
}

// checkTwice refuses a setting in two flags: only one could count.
func (f *runFlags) checkTwice() error {
	first := map[string]string{}
	for i, s := range slices.Concat(f.set, f.vary) {
		flag := "--set " + s
		if i >= len(f.set) {
			flag = "--vary " + s
		}
		key, _, _ := strings.Cut(s, "=")
		if first[key] != "" {
			return cli.Usagef("%s contradicts %s: name a setting once", flag, first[key])
		}
		first[key] = flag
	}
	return nil
}

// checkPods refuses contradictory flags and topologies of pods.
func (f *runFlags) checkPods(m *experiment.Matrix) error {
	inPods := 0
	for i := range m.Variants {
		if m.Variants[i].Settings.Cluster.Topology == cluster.Kubernetes {
			inPods++
		}
	}
	switch {
	case inPods > 0 && inPods < len(m.Variants):
		return cli.Usagef("topology kubernetes cannot be compared with others in one run: " +
			"the load comes from another machine")
	case inPods > 0 && f.image == "":
		return cli.Usagef("topology kubernetes needs --image; `make image PUSH=REF` builds one")
	case inPods == 0 && f.image != "":
		return cli.Usagef("--image %s needs --set topology=kubernetes", f.image)
	}
	return nil
}

// maxGateRepetitions limits a regression gate, unless --repetitions or the user's file does.
const maxGateRepetitions = 140

// gate applies --max-regression. Such a run ends early, and measures only what it compares.
func (f *runFlags) gate(e *experiment.Experiment, limited bool) (err error) {
	if f.maxRegression == "" {
		return nil
	}
	f.regressionLimit, err = parseFraction("max-regression", f.maxRegression)
	switch {
	case err != nil:
		return err
	case f.sloText != "":
		return cli.Usagef("--max-regression has no effect on --slo, which stops by itself")
	case len(f.vary) == 0:
		return cli.Usagef("--max-regression %s needs --vary SETTING=OLD,NEW", f.maxRegression)
	case limited && e.Measure.Repetitions < stats.MinRepetitions:
		return cli.Usagef("--max-regression needs at least %d --repetitions, not %d", stats.MinRepetitions, e.Measure.Repetitions)
	}
	if !limited {
		e.Measure.Repetitions = maxGateRepetitions
	}
	e.MeasureEcho, e.SkipAA, f.noProfiles = false, true, true
	return nil
}

// parseFraction reads 5% or 0.05.
func parseFraction(name, value string) (float64, error) {
	number, percent := strings.CutSuffix(value, "%")
	x, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if percent {
		x /= 100
	}
	if err != nil || !(x > 0 && x < 1) {
		return 0, cli.Usagef("%s %q is not a share between 0 and 1, such as 5%% or 0.05", name, value)
	}
	return x, nil
}
