package arithmetic

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
)

// Of returns all that follows from a variant of raftkv.
func Of(s *variant.Spec) results.Arithmetic {
	var a results.Arithmetic
	if s.Load.PutRatio() < 1 || s.Cluster.Nodes == 1 {
		return a
	}
	path := WritePath(s)
	value := float64(MeanValueSize(&s.Load))
	latency := 2*path.LinkDelay.Seconds() + path.DiskDelay.Seconds()
	add := func(name string, opsPerS float64) {
		a.Ceilings = append(a.Ceilings, results.Ceiling{Setting: name, OpsPerS: opsPerS, Basis: fmt.Sprint(value)})
	}
	if path.LinkBandwidth > 0 {
		add(param.LinkBandwidth.Name, float64(path.LinkBandwidth)/value)
		latency += value / float64(path.LinkBandwidth)
	}
	if path.LinkDelay > 0 {
		add("tcp-buffer", float64(path.TCPBuffer)*7/8/value/(2*path.LinkDelay.Seconds()))
	}
	if path.AppendCount > 0 && path.DiskDelay > 0 && path.RaftLoop == param.LoopSerial.Value {
		add(param.AppendCount.Name, float64(path.AppendCount)/path.DiskDelay.Seconds())
	}
	if latency > 0 && s.Load.Rate == 0 {
		add(param.Clients.Name, float64(s.Load.Clients)/latency)
	}
	a.MinLatency.Seconds = latency
	slices.SortFunc(a.Ceilings, func(x, y results.Ceiling) int { return cmp.Compare(x.OpsPerS, y.OpsPerS) })
	return a
}
