package experiment

import (
	"fmt"
	"slices"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/printable"
)

// UnsupportedError says that a run asks another store for something that only raftkv supports.
type UnsupportedError struct {
	// Target is the name of the store.
	Target string
	// Request is the flag or the setting, such as link-delay=5ms.
	Request string
}

// Error implements error.
func (e *UnsupportedError) Error() string {
	return fmt.Sprintf("target=%s does not support %s: other stores serve only puts and gets, in local processes "+
		"that raftbench starts, without TLS, events or emulated links and disks, and provide no counters and only "+
		"CPU profiles; run without it, or measure only raftkv", e.Target, e.Request)
}

// checkSupport returns a *results.UsageError if any variant of a run asks for something that any of its targets
// does not support. Otherwise the targets would be compared under different conditions.
func (e *Experiment) checkSupport(candidates []candidate) error {
	var checked []*driver.Driver
	for _, own := range candidates {
		d := own.spec.Driver
		if slices.Contains(checked, d) {
			continue
		}
		checked = append(checked, d)
		for _, c := range candidates {
			if request := e.unsupportedRequest(c, d.Supports); request != "" {
				return &results.UsageError{Err: &UnsupportedError{Target: d.Name, Request: request}}
			}
		}
	}
	return nil
}

// unsupportedRequest returns the first flag or setting of a candidate that a target does not support, or "".
func (e *Experiment) unsupportedRequest(c candidate, supports driver.Support) string {
	s := &c.settings
	assignment := func(key string) string { return key + "=" + printable.ShellQuote(s.Get(key)) }
	lacksTopology := !slices.Contains(supports.Topologies, s.Cluster.Topology)
	lacksScans := !supports.Scans && c.spec.Load.ScanRatio > 0
	switch {
	case lacksTopology && c.spec.IsExternal():
		return "--endpoints"
	case lacksTopology:
		return assignment(param.Topology.Name)
	case !supports.Hardware && len(s.Cluster.PerNode) > 0:
		return assignment(s.perNodeKeys()[0])
	case !supports.Hardware && slices.ContainsFunc(param.Hardware, s.isOn):
		return assignment(param.Hardware[slices.IndexFunc(param.Hardware, s.isOn)])
	case !supports.RaftkvSettings && s.Cluster.TLS == cluster.TLSOn:
		return assignment(param.TLS.Name)
	case !supports.Events && len(s.Events) > 0:
		return assignment(param.Events.Name)

	case lacksScans && s.hasWorkload():
		return assignment(param.Workload.Name)
	case lacksScans && s.Op == param.OpScan.Value:
		return assignment(param.Op.Name)
	case lacksScans:
		return assignment(param.ScanRatio.Name)

	case !supports.Status && e.Measure.ProfileKind != results.ProfileCPU:
		return results.ProfileKindKey + "=" + e.Measure.ProfileKind
	case !supports.Status && e.Metric == results.MetricFsyncs:
		return "metric " + results.MetricByKey(e.Metric).FlagValue()
	}
	return ""
}
