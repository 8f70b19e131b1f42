package runner

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/internal/process"
	"raftlab/kv/setting"
	"raftlab/transport/auth"
)

// Options configures a run.
type Options struct {
	// Experiment is the experiment to run.
	Experiment *experiment.Experiment
	// Matrix holds the variants of the experiment. The run may modify them and add to them.
	Matrix *experiment.Matrix
	// Dir receives the results. Execute closes it.
	Dir *results.RunDir
	// ID identifies the run.
	ID string
	// Command is the command line, which is recorded with the results.
	Command []string
	// Seed determines the order of the trials and the operations of the load.
	Seed uint64
	// Build describes the build of this program.
	Build process.Build

	// ServerBin is the path of the raftkv binary for topology=processes, unless a variant names
	// another one.
	ServerBin string
	// ServerInfo describes the build of ServerBin.
	ServerInfo string
	// ServerVersion is the version of ServerBin, such as 0.1.0.
	ServerVersion string
	// SelfBin is the path of the raftbench binary, which runs the echo server for topology=processes.
	SelfBin string
	// Endpoints holds the addresses of an external cluster.
	Endpoints []string
	// Certificate is the client certificate for Endpoints, or nil for plaintext.
	Certificate *auth.Certificate
	// Space limits how much the run writes to Endpoints. The runs of one command share it. If it is
	// nil, the run has a budget of its own.
	Space *SpaceBudget
	// Generator is the address of a `raftbench generator` process. If it is empty, this process
	// generates the load.
	Generator string
	// Pods starts the nodes and the load generator for topology=kubernetes.
	Pods *kube.Pods

	// NoProfiles skips the profiling trials.
	NoProfiles bool
	// Verify records the histories of a sample of keys in each trial and checks them for
	// linearizability.
	Verify bool
	// SLO, if not nil, makes the run search for the highest rate that meets it instead of measuring
	// repetitions.
	SLO *results.SLO
	// MaxRegression is the largest regression that the run's gate accepts, as a fraction, or 0 if
	// there is no gate. A gate stops the run as soon as it is conclusive; see stats.InterimAnalyses.
	MaxRegression float64

	// Progress, if not nil, is called at the start of each trial and after each interval. Calls
	// never overlap, and a slow call delays the run.
	Progress func(*Progress)
	// Notify, if not nil, receives messages that the user needs even if the run never produces a
	// report, such as the prefix of its keys. Calls overlap neither each other nor those of Progress.
	Notify func(string)

	// fitsWindow is set if the window may change until the first trial is measured; see fitWindow.
	fitsWindow bool
	findings
}

// findings holds what a run has learned about its targets. It is empty before the run, so that the
// first estimate of the duration relies on typical values.
type findings struct {
	startTimes         map[string]time.Duration  // of the first cluster, by target; only for other stores
	needsFreshClusters map[string]bool           // the targets whose keys could not be deleted
	warmups            map[string]warmupEstimate // by warmupKey
}

// runner holds the state of one call to Execute.
type runner struct {
	Options

	run *results.Run
	// groups is the schedule. The trials within a group are interleaved.
	groups [][]job
	// groupMemory is the memory available to all nodes of a group, or 0 if trials run sequentially.
	groupMemory setting.Size
	// usesShortSlices says, for each variant of the original matrix, whether it is measured in short
	// slices.
	usesShortSlices []bool
	// plannedDuration is the estimated duration of the run, without profiling.
	plannedDuration time.Duration
	// announcedDuration is the estimate for the whole run that the user has last been told.
	announcedDuration time.Duration
	// pendingProfiles holds the estimated duration of each profiling trial that has not ended yet.
	// These trials are not part of groups.
	pendingProfiles []time.Duration

	// stage is set if the runner measures one stage of a search; see tuningstage.go.
	stage *tuningStage

	// The state of the current group.
	group                []job
	upcoming             [][]job // the groups that follow it in the same repetition
	groupStart           time.Time
	groupUsesShortSlices bool
	groupHasStableMemory bool         // see Settings.StableMemoryLimit
	groupErrors          uint64       // failed operations so far
	nodeMemory           setting.Size // memory limit of each node that has no explicit limit

	spares       []*testbed      // clusters that wait for their trials; see starts.go
	failedPilots map[string]bool // by warmupKey
	pilotTime    time.Duration   // spent on pilot clusters so far

	shortSliceGroups int               // number of groups that were measured in short slices
	retries          int               // number of groups that were measured a second time
	failedStarts     int               // number of consecutive trials, of any variant, that failed to start
	permanentErrors  map[string]string // errors that no retry can fix, by variant ID

	idleServerCPU float64         // CPU seconds that servers used outside their own time slices
	loweredRate   float64         // replaces a default rate that is too high for the target; 0 if unknown
	loweredValues map[string]bool // the defaults, as name=value, that warnLowered has reported

	// The keys that the run writes to an external cluster; see external.go.
	keyPrefix      string
	dataSets       int      // number of data sets so far, each with its own prefix
	pendingDeletes []*trial // trials whose keys could not be deleted yet
	retained       *trial   // the trial whose keys the next one may reuse
	lastExternal   *trial   // the most recent trial against an external cluster
}

// Execute runs all trials of an experiment and updates the run directory after each one.
//
// The failure of a single trial is recorded in that trial. Execute returns an error only if the run
// cannot continue, for example because every variant has failed permanently, and then also returns
// the incomplete run. If ctx is done, it discards the trials in progress and returns ctx.Err().
func Execute(ctx context.Context, opts Options) (*results.Run, error) {
	defer opts.Dir.Close()
	r := newRunner(opts)
	if err := r.begin(ctx); err != nil {
		return r.run, err
	}

	if err := r.checkStores(ctx); err != nil {
		return r.run, err
	}
	for _, note := range connectionNotes(ctx, r.Matrix, r.Endpoints) {
		r.Notify(note)
	}

	machineUsage := startCPUMonitor()
	err := r.runTrials(ctx)
	r.closeSpares(anySpare)
	r.cleanUp(ctx)
	if r.Pods == nil {
		r.auditMachine(machineUsage())
	}

	r.run.Ended = time.Now()
	r.run.Complete = err == nil
	// If the disk is full, the run has already failed with the same error.
	return r.run, cmp.Or(err, r.Dir.WriteRun(r.run))
}

// newRunner schedules the trials and creates the record of the run.
func newRunner(opts Options) *runner {
	opts.findings = findings{
		startTimes:         map[string]time.Duration{},
		needsFreshClusters: map[string]bool{},
		warmups:            map[string]warmupEstimate{},
	}
	r := &runner{
		Options:         opts,
		permanentErrors: map[string]string{},
		failedPilots:    map[string]bool{},
		loweredValues:   map[string]bool{},
		// The ID makes the keys easy to find. The random part keeps two runs with the same seed
		// apart. The separator is not a slash, because a store may use keys as path elements.
		keyPrefix: opts.ID + rand.Text()[:6] + "-",
	}
	r.Space = cmp.Or(r.Space, &SpaceBudget{})
	if r.Notify == nil {
		r.Notify = func(string) {}
	}

	e := opts.Experiment
	env := remote.Environment(opts.Build)
	interleaved := !opts.needsSequentialTrials()
	if interleaved {
		r.groupMemory = memoryForNodes(env.MemoryBytes)
	}
	r.usesShortSlices = opts.shortSliceVariants()
	r.groups = schedule(opts.Matrix, e.Measure.Repetitions, opts.Seed, r.groupMemory)
	r.pendingProfiles = opts.estimateProfiles()
	_, r.plannedDuration = estimate(&opts)
	_, r.announcedDuration = Estimate(opts)

	r.run = &results.Run{
		Schema:  results.Schema,
		ID:      opts.ID,
		Command: opts.Command,
		Seed:    opts.Seed,
		Started: time.Now(),
		Experiment: results.ExperimentInfo{
			Name:          e.Name,
			Question:      e.Question,
			Source:        e.Source,
			Axes:          opts.Matrix.Axes,
			GroupBy:       slices.Clone(e.GroupBy),
			GuaranteeAxes: opts.Matrix.GuaranteeAxes(),
			OneAtATime:    e.OneAtATime,
			Interleaved:   interleaved,
			MaxRegression: opts.MaxRegression,
			Metric:        e.Metric,
			Margin:        experiment.Margin,
			Repetitions:   e.Measure.Repetitions,
			DurationS:     e.Measure.Duration.Seconds(),
		},
		TrialsPlanned: countTrials(r.groups) + len(r.pendingProfiles),
		Environment:   env,
		TargetFiles:   opts.Matrix.TargetFiles(),
		SLO:           opts.SLO,
		Skipped:       slices.Clone(opts.Matrix.Skipped),
		Trials:        []results.Trial{},
	}
	return r
}

// begin completes the record of the run with its environment, its variants and the warnings that
// are known before the first trial, and writes it.
func (r *runner) begin(ctx context.Context) error {
	if r.Pods != nil {
		var err error
		if r.run.Environment, err = podEnvironment(ctx, r.Pods); err != nil {
			return err
		}
	}
	// A relative path makes the records of different machines comparable.
	workDir, _ := os.Getwd()
	r.run.Environment.ServerBin = strings.TrimPrefix(r.ServerBin, workDir+"/")
	r.run.Environment.ServerInfo = r.ServerInfo
	r.run.Environment.ServerVersion = r.ServerVersion
	for _, v := range r.Matrix.Variants {
		r.run.Variants = append(r.run.Variants, v.Variant)
	}

	r.warn(r.Matrix.Notes...)
	for _, notice := range uncheckedWrites(r.Matrix) {
		r.Notify(notice)
		r.warn(notice)
	}
	r.warn(auditReads(r.Matrix)...)
	r.warn(auditStart(r.run, r.minRepetitions())...)
	if len(r.Endpoints) > 0 {
		r.warn("the cluster is not restarted between trials, so its existing data and any other load affect the results")
		r.announceKeys()
	}
	if kind := process.Profiling(); kind != "" {
		r.warn("--profile " + kind + " slows this process down in every trial; omit it for results that you compare")
	}
	if r.Pods != nil && r.Pods.Colocated() {
		r.warn(r.Pods.ColocationWarning())
	}
	return r.Dir.WriteRun(r.run)
}

// warn adds warnings to the run.
func (r *runner) warn(warnings ...string) { r.run.Warnings = append(r.run.Warnings, warnings...) }

// warnOnce adds a warning to the run unless it is already there.
func (r *runner) warnOnce(warning string) {
	if !slices.Contains(r.run.Warnings, warning) {
		r.warn(warning)
	}
}

// addNotes adds a client's notes about its connection to the run's warnings, without duplicates.
// Notes go first, because they change the meaning of the results and a terminal shows only the
// first few warnings.
func (r *runner) addNotes(notes []string) {
	for _, note := range slices.Backward(notes) {
		if !slices.Contains(r.run.Warnings, note) {
			r.run.Warnings = slices.Insert(r.run.Warnings, 0, note)
		}
	}
}

// runTrials works through the schedule, adapting it after each group.
func (r *runner) runTrials(ctx context.Context) error {
	if r.SLO != nil {
		return r.searchRates(ctx)
	}
	for done := 0; done < len(r.groups); {
		firstTrial := len(r.run.Trials)
		r.upcoming = restOfRepetition(r.groups[done:])
		err := r.measure(ctx, r.groups[done])
		if err == nil && r.discardForRetry(firstTrial) {
			err = r.measure(ctx, r.groups[done])
		}
		if err != nil {
			return err
		}
		if len(r.upcoming) == 0 { // no cluster outlives its repetition
			r.closeSpares(anySpare)
		}
		done++
		r.adaptSchedule(done)
	}
	return r.runProfiles(ctx)
}

// maxRetries is the maximum number of groups that one run measures a second time.
const maxRetries = 2

// discardForRetry reports whether the group whose trials start at index firstTrial should be
// measured again because one of them is invalid. If so, it discards the group's valid trials and
// keeps the invalid ones for the record.
//
// A single stall of the machine should not make a run inconclusive. A consistency violation, on the
// other hand, is a result, and is never retried.
func (r *runner) discardForRetry(firstTrial int) bool {
	var invalid []results.Trial
	for _, t := range r.run.Trials[firstTrial:] {
		if len(t.Violations) > 0 {
			return false
		}
		if t.Kind == results.TrialMeasured && (t.Outcome == results.OutcomeInvalid || t.Outcome == results.OutcomeLate) {
			invalid = append(invalid, t)
		}
	}
	if len(invalid) == 0 || r.retries == maxRetries {
		return false
	}
	r.retries++
	r.run.Trials = slices.Concat(r.run.Trials[:firstTrial], invalid)
	r.run.TrialsPlanned += len(invalid)
	return true
}

// measure runs and records the trials of a group. It returns an error only if the run must stop.
func (r *runner) measure(ctx context.Context, group []job) error {
	if err := r.measureGroup(ctx, group); err != nil {
		return err
	}
	return r.checkAllFailed()
}

func (r *runner) measureGroup(ctx context.Context, group []job) error {
	defer r.configureRuntime(group)()
	if nodes, _ := requiredResources(r.Matrix, group); nodes > 0 {
		r.nodeMemory = memoryForNodes(r.run.Environment.MemoryBytes) / setting.Size(nodes)
	}
	r.groupStart = time.Now()
	r.group = group
	r.groupErrors = 0
	r.groupUsesShortSlices = len(group) > 1 && slices.ContainsFunc(group, r.isShortSliceJob)
	// A profile should show as much garbage collection as the measured trials had.
	profilesShortSlices := group[0].profile != nil && r.isShortSliceJob(group[0])
	r.groupHasStableMemory = r.Experiment.OneAtATime || r.groupUsesShortSlices || profilesShortSlices
	if err := r.provideClusters(ctx, group); err != nil {
		return err
	}
	if len(group) > 1 {
		return r.measureInterleaved(ctx, group)
	}

	readBackTime := defaultReadBackTime
	if r.SLO != nil { // a search has many trials
		readBackTime = shortReadBackTime
	}
	t, err := r.openTrial(ctx, group[0], readBackTime)
	if err != nil {
		return err
	}
	if t.isRunnable() {
		err = t.measureWindow(ctx)
	}
	return r.record(ctx, t, err)
}

// record closes a trial, adds it to the run and writes the run directory. measureErr is the error
// that the measurement returned, if any.
func (r *runner) record(ctx context.Context, t *trial, measureErr error) error {
	if measureErr == nil {
		t.passOnCluster(ctx)
	}
	err := errors.Join(measureErr, t.close())
	if ctx.Err() != nil {
		return ctx.Err()
	}
	switch {
	case errors.Is(err, ErrSpaceLimit): // the trial was aborted, so it has no results
		return err
	case errors.As(err, new(*results.UsageError)): // without a preload, an invalid --quota surfaces only now
		return err
	case load.IsPermanent(err):
		t.fail(err)
	case err != nil:
		t.Downgrade(results.OutcomeInvalid, err.Error())
	}

	t.Rate = t.job.rate
	if t.Rate > 0 {
		if met, err := r.SLO.Met(&t.Trial); err == nil {
			t.Met = &met
		}
	}
	r.run.Trials = append(r.run.Trials, t.Trial)
	r.run.TrialsCompleted = len(r.run.Trials)
	return r.saveTrials()
}

// saveTrials writes the run directory, unless the trials are only one stage of a search.
func (r *runner) saveTrials() error {
	if r.stage != nil {
		return nil
	}
	return r.Dir.WriteRun(r.run)
}

// checkAllFailed returns an error if every measured variant has failed permanently.
func (r *runner) checkAllFailed() error {
	var first error
	for _, v := range r.run.MeasuredVariants() {
		message, failed := r.permanentErrors[v.ID]
		if !failed {
			return nil
		}
		first = cmp.Or(first, fmt.Errorf("every variant failed with a permanent error: %s", message))
	}
	return first
}
