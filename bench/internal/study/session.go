package study

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/lab/verify"
	"raftlab/bench/internal/results"
)

// Session is one run of a study while it is in progress. It connects the study's [Schedule] with a
// lab, keeps the record of the run, and tells the user about its progress. It is not safe for
// concurrent use.
type Session struct {
	// Experiment is the experiment to run. Nothing modifies it.
	Experiment *experiment.Experiment
	// Matrix holds the variants of the experiment. The schedule may modify them and add to them.
	Matrix *experiment.Matrix
	// Run is the record. The schedule owns its trials and the fields that describe the study, and the
	// lab those that [lab.New] lists.
	Run *results.Run
	// Planner tells what batches will cost.
	Planner *lab.Planner
	// Lab measures the batches, and Dir receives the record. Both are nil until the run starts.
	Lab Lab
	Dir *results.RunDir

	study    Study
	schedule Schedule
	observer Observer
	clock    clock
}

// NewRun returns the record of a run that has not started. The caller adds its ID, its command, its
// seed, its environment and the fields that select its study.
func NewRun(e *experiment.Experiment, m *experiment.Matrix) *results.Run {
	return &results.Run{
		Schema: results.Schema,
		Experiment: results.ExperimentInfo{
			Name:          e.Name,
			Question:      e.Question,
			Source:        e.Source,
			Axes:          m.Axes,
			GroupBy:       slices.Clone(e.GroupBy),
			GuaranteeAxes: m.GuaranteeAxes(),
			OneAtATime:    e.OneAtATime,
			Metric:        e.Metric,
			Margin:        experiment.Margin,
		},
		TargetFiles: m.TargetFiles(),
		Skipped:     slices.Clone(m.Skipped),
		Trials:      []results.Trial{},
	}
}

// NewSession schedules a study. run comes from [NewRun] with the same e and m. Nothing is started or
// written before [Session.Execute].
func NewSession(study Study, run *results.Run, e *experiment.Experiment, m *experiment.Matrix) *Session {
	s := &Session{
		Experiment: e,
		Matrix:     m,
		Run:        run,
		Planner:    lab.NewPlanner(e, m, run.Environment.MemoryBytes),
		study:      study,
	}
	s.schedule = study.Schedule(s)
	return s
}

// Plan returns the plan of the session's schedule.
func (s *Session) Plan() Plan { return s.schedule.Plan() }

// Execute runs the study in a new lab, and updates cfg.Dir after each batch. It closes that directory.
//
// The failure of a single trial is recorded in that trial. Execute returns an error only if the run
// cannot continue, for example because every variant has failed permanently, and s.Run is then
// incomplete. If ctx is done, it discards the trials in progress and returns ctx.Err().
func (s *Session) Execute(ctx context.Context, cfg lab.Config, observer Observer) error {
	defer cfg.Dir.Close()
	s.begin(cfg.Dir, observer)
	l := lab.New(cfg, s.Planner, s.Run, s.Notify)
	if err := s.Save(); err != nil {
		return err
	}
	if err := l.Open(ctx); err != nil {
		return err
	}

	s.Lab = l
	err := s.run(ctx)
	l.Close(ctx)
	return s.end(err)
}

// Simulate is like Execute with a lab that needs no opening or closing, such as a fake one.
func (s *Session) Simulate(ctx context.Context, l Lab, dir *results.RunDir, observer Observer) error {
	defer dir.Close()
	s.begin(dir, observer)
	s.Lab = l
	return s.end(s.run(ctx))
}

// begin completes the record with its variants, its plan, and the warnings that are known before the
// first trial.
func (s *Session) begin(dir *results.RunDir, observer Observer) {
	s.Dir = dir
	s.observer = observer
	run := s.Run
	run.Started = time.Now()
	s.adopt(s.Plan())
	for _, v := range s.Matrix.Variants {
		run.Variants = append(run.Variants, v.Variant)
	}

	unchecked := verify.UncheckedWrites(s.Matrix)
	for _, notice := range unchecked.Strings() {
		s.Notify(notice)
	}
	run.Warnings.Add(slices.Concat(s.Matrix.Warnings, unchecked, auditReads(s.Matrix), auditBuild(&run.Environment))...)
}

// adopt records a plan, and sets the clock by it.
func (s *Session) adopt(plan Plan) {
	s.clock = s.newClock(plan)
	info := &s.Run.Experiment
	info.Interleaved = plan.Interleaved
	info.Repetitions = plan.Options.Repetitions
	info.DurationS = plan.Options.Duration.Seconds()
	s.Expect(CountTrials(plan.Batches...))
}

// run calibrates, plans and measures, in that order.
func (s *Session) run(ctx context.Context) error {
	announced := s.clock.total()
	if err := s.Calibrate(ctx, s.Plan().Calibration); err != nil {
		return err
	}

	s.schedule = s.study.Schedule(s)
	plan := s.Plan()
	s.adopt(plan)
	s.Run.Warnings.Add(plan.Warnings...)
	s.reviseEstimate(plan, announced)
	return s.schedule.Run(ctx)
}

// end saves the record of a run whose schedule has returned err.
func (s *Session) end(err error) error {
	s.Run.Ended = time.Now()
	s.Run.Complete = err == nil
	// If the disk is full, the run has already failed with the same error.
	return cmp.Or(err, s.Save())
}

// DefaultPolicy returns the policy that suits the design of the experiment. Changing one setting at a
// time gives dozens of variants, and so brief trials.
func (s *Session) DefaultPolicy() lab.Policy {
	return lab.Policy{StableMemory: s.Experiment.OneAtATime, SharedWarmup: s.Experiment.OneAtATime}
}

// Calibrate calibrates the variants of a batch, and records the pilots that fail. A schedule needs it
// only for the variants that it adds during the run.
func (s *Session) Calibrate(ctx context.Context, b lab.Batch) error {
	b.Seed = s.Run.Seed
	b.Report = s.Reporter(1, s.status)
	failed, err := s.Lab.Calibrate(ctx, b)
	s.Run.TrialsPlanned += len(failed)
	return cmp.Or(err, s.record(failed))
}

// Review looks at the trials of a batch before they are recorded, and may annotate them. It returns the
// batch that is to supersede them, or nil if they stand.
type Review func(b lab.Batch, trials []results.Trial) *lab.Batch

// Measure measures a batch with the run's seed, shows its progress and records its trials. The error is
// that of [lab.Lab.Measure].
//
// This is the only place where trials are repeated, which happens for as long as review, if it is not
// nil, asks for it. The earlier trials stay in the record, marked as superseded. A consistency violation
// is a result, so its batch is never repeated.
func (s *Session) Measure(ctx context.Context, b lab.Batch, review Review) error {
	hasViolations := func(t results.Trial) bool { return len(t.Violations) > 0 }
	for attempt := 0; ; attempt++ {
		b.Attempt = attempt
		b.Seed = s.Run.Seed
		b.Position = len(s.Run.Trials)
		b.Report = s.Reporter(len(b.Jobs), s.status)
		s.clock.batchStart = time.Now()
		trials, err := s.Lab.Measure(ctx, b)

		var next *lab.Batch
		if review != nil {
			next = review(b, trials)
		}
		if err != nil || next == nil || slices.ContainsFunc(trials, hasViolations) {
			return cmp.Or(err, s.record(trials))
		}

		for i := range trials {
			trials[i].Superseded = true
		}
		s.Run.TrialsPlanned += len(trials)
		if err := s.record(trials); err != nil {
			return err
		}
		b = *next
	}
}

// record appends trials to the run and saves it.
func (s *Session) record(trials []results.Trial) error {
	if len(trials) == 0 {
		return nil
	}
	for i := range trials {
		s.notifyOfProblem(&trials[i])
		s.Run.Trials = append(s.Run.Trials, trials[i])
	}
	s.Run.TrialsCompleted = len(s.Run.Trials)
	return s.Save()
}

// notifyOfProblem reports the first failed or invalid trial of each variant, so that a user whose
// store is broken need not wait for the report.
func (s *Session) notifyOfProblem(t *results.Trial) {
	verbs := map[results.Outcome]string{results.OutcomeFailed: "failed", results.OutcomeInvalid: "is invalid"}
	verb, ok := verbs[t.Outcome]
	isAlike := func(other results.Trial) bool { return other.Variant == t.Variant && other.Outcome == t.Outcome }
	shouldWork := t.Kind == results.TrialMeasured || t.Kind == results.TrialPilot
	if !ok || !shouldWork || slices.ContainsFunc(s.Run.Trials, isAlike) {
		return
	}
	notice := fmt.Sprintf("%s %s: %s", s.Run.TrialName(t), verb, t.Problem)
	if len(t.Logs) > 0 {
		notice += "; see " + filepath.Dir(t.Logs[0]) + "/ in the run directory"
	}
	s.Notify(notice)
}

// Expect records how many more trials the schedule intends to measure, besides the extra ones.
func (s *Session) Expect(trials int) {
	s.Run.TrialsPlanned = len(s.Run.Trials) + trials + len(s.clock.extras())
}

// Save writes the run to its directory.
func (s *Session) Save() error { return s.Dir.WriteRun(s.Run) }

// Summarize analyzes the trials so far as the session's study does.
func (s *Session) Summarize() analysis.Summary { return s.study.Summarize(analysis.New(s.Run)) }
