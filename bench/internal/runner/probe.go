package runner

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/subprocess"
	"raftlab/internal/process"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// sample has the counters of all processes and nodes at one moment.
type sample struct {
	at       time.Time
	usage    map[string]*labv1.UsageResponse
	counters map[*cluster.Node]map[string]uint64 // a restarted node is another key
	stages   map[uint64]*nodeStages
}

// sample reads all counters at the same time. The sample lacks processes that do not answer.
func (b *testbed) sample(ctx context.Context) sample {
	s := sample{
		at:       time.Now(),
		usage:    map[string]*labv1.UsageResponse{},
		counters: map[*cluster.Node]map[string]uint64{},
		stages:   map[uint64]*nodeStages{},
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	if b.observe != nil {
		for _, n := range b.nodes.Nodes() {
			wg.Go(func() {
				seen, err := b.observe(ctx, n)
				mu.Lock()
				defer mu.Unlock()
				if seen != nil && seen.Usage != nil {
					s.usage[nodeName(n.ID)] = seen.Usage
				}
				if err == nil {
					s.counters[n] = seen.Counters
					s.stages[n.ID] = newNodeStages(seen)
				}
			})
		}
	}
	if b.generatorConn != nil {
		wg.Go(func() {
			if u, err := labv1.NewLabClient(b.generatorConn).Usage(ctx, &labv1.UsageRequest{}); err == nil {
				mu.Lock()
				defer mu.Unlock()
				s.usage[results.ProcessGenerator] = u
			}
		})
	}
	own := process.Usage(nil)
	wg.Wait()
	if b.selfName != "" {
		s.usage[b.selfName] = own
	}
	for name, pid := range b.pids {
		if u := processUsage(pid); u != nil {
			s.usage[name] = u
		}
	}
	return s
}

func cpuNanos(u *labv1.UsageResponse) uint64 { return u.GetCpuUserNanos() + u.GetCpuSystemNanos() }

// processUsage reads the CPU time and memory of a process without a debug port from /proc, with those of
// its family. It returns nil if all have ended.
func processUsage(pid int) (usage *labv1.UsageResponse) {
	const ticks = 100 // a second, as procfs has it
	for _, member := range subprocess.Tree(pid) {
		if usage == nil {
			usage = &labv1.UsageResponse{}
		}
		ended := uint64(member.CUTime + member.CSTime) // children
		usage.CpuUserNanos += (uint64(member.UTime+member.STime) + ended) * uint64(time.Second) / ticks
		if proc, err := procfs.NewProc(member.PID); err == nil {
			status, _ := proc.NewStatus() // zero if it has just ended
			usage.PeakRssBytes += status.VmHWM
		}
	}
	return usage
}

// counterDelta returns the increase of a counter; 0 if some of what it counted has gone, such as a worker that
// ended.
func counterDelta(now, before uint64) uint64 { return now - min(now, before) }

// since returns the difference to an earlier sample. If a node has ended, restarted or stopped
// answering, its process is unavailable and the counters are nil: their sums would be too small.
func (s sample) since(before sample) (map[string]results.Process, map[string]uint64) {
	processes := map[string]results.Process{}
	for name := range before.usage {
		processes[name] = results.Process{Unavailable: true}
	}
	for name, after := range s.usage {
		b, ok := before.usage[name]
		if !ok {
			processes[name] = results.Process{Unavailable: true}
			continue
		}
		processes[name] = results.Process{
			CPUS:     float64(counterDelta(cpuNanos(after), cpuNanos(b))) / 1e9,
			RSSBytes: after.GetPeakRssBytes(), HeapBytes: after.GetHeapLiveBytes(),
			AllocBytes: counterDelta(after.GetAllocatedBytes(), b.GetAllocatedBytes()),
			AllocCount: counterDelta(after.GetAllocatedObjects(), b.GetAllocatedObjects()),
		}
	}
	counters := map[string]uint64{}
	for of, now := range s.counters {
		for name, n := range now {
			counters[name] += counterDelta(n, before.counters[of][name])
		}
	}
	for of := range before.counters {
		if s.counters[of] == nil {
			counters = nil
			if name := nodeName(of.ID); before.usage[name] != nil {
				processes[name] = results.Process{Unavailable: true} // usage may be of its successor
			}
		}
	}
	return processes, counters
}

// podEnvironment returns the environment of the generator's pod.
func podEnvironment(ctx context.Context, pods *kube.Pods) (e results.Environment, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	addr, stop, err := pods.ForwardGenerator(ctx)
	if err != nil {
		return e, err
	}
	defer stop()
	remoteGenerator, err := remote.Dial(ctx, addr)
	if err != nil {
		return e, err
	}
	e = remoteGenerator.Environment
	e.Machines = pods.NumHosts()
	return e, remoteGenerator.Close()
}

// cpuTimes is the CPU time that passed on a machine, in seconds.
type cpuTimes struct {
	total, stolen, programs float64 // by all, by the hypervisor and by programs
	own                     float64 // of the run's processes
}

// audit returns warnings about other load on the machine. With an external cluster, the load may be
// the cluster's own.
func (t *cpuTimes) audit(external bool) (warnings []string) {
	if share := t.stolen / t.total; share > maxStealFraction {
		warnings = append(warnings, fmt.Sprintf("other virtual machines took %.1f %% of the CPU time (steal)", 100*share))
	}
	if share := (t.programs - t.own) / t.total; share > maxBackgroundCPUFraction && !external {
		warnings = append(warnings, fmt.Sprintf(
			"the machine was busy: other programs used %.0f %% of the CPU time during the run", 100*share))
	}
	return warnings
}

// backgroundFraction returns the part of the CPU time that other programs and virtual machines took.
func (t *cpuTimes) backgroundFraction() float64 {
	return max(0, t.stolen+t.programs-t.own) / max(t.total, 1)
}

// startCPUMonitor returns a function for the CPU times of this machine since the call.
func startCPUMonitor() func() *cpuTimes {
	from := readCPUTimes()
	return func() *cpuTimes {
		to := readCPUTimes()
		return &cpuTimes{to.total - from.total, to.stolen - from.stolen, to.programs - from.programs, to.own - from.own}
	}
}

// readCPUTimes returns the CPU times since the machine started, those of others as 0 without /proc. Own time
// includes this process and its ended children.
func readCPUTimes() (t cpuTimes) {
	var self, children syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &self) // never fails
	_ = syscall.Getrusage(syscall.RUSAGE_CHILDREN, &children)
	t.own = float64(self.Utime.Nano()+self.Stime.Nano()+children.Utime.Nano()+children.Stime.Nano()) / 1e9
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return t
	}
	stat, _ := proc.Stat() // zero without it
	c := stat.CPUTotal
	t.programs, t.stolen = c.User+c.Nice+c.System, c.Steal // no program is to blame for interrupts
	t.total = t.programs + t.stolen + c.Idle + c.Iowait + c.IRQ + c.SoftIRQ
	return t
}
