package study

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// Runner carries out one run of a study. It connects the study's [Schedule] with a
// lab, keeps the record of the run, and tells the user about its progress. It is not safe for
// concurrent use.
type Runner struct {
	// Experiment is the experiment to run. Nothing modifies it.
	Experiment *experiment.Experiment
	// Matrix holds the variants of the experiment.
	Matrix *experiment.Matrix
	// Run is the record. The schedule owns its trials and the fields that describe the study, and the
	// lab those that [lab.New] lists.
	Run *results.Run
	// Planner tells what the trials need.
	Planner *lab.Planner

	study    Study
	schedule Schedule

	// These are set when the run starts.
	lab      Lab
	store    Store
	path     string // of the run's directory
	observer Observer
	clock    clock
	jobs     []lab.Job // of the plan, in order
}

// Store keeps the record of a run. Its methods are those of a run directory.
type Store interface {
	WriteRun(run *results.Run) error
	AppendTrials(run *results.Run, n int) error
	Err() error
}

// NewRun returns the record of a run that has not started. The caller adds its ID, its command, its
// seed and its environment.
func NewRun(e *experiment.Experiment, m *experiment.Matrix) *results.Run {
	return &results.Run{
		Schema:      results.Schema,
		LoadVersion: results.LoadVersion,
		Experiment: results.ExperimentInfo{
			Name:          e.Name,
			Question:      e.Question,
			Source:        e.Source,
			Axes:          m.Axes,
			Explicit:      e.Explicit(),
			BuiltIn:       m.BuiltIn(),
			GuaranteeAxes: m.GuaranteeAxes(),
			Evidence:      m.Evidence(),
			OwnSources:    m.OwnSources(),
			Metric:        e.Metric,
			Columns:       e.Columns,
			Reasons:       e.Reasons(),
		},
		Design:  m.Design,
		Presets: m.Presets(),
		Skipped: slices.Clone(m.Skipped),
		Trials:  []results.Trial{},
	}
}

// NewRunner schedules a study. run comes from [NewRun] with the same e and m. Nothing is started or
// written before [Runner.Execute].
func NewRunner(study Study, run *results.Run, e *experiment.Experiment, m *experiment.Matrix) *Runner {
	r := &Runner{
		Experiment: e,
		Matrix:     m,
		Run:        run,
		Planner:    lab.NewPlanner(e, m, run.Environment.MemoryBytes),
		study:      study,
	}
	r.schedule = study.Schedule(r)
	return r
}

// Plan returns the plan of the runner's schedule.
func (r *Runner) Plan() Plan { return r.schedule.Plan() }

// Execute runs the study in a new lab, and updates cfg.Dir after each batch. It closes that directory.
//
// The failure of a single trial is recorded in that trial. Execute returns an error only if the run
// cannot continue, for example because every variant has failed permanently, and r.Run is then
// incomplete. If ctx is done, it records what [lab.Lab.Measure] has kept, and returns ctx.Err().
func (r *Runner) Execute(ctx context.Context, cfg lab.Config, observer Observer) error {
	defer cfg.Dir.Close()
	r.path = cfg.Dir.Path
	r.begin(cfg.Dir, observer)
	l := lab.New(cfg, r.Planner, r.Run, r.observer.Notify)
	if err := r.store.WriteRun(r.Run); err != nil {
		return err
	}

	r.lab = l
	err := r.schedule.Run(ctx)
	l.Close(ctx)
	return r.end(err)
}

// Simulate is like Execute with a lab and a store that need no closing, such as fake ones.
func (r *Runner) Simulate(ctx context.Context, l Lab, store Store, observer Observer) error {
	r.begin(store, observer)
	r.lab = l
	return r.end(r.schedule.Run(ctx))
}

// begin completes the record with its variants, its plan, and the warnings that are known before the
// first trial.
func (r *Runner) begin(store Store, observer Observer) {
	r.store = store
	r.observer = observer
	run := r.Run
	run.Started = cmp.Or(run.Started, time.Now()) // a study may have begun before its runner
	r.adopt(r.Plan())
	for _, v := range r.Matrix.Variants {
		run.Variants = append(run.Variants, v.Variant)
	}

	unchecked := auditEvents(r.Matrix)
	for _, notice := range unchecked.Strings() {
		r.observer.Notify(notice)
	}
	run.Warnings.Add(slices.Concat(r.Matrix.Warnings, unchecked, auditReads(r.Matrix), auditBuild(&run.Environment))...)
}

// adopt records a plan, and sets the clock by it.
func (r *Runner) adopt(plan Plan) {
	r.clock.took = map[plannedTrial]time.Duration{}
	for _, b := range plan.Batches {
		r.jobs = append(r.jobs, b.Jobs...)
	}
	info := &r.Run.Experiment
	info.Interleaved = slices.ContainsFunc(plan.Batches, func(b lab.Batch) bool { return len(b.Jobs) > 1 })
	info.Repetitions = plan.Options.Repetitions
	info.DurationS = plan.Options.Duration.Seconds()
	info.Measure = map[string]string{}
	for _, s := range setting.List(&plan.Options) {
		info.Measure[s.Name] = s.String()
	}
	r.Run.Warnings.Add(plan.Warnings...)
	r.expect(slices.Concat(plan.Batches, plan.Profiles))
}

// end saves the record of a run whose schedule has returned err.
func (r *Runner) end(err error) error {
	r.Run.Ended = time.Now()
	r.Run.Complete = err == nil
	saveErr := r.store.WriteRun(r.Run)
	if errors.Is(err, context.Canceled) { // the user knows of the interrupt, but not that the record is lost
		return cmp.Or(saveErr, err)
	}
	return cmp.Or(err, saveErr)
}

// Measure measures a batch with the run's seed, shows its progress and records its trials. The error is
// that of [lab.Lab.Measure], or that of the run directory if an earlier batch could not be saved.
//
// This is the only place where trials are repeated, which happens for as long as retry, if it is not
// nil, asks for it. The earlier trials stay in the record, marked as superseded. A consistency violation
// is a result, so its batch is never repeated.
func (r *Runner) Measure(ctx context.Context, b lab.Batch, retry func(lab.Batch, []results.Trial) bool) error {
	hasViolations := func(t results.Trial) bool { return len(t.Violations) > 0 }
	b.Next = r.jobsAfter(b.Jobs[len(b.Jobs)-1])
	planned := r.plannedTrials(b)
	r.clock.take(planned)
	for attempt := 0; ; attempt++ {
		if err := r.store.Err(); err != nil {
			return err
		}
		b.Attempt = attempt
		b.Seed = r.Run.Seed
		b.Position = len(r.Run.Trials)
		b.Report = r.reporter(len(b.Jobs))
		r.clock.begin(planned)
		trials, err := r.lab.Measure(ctx, b)
		r.clock.end()

		if err != nil || retry == nil || slices.ContainsFunc(trials, hasViolations) || !retry(b, trials) {
			r.record(trials)
			return err
		}

		for i := range trials {
			trials[i].Superseded = true
		}
		r.Run.TrialsPlanned += len(trials)
		r.record(trials)
	}
}

// jobsAfter returns the jobs that follow one in the plan, or nil if it is not part of the plan.
func (r *Runner) jobsAfter(job lab.Job) []lab.Job {
	i := slices.IndexFunc(r.jobs, func(j lab.Job) bool {
		return j.Variant == job.Variant && j.Repetition == job.Repetition
	})
	if i < 0 {
		return nil
	}
	return r.jobs[i+1:]
}

// record appends trials to the run and saves them. If that fails, the run stops before its next batch, so
// that it is still complete if this was the last one.
func (r *Runner) record(trials []results.Trial) {
	if len(trials) == 0 {
		return
	}
	for i := range trials {
		if t := &trials[i]; t.Outcome == results.OutcomeFailed || t.Outcome == results.OutcomeInvalid {
			r.notifyOfProblem(t)
		} else {
			r.notifyOfLogs(t)
		}
		r.Run.Trials = append(r.Run.Trials, trials[i])
	}
	r.Run.TrialsCompleted = len(r.Run.Trials)
	_ = r.store.AppendTrials(r.Run, len(trials)) // r.store keeps the error
}

// notifyOfProblem reports the first failed or invalid trial of each variant, so that a user whose
// store is broken need not wait for the report.
func (r *Runner) notifyOfProblem(t *results.Trial) {
	verbs := map[results.Outcome]string{results.OutcomeFailed: "failed", results.OutcomeInvalid: "is invalid"}
	isAlike := func(other results.Trial) bool { return other.Variant == t.Variant && other.Outcome == t.Outcome }
	if t.Kind != results.TrialMeasured || slices.ContainsFunc(r.Run.Trials, isAlike) {
		return
	}
	if t.Limit != nil && slices.Contains(r.Experiment.Subject, "chunking") { // it is what the experiment asks
		return
	}
	if r.Experiment.IsPlain() && r.Run.Experiment.Repetitions == 1 { // the result follows at once, with the reason
		r.notifyOfLogs(t)
		return
	}
	notice := fmt.Sprintf("%s %s: %s", r.Run.TrialName(t), verbs[t.Outcome], t.Problem)
	if len(t.Logs) > 0 && !strings.Contains(t.Problem, t.Logs[0]) {
		notice += "; see " + filepath.Dir(t.Logs[0]) + "/ in the run directory"
	}
	r.observer.Notify(notice)
}

// notifyOfLogs says where the logs are, if the trial is the first of the run that has any.
func (r *Runner) notifyOfLogs(t *results.Trial) {
	hasLogs := func(t results.Trial) bool { return len(t.Logs) > 0 }
	if hasLogs(*t) && !slices.ContainsFunc(r.Run.Trials, hasLogs) {
		r.observer.Notify("the logs of the servers are in " + filepath.Join(r.path, filepath.Dir(t.Logs[0])))
	}
}

// expect records which batches the schedule still intends to measure.
func (r *Runner) expect(batches []lab.Batch) {
	r.clock.pending = r.plannedTrials(batches...)
	r.Run.TrialsPlanned = len(r.Run.Trials) + len(r.clock.pending)
}
