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
	// Experiment is the experiment to run. The schedule may adapt its measurement options.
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
	// Refit, if not nil, lets the schedule change Experiment.Measure whenever the costs have changed,
	// until the first trial is measured.
	Refit func()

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
	l := lab.New(cfg, s.Planner, s.Run, s)
	if err := s.Save(); err != nil {
		return err
	}
	if err := l.Open(ctx); err != nil {
		return err
	}

	s.Lab = l
	err := s.schedule.Run(ctx)
	l.Close(ctx)
	return s.end(err)
}

// Simulate is like Execute with a lab that needs no opening or closing, such as a fake one.
func (s *Session) Simulate(ctx context.Context, l Lab, dir *results.RunDir, observer Observer) error {
	defer dir.Close()
	s.begin(dir, observer)
	s.Lab = l
	return s.end(s.schedule.Run(ctx))
}

// begin completes the record with its variants, its plan, and the warnings that are known before the
// first trial.
func (s *Session) begin(dir *results.RunDir, observer Observer) {
	s.Dir = dir
	s.observer = observer
	plan := s.Plan()
	s.clock = s.newClock(plan)

	run := s.Run
	run.Started = time.Now()
	run.Experiment.Interleaved = plan.Interleaved
	run.Experiment.Repetitions = s.Experiment.Measure.Repetitions
	run.Experiment.DurationS = s.Experiment.Measure.Duration.Seconds()
	s.Expect(CountTrials(plan.Batches...))
	for _, v := range s.Matrix.Variants {
		run.Variants = append(run.Variants, v.Variant)
	}

	unchecked := verify.UncheckedWrites(s.Matrix)
	for _, notice := range unchecked.Strings() {
		s.Notify(notice)
	}
	run.Warnings.Add(slices.Concat(
		s.Matrix.Warnings, unchecked, auditReads(s.Matrix), auditBuild(&run.Environment), plan.Warnings)...)
}

// end saves the record of a run whose schedule has returned err.
func (s *Session) end(err error) error {
	s.Run.Ended = time.Now()
	s.Run.Complete = err == nil
	// If the disk is full, the run has already failed with the same error.
	return cmp.Or(err, s.Save())
}

// NewBatch returns a batch of jobs with the experiment's window and the run's seed.
func (s *Session) NewBatch(jobs []lab.Job, slicing lab.Slicing, policy lab.Policy) lab.Batch {
	window := s.Experiment.Measure.Duration
	return lab.Batch{Jobs: jobs, Window: window, Slicing: slicing, Policy: policy, Seed: s.Run.Seed}
}

// DefaultPolicy returns the policy that suits the design of the experiment. Changing one setting at a
// time gives dozens of variants, and so brief trials.
func (s *Session) DefaultPolicy() lab.Policy {
	return lab.Policy{StableMemory: s.Experiment.OneAtATime, SharedWarmup: s.Experiment.OneAtATime}
}

// Measure measures a batch with the experiment's current window, and shows its progress. It returns
// what [lab.Lab.Measure] does. The caller passes the trials to [Session.Record], even after an error.
func (s *Session) Measure(ctx context.Context, b lab.Batch) ([]results.Trial, error) {
	b.Window = s.Experiment.Measure.Duration
	b.AdjustWindow = func(int) time.Duration { // starting the clusters may have caused a refit
		s.Refit = nil
		return s.Experiment.Measure.Duration
	}
	b.Position = len(s.Run.Trials)
	b.Report = s.Reporter(len(b.Jobs), s.status)
	s.clock.batchStart = time.Now()
	return s.Lab.Measure(ctx, b)
}

// Record adds trials to the run and saves it.
func (s *Session) Record(trials []results.Trial) error {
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
	if !ok || t.Kind != results.TrialMeasured || slices.ContainsFunc(s.Run.Trials, isAlike) {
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
