package runner

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/procfs"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/subprocess"
	"raftlab/internal/process"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// sample is a snapshot of the cumulative counters of all processes and nodes of a trial.
type sample struct {
	at       time.Time
	usage    map[string]*labv1.UsageResponse     // by process name
	counters map[*cluster.Node]map[string]uint64 // a restarted node has a different key
	stages   map[uint64]*nodeStages              // by node ID
}

// nodeName returns the process name under which a node appears in the results.
func nodeName(id uint64) string { return fmt.Sprintf("node%d", id) }

// sample queries all processes concurrently. Those that do not respond are missing from the result.
func (b *testbed) sample(ctx context.Context) sample {
	if b.variant.Settings.Cluster.Topology == cluster.External { // one of the endpoints may be frozen
		const timeout = 5 * time.Second
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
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
				status, err := b.observe(ctx, n)
				mu.Lock()
				defer mu.Unlock()
				if status != nil && status.Usage != nil {
					s.usage[nodeName(n.ID)] = status.Usage
				}
				if err == nil {
					s.counters[n] = status.Counters
					s.stages[n.ID] = newNodeStages(status)
				}
			})
		}
	}
	if b.generatorConn != nil {
		wg.Go(func() {
			if usage, err := labv1.NewLabClient(b.generatorConn).Usage(ctx, &labv1.UsageRequest{}); err == nil {
				mu.Lock()
				defer mu.Unlock()
				s.usage[results.ProcessGenerator] = usage
			}
		})
	}
	ownUsage := process.Usage(nil)
	wg.Wait()

	if b.selfName != "" {
		s.usage[b.selfName] = ownUsage
	}
	for name, pid := range b.pids {
		if usage := processUsage(pid); usage != nil {
			s.usage[name] = usage
		}
	}
	return s
}

func cpuNanos(u *labv1.UsageResponse) uint64 { return u.GetCpuUserNanos() + u.GetCpuSystemNanos() }

// processUsage reads the CPU time and the memory of a process tree (see subprocess.Tree) from
// /proc, for servers that have no debug port. It returns nil if all members of the tree have
// exited.
func processUsage(pid int) *labv1.UsageResponse {
	tree := subprocess.Tree(pid)
	if len(tree) == 0 {
		return nil
	}
	return &labv1.UsageResponse{CpuUserNanos: uint64(cpuTime(tree)), PeakRssBytes: subprocess.Memory(tree)}
}

// cpuTime returns the CPU time that a process tree has used, including its members that have
// exited.
func cpuTime(tree []procfs.ProcStat) (total time.Duration) {
	const ticksPerSecond = 100 // USER_HZ, as package procfs also assumes
	for _, member := range tree {
		ownTicks := time.Duration(member.UTime + member.STime)
		exitedChildrenTicks := time.Duration(member.CUTime + member.CSTime)
		total += (ownTicks + exitedChildrenTicks) * time.Second / ticksPerSecond
	}
	return total
}

// counterDelta returns the increase of a counter. It returns 0 if the counter went down, as it does
// when a worker process that it included has exited.
func counterDelta(after, before uint64) uint64 { return after - min(after, before) }

// since returns the resource usage of each process since an earlier sample, and the increase of the
// counters summed over all nodes.
//
// If a node has exited, restarted or stopped responding, its process is marked as unavailable and
// the counters are nil, because their sums would be too low.
func (s sample) since(before sample) (map[string]results.Process, map[string]uint64) {
	processes := map[string]results.Process{}
	for name := range before.usage {
		processes[name] = results.Process{Unavailable: true}
	}
	for name, end := range s.usage {
		start, ok := before.usage[name]
		if !ok {
			processes[name] = results.Process{Unavailable: true}
			continue
		}
		processes[name] = results.Process{
			CPUS:       float64(counterDelta(cpuNanos(end), cpuNanos(start))) / 1e9,
			RSSBytes:   end.GetPeakRssBytes(),
			HeapBytes:  end.GetHeapLiveBytes(),
			AllocBytes: counterDelta(end.GetAllocatedBytes(), start.GetAllocatedBytes()),
			AllocCount: counterDelta(end.GetAllocatedObjects(), start.GetAllocatedObjects()),
		}
	}

	counters := map[string]uint64{}
	for n, values := range s.counters {
		for name, value := range values {
			counters[name] += counterDelta(value, before.counters[n][name])
		}
	}
	for n := range before.counters {
		if s.counters[n] != nil {
			continue
		}
		counters = nil
		if name := nodeName(n.ID); before.usage[name] != nil {
			processes[name] = results.Process{Unavailable: true} // the usage may be that of the restarted process
		}
	}
	return processes, counters
}
