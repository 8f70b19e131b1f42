package testbed

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/internal/metric"
)

// BusyTimes is a reading of the cumulative busy times of the nodes' links, disks and simulated CPUs. The
// zero value means that they are unknown.
type BusyTimes struct {
	requested time.Time
	nodes     map[*cluster.Node]nodeBusyTimes // a restarted node has a different key
}

type nodeBusyTimes struct {
	received time.Time
	nanos    map[results.Resource]uint64
}

// BusyTimes queries all nodes concurrently. The result is unknown if one of them fails to respond, for
// other stores, and for an external cluster, whose endpoints need not be single nodes.
func (b *Testbed) BusyTimes(ctx context.Context) BusyTimes {
	if !b.HasStatus {
		return BusyTimes{}
	}
	status := func(n *cluster.Node) (*driver.Observation, error) { return b.ObserveProgress(ctx, n) }
	return readBusyTimes(b.Nodes.Nodes(), status, (*cluster.Node).CPUUsage)
}

func readBusyTimes(
	nodes []*cluster.Node,
	status func(*cluster.Node) (*driver.Observation, error),
	cpuUsage func(*cluster.Node) (busy, cpuTime time.Duration),
) BusyTimes {
	times := BusyTimes{requested: time.Now(), nodes: map[*cluster.Node]nodeBusyTimes{}}
	var errs error
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			busy, _ := cpuUsage(n) // comes first, because an overloaded node responds late
			o, err := status(n)
			mu.Lock()
			defer mu.Unlock()
			if errs = errors.Join(errs, err); err != nil {
				return
			}
			times.nodes[n] = nodeBusyTimes{received: time.Now(), nanos: busyNanos(n.ID, o)}
			if busy > 0 {
				times.nodes[n].nanos[results.Resource{Kind: results.ResourceNodeCPU, Node: n.ID}] = uint64(busy)
			}
		})
	}
	wg.Wait()
	if errs != nil {
		return BusyTimes{}
	}
	return times
}

// busyNanos returns the busy times of a node. It omits the resources that have never been
// busy, such as a link of unlimited bandwidth.
func busyNanos(id uint64, o *driver.Observation) map[results.Resource]uint64 {
	nanos := map[results.Resource]uint64{}
	add := func(peer uint64, counters map[string]uint64) {
		for name, value := range counters {
			if kind, ok := strings.CutSuffix(name, metric.BusySuffix); ok && value > 0 {
				nanos[results.Resource{Kind: results.ResourceKind(kind), Node: id, Peer: peer}] = value
			}
		}
	}
	add(0, o.Counters)
	for peer, counters := range o.Links {
		add(peer, counters)
	}
	return nanos
}

// BusyPeriods adds up the busy times during a window, or during its time slices. The zero value is
// ready to use. It is not safe for concurrent use.
type BusyPeriods struct {
	busy, elapsed map[results.Resource]time.Duration
}

// Add adds the period between two readings. It ignores one in which a node has exited, because that
// node's resources may have been the busiest. Those of a node that has joined start at zero.
func (p *BusyPeriods) Add(before, after BusyTimes) {
	if len(before.nodes) == 0 {
		return
	}
	for n := range before.nodes {
		if _, ok := after.nodes[n]; !ok {
			return
		}
	}
	if p.busy == nil {
		p.busy = map[results.Resource]time.Duration{}
		p.elapsed = map[results.Resource]time.Duration{}
	}
	for n, end := range after.nodes {
		for resource, nanos := range end.nanos {
			p.busy[resource] += time.Duration(CounterDelta(nanos, before.nodes[n].nanos[resource]))
			// The node took both readings within this time, so it cannot have been busy for longer.
			elapsed := end.received.Sub(before.requested)
			if resource.Kind == results.ResourceNodeCPU { // it is read without a request
				elapsed = after.requested.Sub(before.requested)
			}
			p.elapsed[resource] += elapsed
		}
	}
}

// Keep removes the resources for which keeps returns false.
func (p *BusyPeriods) Keep(keeps func(results.Resource) bool) {
	maps.DeleteFunc(p.busy, func(r results.Resource, _ time.Duration) bool { return !keeps(r) })
}

// Busiest returns the utilization of the busiest resource of each kind.
func (p *BusyPeriods) Busiest() results.Utilizations {
	var all, busiest results.Utilizations
	for resource, busy := range p.busy {
		if elapsed := p.elapsed[resource]; elapsed > 0 { // a period can be an instant of virtual time
			all = append(all, results.Utilization{Resource: resource, Busy: float64(busy) / float64(elapsed)})
		}
	}
	for _, ofKind := range all.ByKind() {
		busiest = append(busiest, ofKind[0])
	}
	return busiest
}
