package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"raftlab/bench/internal/lab/bubble"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
)

// Each simulated trial uses one core. So while the lab waits for one, it already runs those of Batch.Next, up
// to the next trial in real time. Such a trial leaves no trace in the run until the study asks for it.

// simulation is a simulated trial that has been started.
type simulation struct {
	dir  *rundir.TempDir // receives its files
	kill func()
	done chan struct{} // closed once the child has exited

	sharers int // the number of trials, including this one, among which the memory was divided

	result simulatorResult // valid once done is closed, as is err
	err    error

	mu         sync.Mutex
	unreported []Activity
}

// simulationKey identifies a trial within its run.
type simulationKey struct {
	variant             string
	repetition, attempt int
}

func keyOf(j Job, attempt int) simulationKey {
	return simulationKey{variant: j.Variant.ID, repetition: j.Repetition, attempt: attempt}
}

func (s *simulation) isDone() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// takeActivities returns what the trial has reported since the last call.
func (s *simulation) takeActivities() []Activity {
	s.mu.Lock()
	defer s.mu.Unlock()
	activities := s.unreported
	s.unreported = nil
	return activities
}

// measureSimulated measures the only job of a batch in virtual time.
func (l *Lab) measureSimulated(ctx context.Context, b *Batch) ([]results.Trial, error) {
	job := b.Jobs[0]
	key := keyOf(job, b.Attempt)
	defer l.discardSimulation(key)
	if l.failures.known(job) != "" {
		return l.measureWhole(ctx, b) // it only records the failure
	}

	for ; ; <-l.simulationNews {
		if ctx.Err() == nil {
			if err := l.startSimulations(ctx, b); err != nil {
				return nil, err
			}
		}
		s := l.simulations[key]
		if s == nil {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			continue // later trials occupy the cores that it needs
		}
		isDone := s.isDone() // only then are the following activities the last ones
		for _, a := range s.takeActivities() {
			if b.Report != nil {
				b.Report(a)
			}
		}
		if isDone {
			return l.adoptSimulation(ctx, b, s)
		}
	}
}

// startSimulations fills the free cores with the batch's trial and the simulated ones that follow it.
func (l *Lab) startSimulations(ctx context.Context, b *Batch) error {
	free := l.maxSimulations
	for _, s := range l.simulations {
		if !s.isDone() {
			free--
		}
	}
	awaitsLengths := map[pairing]bool{}
	for i, job := range b.concurrentJobs() {
		if free == 0 {
			break
		}
		key := keyOf(job, 0)
		if i == 0 {
			key.attempt = b.Attempt
		}
		if l.failures.known(job) != "" || awaitsLengths[job.pairing()] {
			continue
		}
		awaitsLengths[job.pairing()] = b.Policy.Lengths == EqualLengths && l.pairedLengths[job.pairing()] == lengths{}
		if l.simulations[key] != nil {
			continue
		}
		s, err := l.startSimulation(ctx, b, job, key.attempt)
		if err != nil {
			return err
		}
		l.simulations[key] = s
		free--
	}
	return nil
}

// concurrentJobs returns the job of a simulated batch, and those after it that may run at the same time.
func (b *Batch) concurrentJobs() []Job {
	jobs := slices.Concat(b.Jobs, b.Next)
	if i := slices.IndexFunc(jobs, func(j Job) bool { return !j.Variant.IsSimulated() }); i >= 0 {
		return jobs[:i]
	}
	return jobs
}

// memorySharers returns how many trials may run at once, of those that have begun and those that may begin
// with a batch. One that has ended counts until it is adopted, because it may have to be repeated.
func (l *Lab) memorySharers(b *Batch) int {
	trials := map[simulationKey]bool{}
	for key := range l.simulations {
		key.attempt = 0
		trials[key] = true
	}
	for _, job := range b.concurrentJobs() {
		if l.failures.known(job) == "" {
			trials[keyOf(job, 0)] = true
		}
	}
	return min(len(trials), l.maxSimulations)
}

// startSimulation starts a trial with the window, the policy and the seed of b.
func (l *Lab) startSimulation(ctx context.Context, b *Batch, job Job, attempt int) (*simulation, error) {
	dir, err := l.config.Dir.CreateTempDir()
	if err != nil {
		return nil, err
	}
	jobs := []Job{{Kind: job.Kind, Repetition: job.Repetition, Focus: job.Focus, RecordingBudget: job.RecordingBudget}}
	sharers := l.memorySharers(b)
	request := simulatorRequest{
		Excerpt:     l.planner.matrix.Excerpt(job.Variant),
		Batch:       Batch{Jobs: jobs, Window: b.Window, Policy: b.Policy, Seed: b.Seed, Attempt: attempt},
		HasEvents:   l.planner.hasEvents,
		Verify:      l.config.Verify,
		Lengths:     l.pairedLengths[job.pairing()],
		Dir:         dir.Path,
		MemoryLimit: l.planner.memoryShare(sharers),
	}
	interrupt := ctx.Done()
	if b.Policy.Ending == Interruptible {
		ctx = context.WithoutCancel(ctx)
	}
	ctx, kill := context.WithCancel(ctx)
	s := &simulation{dir: dir, kill: kill, done: make(chan struct{}), sharers: sharers}

	started := time.Now()
	loadStarted := started
	receive := func(m simulatorMessage) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if m.Result != nil {
			s.result = *m.Result
			return
		}
		if m.Interim != nil {
			if m.Interim.Fraction == 0 {
				loadStarted = time.Now()
			}
			m.Interim.Elapsed = time.Since(loadStarted)
		}
		if m.Keys != nil {
			m.Keys.Elapsed = time.Since(started)
		}
		if last := len(s.unreported) - 1; last >= 0 && s.unreported[last].Interim != nil { // it is out of date
			s.unreported = s.unreported[:last]
		}
		s.unreported = append(s.unreported, Activity{Job: job, Interval: m.Interval, Keys: m.Keys, Interim: m.Interim})
		l.announceSimulationNews()
	}
	program := &simulator
	if job.Variant.Spec().Driver.Supports.Hosted {
		program = &hostedSimulator
	}
	go func() {
		s.err = program.Run(ctx, request, interrupt, receive)
		close(s.done)
		l.announceSimulationNews()
	}()
	return s, nil
}

func (l *Lab) announceSimulationNews() {
	select {
	case l.simulationNews <- struct{}{}:
	default:
	}
}

// adoptSimulation makes a simulation that has ended a part of the run, and returns what Measure does.
func (l *Lab) adoptSimulation(ctx context.Context, b *Batch, s *simulation) ([]results.Trial, error) {
	job := b.Jobs[0]
	switch {
	case s.err != nil && ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(s.err, bubble.ErrOutOfMemory):
		return nil, fmt.Errorf("%s: %w %s", job.Variant.Name, s.err, l.describeMemoryShare(s))
	case s.err != nil:
		return nil, fmt.Errorf("%s: %w", job.Variant.Name, l.saveStacks(s.err))
	}

	r := &s.result
	l.notes.warn(r.Warnings...)
	l.pairedLengths[job.pairing()] = r.Lengths
	if r.PermanentFailure != "" {
		l.failures.permanent[job.Variant.ID] = r.PermanentFailure
	}
	err := copyFiles(l.config.Dir, os.DirFS(s.dir.Path))
	if r.Error != "" {
		err = errors.New(r.Error)
	}
	return r.Trials, cmp.Or(ctx.Err(), err)
}

// describeMemoryShare completes bubble.ErrOutOfMemory with the limit and the remedies.
func (l *Lab) describeMemoryShare(s *simulation) string {
	const mebibyte = 1 << 20
	share := l.planner.memoryShare(s.sharers)
	text := fmt.Sprintf("at %dMiB; reduce duration, value-size or keys", share/mebibyte)
	if s.sharers > 1 {
		text += ", or set GOMAXPROCS=1 to give one trial all the memory"
	}
	return text
}

// saveStacks saves the output of a child that has ended with err, and adds its place to the error.
func (l *Lab) saveStacks(err error) error {
	const name = "logs/stacks.txt"
	exit, ok := errors.AsType[*bubble.ExitError](err)
	if !ok || len(exit.Output) == 0 {
		return err
	}
	saveErr := l.config.Dir.CreateFile(name, func(w io.Writer) error {
		_, err := w.Write(exit.Output)
		return err
	})
	if saveErr != nil {
		return errors.Join(err, saveErr)
	}
	return fmt.Errorf("%w; the stacks are in %s", err, filepath.Join(l.config.Dir.Path, name))
}

// copyFiles copies a tree of files into the run directory, which keeps the error of any single one.
func copyFiles(dir *rundir.Dir, files fs.FS) error {
	return fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		_ = dir.CreateFile(name, func(w io.Writer) error {
			content, err := fs.ReadFile(files, name)
			if err == nil {
				_, err = w.Write(content)
			}
			return err
		})
		return nil
	})
}

// discardSimulation ends a simulation, if it has been started, and removes its files.
func (l *Lab) discardSimulation(key simulationKey) {
	if s := l.simulations[key]; s != nil {
		s.kill()
		<-s.done
		_ = s.dir.Remove() // the next run retries
		delete(l.simulations, key)
	}
}

func (l *Lab) discardSimulations() {
	for key := range l.simulations {
		l.discardSimulation(key)
	}
}
