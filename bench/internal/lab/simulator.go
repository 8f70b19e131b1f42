package lab

import (
	"context"
	"runtime/debug"
	"time"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/bubble"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/results/warning"
	"raftlab/kv/setting"
	"raftlab/transport"
)

// simulator is the child process of a simulated trial. It has a lab of its own, which measures the
// trial like any other. simulation.go has the parent's side.
var simulator = bubble.Program[simulatorRequest, simulatorMessage]{
	Name:          "trial",
	Main:          simulate,
	MaxStandstill: 20 * time.Second,
	MaxSilence:    2 * time.Hour, // a load reports each interval, and the longest is an hour
}

// simulatorGOGC balances the time for garbage collection against that for touching new pages. It
// applies if computing is free.
const simulatorGOGC = 200

// pulseInterval is the real time between two interim reports. It is well below the second after which the
// status line is due.
const pulseInterval = 250 * time.Millisecond

// hostedSimulator is simulator for hosted nodes. Its child has to reach main, which knows their code.
var hostedSimulator = simulator

// childTargets holds the targets of a child process.
var childTargets = experiment.NewRegistry()

func init() {
	hostedSimulator.Name, hostedSimulator.NeedsMain = "hosted-trial", true
	simulator.Serve()
}

// ServeTrial returns at once, unless this process was started for a trial of one of the targets.
func ServeTrial(targets *driver.Registry) {
	child := hostedSimulator
	child.Main = func(ctx context.Context, request simulatorRequest, host *bubble.Host[simulatorMessage]) {
		childTargets = targets
		simulate(ctx, request, host)
	}
	child.Serve()
}

// simulatorRequest describes a trial, and what it needs to know about its run.
type simulatorRequest struct {
	Excerpt     experiment.Excerpt
	Batch       Batch // its only job lacks the variant
	HasEvents   bool  // in any variant
	Verify      bool
	Lengths     lengths // see EqualLengths; zero if the trial determines them
	Dir         string  // stands in for the run directory
	MemoryLimit setting.Size
}

// simulatorMessage is an Activity of the trial or, in the last message, its result.
type simulatorMessage struct {
	Interval load.Interval
	Keys     *KeyProgress
	Interim  *Interim
	Result   *simulatorResult
}

// simulatorResult is what a trial has left in the child's lab.
type simulatorResult struct {
	Trials           []results.Trial // at most one
	Warnings         warning.List
	Lengths          lengths
	PermanentFailure string
	Error            string // why the run cannot continue
}

func simulate(ctx context.Context, request simulatorRequest, host *bubble.Host[simulatorMessage]) {
	transport.RegisterCompressors() // the child never reaches main
	// Unlike node.Config.ConfigureRuntime, this never makes the nodes reject writes for lack of memory.
	debug.SetGCPercent(simulatorGOGC)
	debug.SetMemoryLimit(int64(request.MemoryLimit))
	result, err := request.measure(ctx, host)
	if err != nil {
		result.Error = err.Error()
	}
	host.Send(simulatorMessage{Result: &result})
}

func (r *simulatorRequest) measure(ctx context.Context, host *bubble.Host[simulatorMessage]) (simulatorResult, error) {
	matrix, err := r.Excerpt.Matrix(childTargets)
	if err != nil {
		return simulatorResult{}, err
	}
	job := &r.Batch.Jobs[0]
	job.Variant = &matrix.Variants[0]

	planner := NewPlanner(&r.Excerpt.Experiment, matrix, 0)
	planner.hasEvents = r.HasEvents
	progress := &tracker{}
	host.StartPulse(pulseInterval, progress.pulse)
	r.Batch.Report = func(a Activity) {
		progress.observe(a.Interval)
		host.Send(simulatorMessage{Interval: a.Interval, Keys: a.Keys})
	}

	cfg := Config{Verify: r.Verify, tracker: progress}
	cfg.Dir = &rundir.Dir{Path: r.Dir}
	if c := job.Variant.Spec().Cluster; c.HasCPUs() {
		cfg.Meter = host.StartMeter(c.Nodes)
	}
	run := &results.Run{Variants: []results.Variant{r.Excerpt.Variant}}
	l := New(cfg, planner, run, nil) // only an external store has notices
	l.inRealTime = host.InRealTime
	l.pairedLengths[job.pairing()] = r.Lengths

	trials, err := l.measureWhole(ctx, &r.Batch)
	if err == nil {
		err = cfg.Dir.Err()
	}
	for i := range trials {
		trials[i].HostSpeed = cfg.Meter.MeanSpeed()
	}
	return simulatorResult{
		Trials:           trials,
		Warnings:         run.Warnings,
		Lengths:          l.pairedLengths[job.pairing()],
		PermanentFailure: l.failures.permanent[job.Variant.ID],
	}, err
}
