package experiment

import (
	"fmt"
	"slices"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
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

// checkOtherStores returns a *results.UsageError if a run has another store, and asks for something
// that only raftkv supports. That also applies to the run's variants of raftkv, which would otherwise
// be compared with the store under different conditions.
func (e *Experiment) checkOtherStores(candidates []candidate) error {
	i := slices.IndexFunc(candidates, func(c candidate) bool { return c.settings.Driver().IsOtherStore })
	if i < 0 {
		return nil
	}
	for _, c := range candidates {
		if request := e.raftkvOnlyRequest(c); request != "" {
			return &results.UsageError{Err: &UnsupportedError{Target: candidates[i].settings.Target, Request: request}}
		}
	}
	return nil
}

// raftkvOnlyRequest returns the first flag or setting of a candidate that only raftkv supports, or "".
func (e *Experiment) raftkvOnlyRequest(c candidate) string {
	s := &c.settings
	assignment := func(key string) string { return key + "=" + printable.ShellQuote(s.Get(key)) }
	switch condition := slices.IndexFunc(conditionSettings, c.hasCondition); {
	case s.isExternal():
		return "--endpoints"
	case s.Cluster.Topology != cluster.MultiProcess:
		return assignment("topology")
	case len(s.Cluster.PerNode) > 0:
		return assignment(s.perNodeKeys()[0])
	case condition >= 0:
		return assignment(conditionSettings[condition])

	case s.hasScans() && s.HasWorkload():
		return assignment("workload")
	case s.Op == "scan":
		return assignment("op")
	case s.hasScans():
		return assignment("scan-ratio")

	case e.Measure.ProfileKind != results.ProfileCPU:
		return results.ProfileKindKey + "=" + e.Measure.ProfileKind
	case e.Metric == results.MetricFsyncs:
		return "metric " + results.MetricByKey(e.Metric).FlagValue()
	}
	return ""
}
