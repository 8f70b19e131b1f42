package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/tune/search"
	"raftlab/bench/internal/study/tune/space"
)

// TuneOptions configures a search for the best configuration.
type TuneOptions struct {
	// Space is the set of configurations to search.
	Space *space.Space
	// Budget is the time that the whole run should take.
	Budget time.Duration
	// SLO, if not nil, is a limit on the latency in a closed loop that a configuration must meet.
	SLO *results.SLO
}

const (
	// maxTuningClusters limits a stage. More clusters would each wait too long for their next slice.
	maxTuningClusters = 16
	// minTuningClusters is what package tune requires. If fewer fit into memory, a stage is split.
	minTuningClusters = 4

	// The shortest measurements of one cluster. A latency percentile needs more time than throughput.
	minThroughputMeasurement = 400 * time.Millisecond
	minSLOMeasurement        = time.Second
	minOpenLoopMeasurement   = 2 * time.Second
	// minTailOperations is the number of operations of an open loop that must exceed its percentile.
	minTailOperations = 3
	// minOpenLoopWarmup lets the queues of an open loop build up.
	minOpenLoopWarmup = 500 * time.Millisecond
)

// tuner holds the state of one call to Tune. Its runner keeps the record of the run, and each stage is
// measured by a runner of its own; see tuningstage.go.
type tuner struct {
	*runner

	space          *space.Space
	record         *results.Tuning
	metric         *results.Metric
	deadline       time.Time
	minMeasurement time.Duration
	hasShortSlices bool

	clusters      int            // number of clusters so far
	confirmations []confirmation // in order
}

// confirmation holds the trials of a stage that measured one configuration beside the starting one.
type confirmation struct {
	config       search.Config
	start, tuned []results.Trial
}

// Tune searches for the best configuration by the experiment's metric, which must be throughput or a
// latency percentile, and confirms it on fresh clusters. opts.Matrix must be that of the space, and
// opts.SLO must be nil. The run's variants are the starting configuration and the best one, and its
// trials are those of the confirmation.
//
// If ctx is done or the search cannot continue, Tune records what is known so far, and returns it
// together with the error.
func Tune(ctx context.Context, opts Options, tuning TuneOptions) (*results.Run, error) {
	defer opts.Dir.Close()
	t := newTuner(opts, tuning)
	if err := t.begin(ctx); err != nil {
		return t.run, err
	}

	machineUsage := startCPUMonitor()
	result, err := t.search(ctx)
	err = cmp.Or(ctx.Err(), err)
	if result.Verdict != search.Unconfirmed && result.Verdict != "" {
		err = nil // an interrupt after the confirmation changes nothing
	}
	saveErr := t.recordResult(&result)
	t.auditMachine(machineUsage())

	t.run.Ended = time.Now()
	t.run.Complete = err == nil
	return t.run, cmp.Or(err, saveErr, t.Dir.WriteRun(t.run))
}

func newTuner(opts Options, tuning TuneOptions) *tuner {
	e := opts.Experiment
	start := &opts.Matrix.Variants[0]
	t := &tuner{
		space:          tuning.Space,
		metric:         results.MetricByKey(e.Metric),
		deadline:       time.Now().Add(tuning.Budget),
		minMeasurement: minThroughputMeasurement,
		record: &results.Tuning{
			Verdict:    results.TuningUnconfirmed,
			Changes:    []results.SettingChange{},
			SLO:        tuning.SLO,
			BudgetS:    tuning.Budget.Seconds(),
			Guarantees: tuning.Space.Guarantees,
			Stages:     []results.TuningStage{},
		},
	}
	for _, axis := range t.space.Axes {
		t.record.Searched = append(t.record.Searched, results.SearchedSetting{Name: axis.Key, Values: axis.Values})
	}

	switch rate := start.Settings.Load.Rate; {
	case rate > 0:
		t.minMeasurement = openLoopMeasurement(rate, t.metric.Quantile)
		e.Measure.Extend(minOpenLoopWarmup, 0)
	case tuning.SLO != nil:
		t.minMeasurement = minSLOMeasurement
	default:
		t.hasShortSlices = e.Measure.Slices != experiment.LongSlices && supportsShortSlices(&start.Settings)
	}
	if e.Measure.FixedDuration {
		t.minMeasurement = e.Measure.Duration
	}

	e.Measure.Repetitions = stats.MinRepetitions
	t.runner = newRunner(opts)
	t.run.Tuning = t.record
	t.run.TrialsPlanned = 0
	t.run.Experiment.OneAtATime = false // only the runner treats it like a ranking
	return t
}

// openLoopMeasurement returns the shortest time in which an open loop can measure a quantile. Lower
// quantiles get as much time as the p99, and the maximum as much as the p99.9.
func openLoopMeasurement(rate, quantile float64) time.Duration {
	operations := math.Round(minTailOperations / (1 - min(max(quantile, 0.99), 0.999)))
	return max(minOpenLoopMeasurement, time.Duration(operations/rate*float64(time.Second)))
}

// search determines the warm-up of the target, and spends the rest of the budget on the search.
func (t *tuner) search(ctx context.Context) (search.Result, error) {
	if err := t.determineWarmup(ctx); err != nil {
		return search.Result{}, err
	}

	space := search.Space{
		Valid: func(config search.Config) bool { return t.space.Valid(config) },
		Hints: []search.Config{t.space.Defaults()},
	}
	for _, axis := range t.space.Axes {
		space.Settings = append(space.Settings, search.Setting{Name: axis.Key, Values: axis.Values})
	}

	start := &t.Matrix.Variants[0]
	maxClusters := maxTuningClusters
	if _, memory := requiredResources(t.Matrix, []job{{}}); memory > 0 && t.groupMemory > 0 {
		maxClusters = int(min(max(t.groupMemory/memory, minTuningClusters), maxTuningClusters))
	}
	overhead := t.estimateTrial(start, 0)
	if t.needsSequentialTrials() {
		overhead += t.storeStartTime(start)
	} else {
		overhead += t.storeStartTime(start) / time.Duration(maxClusters)
	}

	left := max(time.Until(t.deadline), time.Nanosecond)
	result, err := search.Search(ctx, space, search.Options{
		Budget:          left,
		Seed:            t.Seed,
		MaxClusters:     maxClusters,
		ClusterOverhead: overhead,
		MinMeasurement:  t.minMeasurement,
	}, t)
	if tooShort, ok := errors.AsType[*search.BudgetError](err); ok {
		// The user's budget also includes the time before the search.
		tooShort.Budget = time.Duration(t.record.BudgetS * float64(time.Second))
		tooShort.Needed = (tooShort.Needed + time.Since(t.run.Started)).Truncate(time.Second) + time.Second
		err = &results.UsageError{Err: tooShort}
	}
	return result, err
}

// determineWarmup observes how long the starting configuration takes to reach a steady state. All
// configurations are then warmed up for that long.
func (t *tuner) determineWarmup(ctx context.Context) error {
	pilot := []job{{kind: results.TrialTuning}}
	if !t.detectsWarmup(pilot[0]) {
		return nil
	}
	t.Notify("determining the warm-up of " + t.Matrix.Variants[0].Settings.Target)
	r := t.newStageRunner(nil)
	r.group = pilot
	r.run.TrialsPlanned = len(pilot)
	if !r.runPilot(ctx, pilot[0]) && ctx.Err() == nil {
		return errors.New(r.run.Warnings[len(r.run.Warnings)-1])
	}
	err := r.runPilots(ctx, pilot) // a slow start has to be confirmed by a second one
	t.adoptFindings(r)
	return err
}

// recordResult adds the result of the search to the run, and writes the experiment that checks it.
func (t *tuner) recordResult(result *search.Result) error {
	record := t.record
	switch result.Verdict {
	case search.Improved:
		record.Verdict = results.TuningImproved
	case search.NothingBetter:
		record.Verdict = results.TuningNothingBetter
	case search.Unconfirmed:
	}
	record.Changes = t.space.Changes(result.Candidate)
	for i, change := range record.Changes {
		isSame := func(c search.Change) bool { return t.space.Axes[c.Setting].Key == change.Name }
		record.Changes[i].Doubtful = slices.ContainsFunc(result.Doubtful, isSame)
	}
	for _, setting := range result.Suspects {
		record.Suspects = append(record.Suspects, t.space.Axes[setting].Key)
	}
	record.Ratio = result.Gain
	record.BestPlausibleRatio = result.MaxGain
	if !t.metric.HigherIsBetter { // the search maximizes the reciprocal
		record.Ratio.Center = reciprocal(result.Gain.Center)
		record.Ratio.Lo = reciprocal(result.Gain.Hi)
		record.Ratio.Hi = reciprocal(result.Gain.Lo)
		record.BestPlausibleRatio = reciprocal(result.MaxGain)
	}
	for _, change := range result.Untested {
		axis := t.space.Axes[change.Setting]
		record.Untested = append(record.Untested, axis.Key+"="+axis.Values[change.Value])
	}
	for _, failure := range result.Failures {
		excluded := results.TuningCluster{Changes: t.space.Name(failure.Config), Problem: failure.Err.Error()}
		record.Excluded = append(record.Excluded, excluded)
	}

	t.recordConfirmation(result.Candidate)
	if len(record.Changes) == 0 {
		return nil
	}
	return t.Dir.CreateFile(results.CheckFile, func(w io.Writer) error { return t.space.WriteCheck(w, result.Candidate) })
}

// reciprocal returns 1/x, or 0 for an x of 0, which means that there is no value.
func reciprocal(x float64) float64 {
	if x == 0 {
		return 0
	}
	return 1 / x
}

// recordConfirmation makes the best configuration a variant of the run, and the clusters that
// confirmed it its trials.
func (t *tuner) recordConfirmation(best search.Config) {
	var start, tuned []results.Trial
	for _, c := range t.confirmations {
		if slices.Equal(c.config, best) {
			start = append(start, c.start...)
			tuned = append(tuned, c.tuned...)
		}
	}
	addTrials := func(id string, trials []results.Trial) (values []float64) {
		for i, trial := range trials {
			trial.Variant = id
			trial.Repetition = i + 1
			t.run.Trials = append(t.run.Trials, trial)
			value, _ := t.metric.Value(&trial)
			values = append(values, value)
		}
		return values
	}
	before := addTrials(results.StartID, start)
	after := addTrials(results.TunedID, tuned)
	t.run.TrialsCompleted = len(t.run.Trials)
	t.run.TrialsPlanned = len(t.run.Trials)
	t.run.Experiment.Repetitions = max(len(start), len(tuned))

	if t.record.SLO != nil && t.record.Ratio.HasInterval() {
		// The gain of the search includes the penalties for missing the SLO.
		t.record.Ratio = stats.PairedRatio(after, before, stats.Confidence)
		t.applySLO(best, start, tuned)
	}
	if len(t.record.Changes) == 0 {
		return
	}
	t.run.Variants = append(t.run.Variants, t.space.Variant(best, results.TunedID).Variant)
	t.run.Variants[0].Params = map[string]string{}
	for _, change := range t.record.Changes {
		t.run.Experiment.Axes = append(t.run.Experiment.Axes, change.Name)
		t.run.Variants[0].Params[change.Name] = change.From
	}
}

// applySLO makes the SLO, which the search treats as a penalty, a condition of the result. The penalty
// is an estimate without an interval, so it cannot confirm a configuration. One that meets the SLO is
// advised if it is significantly faster, or if the start misses the SLO with a significantly higher latency.
func (t *tuner) applySLO(best search.Config, start, tuned []results.Trial) {
	record := t.record
	record.StartMissesSLO = t.sloExcess(start...) > 0
	excess := t.sloExcess(tuned...)
	if excess > 0 {
		latency := humanize.Latency(float64(record.SLO.LimitNs) * math.Exp(excess))
		record.Verdict = results.TuningNothingBetter
		record.Excluded = append(record.Excluded, results.TuningCluster{
			Changes: t.space.Name(best),
			Problem: fmt.Sprintf("it misses the SLO %s with %s", record.SLO, latency),
		})
		return
	}

	latencyRatio := stats.PairedRatio(t.sloLatencies(tuned), t.sloLatencies(start), stats.Confidence)
	switch {
	case record.StartMissesSLO && latencyRatio.HasInterval() && latencyRatio.Hi < 1:
		record.Verdict = results.TuningImproved
		record.BestPlausibleRatio = 0
	case record.Ratio.Lo <= 1:
		record.Verdict = results.TuningNothingBetter
	}
}

// describeStage returns the progress line that announces a stage.
func (t *tuner) describeStage(stage *search.Stage) string {
	action := map[search.StageKind]string{
		search.Screen:  "screening changes",
		search.Mix:     "combining the promising changes",
		search.Race:    "racing the best configurations",
		search.Prune:   "removing changes that don't help",
		search.Confirm: "confirming the result",
	}[stage.Kind]
	return fmt.Sprintf("stage %d: %s on %d clusters; %v left", len(t.record.Stages)+1, action, len(stage.Configs),
		max(0, time.Until(t.deadline)).Round(time.Second))
}
