package lab

import (
	"context"
	"runtime/debug"
	"time"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/child"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/results/warning"
	"raftlab/transport"
)

// The child process of a trial has a lab of its own, which measures the trial like any other. childtrial.go has the
// parent's side.

type trialProgram = child.Program[childRequest, childMessage]

var (
	// builtinProgram measures the built-in targets. It works in every executable, without the help of main.
	builtinProgram = trialProgram{Name: "trial"}
	// hostedProgram measures hosted nodes, whose code only main knows.
	hostedProgram = trialProgram{Name: "hosted-trial", NeedsMain: true}
)

// simulatorGOGC balances the time for garbage collection against that for touching new pages. It
// applies if computing is free.
const simulatorGOGC = 200

// pulseInterval is the real time between two interim reports. It is well below the second after which the
// status line is due.
const pulseInterval = 250 * time.Millisecond

// These notes divide the output of a child.
const (
	noteStarted  = "the nodes have started"
	noteStopping = "stopping the nodes"
)

func init() { serve(&builtinProgram, experiment.NewRegistry) }

// ServeTrial returns at once, unless a lab has started this process for a trial of hosted nodes. It then measures
// that trial, whose target must be among targets, and exits. A program or a TestMain calls it before it measures
// such nodes.
func ServeTrial(targets *driver.Registry) {
	serve(&hostedProgram, func() *driver.Registry { return targets })
}

func serve(p *trialProgram, targets func() *driver.Registry) {
	p.Serve(func(ctx context.Context, request childRequest, self *child.Self[childMessage]) {
		transport.RegisterCompressors() // as main would
		result, err := request.measure(ctx, targets(), self)
		if err != nil {
			result.Error = err.Error()
		}
		self.Send(childMessage{Result: &result})
	})
}

// childRequest describes a trial, and what it needs to know about its run.
type childRequest struct {
	Excerpt   experiment.Excerpt
	Batch     Batch // its only job lacks the variant
	HasEvents bool  // in any variant
	Verify    bool
	Cores     int     // see results.Environment
	Lengths   lengths // see EqualLengths; zero if the trial determines them
	Dir       string  // stands in for the run directory
}

// childMessage is an Activity of the trial or, in the last message, its result.
type childMessage struct {
	Interval load.Interval
	Keys     *KeyProgress
	Interim  *Interim
	Result   *childResult
}

// childResult is what a trial has left in the child's lab.
type childResult struct {
	Trials           []results.Trial // at most one
	Warnings         warning.List
	Lengths          lengths
	PermanentFailure string
	Error            string // why the run cannot continue
}

func (r *childRequest) measure(
	ctx context.Context, targets *driver.Registry, self *child.Self[childMessage],
) (childResult, error) {
	matrix, err := r.Excerpt.Matrix(targets)
	if err != nil {
		return childResult{}, err
	}
	job := &r.Batch.Jobs[0]
	job.Variant = &matrix.Variants[0]

	planner := NewPlanner(&r.Excerpt.Experiment, matrix, 0)
	planner.hasEvents = r.HasEvents
	cfg := Config{Verify: r.Verify}
	progress := &tracker{}
	cfg.Dir = &rundir.Dir{Path: r.Dir}
	r.Batch.Report = func(a Activity) {
		progress.observe(a.Interval)
		self.Send(childMessage{Interval: a.Interval, Keys: a.Keys})
	}
	if s := job.Variant.Spec(); s.IsSimulated() {
		// Unlike node.Config.ConfigureRuntime, this never makes the nodes reject writes for lack of memory.
		debug.SetGCPercent(simulatorGOGC)
		cfg.tracker = progress
		self.StartPulse(pulseInterval, progress.pulse)
		if s.Cluster.HasCPUs() {
			cfg.Meter = self.StartMeter(s.Cluster.Nodes)
		}
	} else {
		defer configureRuntime(r.Batch.Jobs)()
	}

	run := &results.Run{Variants: []results.Variant{r.Excerpt.Variant}}
	run.Environment.Cores = r.Cores
	l := New(cfg, planner, run, nil) // only an external store has notices
	l.inRealTime, l.noteInLog = self.InRealTime, self.Note
	l.pairedLengths[job.pairing()] = r.Lengths

	trials, err := l.measureWhole(ctx, &r.Batch)
	if err == nil {
		err = cfg.Dir.Err()
	}
	for i := range trials {
		trials[i].HostSpeed = cfg.Meter.MeanSpeed()
	}
	return childResult{
		Trials:           trials,
		Warnings:         run.Warnings,
		Lengths:          l.pairedLengths[job.pairing()],
		PermanentFailure: l.failures.permanent[job.Variant.ID],
	}, err
}
