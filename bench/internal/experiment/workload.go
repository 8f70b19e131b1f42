package experiment

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/experiment/ycsb"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
	"raftlab/kv/setting"
)

// HasWorkload reports whether a YCSB workload has determined the settings of the load.
func (s *Settings) HasWorkload() bool { return s.Workload != param.NoWorkload.Value }

// LoadConfig returns s.Load with the operations and the value sizes that the other settings select.
func (s *Settings) LoadConfig() load.Config {
	cfg := s.Load
	cfg.Large = s.LargeValues()
	if s.ValueSize.IsFixed() {
		cfg.ValueSize = int(s.ValueSize.Max())
	} else {
		cfg.ValueSizes = s.ValueSize
	}

	ratio := func(op string, mixed float64) float64 {
		switch s.Op {
		case "mixed":
			return mixed
		case op:
			return 1
		}
		return 0
	}
	cfg.ReadRatio = ratio("get", cfg.ReadRatio)
	cfg.ScanRatio = ratio("scan", cfg.ScanRatio)
	cfg.InsertRatio = ratio("insert", cfg.InsertRatio)
	cfg.RMWRatio = ratio("rmw", cfg.RMWRatio)
	return cfg
}

// LargeValues describes the large values of the workload. It is zero without large-value-size.
func (s *Settings) LargeValues() load.LargeValues {
	if s.LargeValueSize == 0 {
		return load.LargeValues{}
	}
	return load.LargeValues{Size: int(s.LargeValueSize), Ratio: s.LargeValueRatio}
}

// splitSizeMix rewrites a value-size of two sizes in terms of large-value-size and large-value-ratio, so
// that the lab and the reports know only one form of that load. It keeps the mix if the given fields have
// a use of their own for these settings, or if the load does not allow them.
func (s *Settings) splitSizeMix(given Fields) {
	small, large, ok := s.ValueSize.SplitLarge()
	if !ok || given.has("large-value-size") || given.has("large-value-ratio") {
		return
	}
	split := *s
	split.ValueSize = small
	split.LargeValueSize = setting.Size(large.Size)
	split.LargeValueRatio = large.Ratio
	if split.infeasibleLoadReason() == "" {
		*s = split
	}
}

// MeanValueSize returns the mean size in bytes of the values of all operations.
func (s *Settings) MeanValueSize() int { return s.footprint().meanValueSize() }

// hasScans reports whether the workload includes scans.
func (s *Settings) hasScans() bool { return s.LoadConfig().ScanRatio > 0 }

// HasInserts reports whether the workload includes inserts, so that its data set keeps growing.
func (s *Settings) HasInserts() bool { return s.LoadConfig().InsertRatio > 0 }

// HasReads reports whether the workload includes gets, scans or read-modify-writes.
func (s *Settings) HasReads() bool { return new(s.LoadConfig()).Reads() }

// operationSettings are the settings that select the mix of operations.
var operationSettings = []string{"op", "read-ratio", "scan-ratio", "insert-ratio", "rmw-ratio"}

// applyWorkload assigns the settings of a candidate's YCSB workload, if it has one. Errors are of type
// *results.UsageError.
//
// The workload replaces the defaults of a built-in experiment. It yields to the settings that the
// user chose, and to the axes that an experiment is about, except for the mix of operations. Each
// time it yields, a warning says so.
func (m *Matrix) applyWorkload(c *candidate) error {
	s := &c.settings
	if !s.HasWorkload() {
		return nil
	}
	label := "workload=" + s.Workload
	workload, err := m.loadWorkload(s.Workload)
	if err != nil {
		return results.Usagef("%s: %w", label, err)
	}
	for _, w := range workload.Warnings {
		w.Subject = label
		m.Warnings.Add(w)
	}

	var overridden []string
	for _, wanted := range workload.Settings {
		key := wanted.Name
		value, err := canonical(m.experiment.targets, key, wanted.Value)
		if err != nil {
			return results.Usagef("%s: %s: %w", label, wanted.Origin, err)
		}
		isExplicit := m.experiment.IsExplicit(key) && (c.fields.has(key) || m.experiment.Fixed.has(key))
		isAxis := c.fields.has(key) && !slices.Contains(operationSettings, key)
		switch {
		case s.Get(key) == value:
		case isExplicit && key == "op":
			return results.Usagef("op=%s conflicts with %s, which has its own mix of operations; remove op, "+
				"or change the mix with %s", s.Op, label, strings.Join(operationSettings[1:], ", "))
		case c.fields.has(key) && (isExplicit || isAxis):
			overridden = append(overridden, fmt.Sprintf("%s varies instead of being %s", key, value))
		case isExplicit:
			overridden = append(overridden, fmt.Sprintf("%s=%s replaces %s", key, s.Get(key), value))
		default:
			if err := (Fields{{Key: key, Value: value}}).applyTo(s); err != nil {
				return err
			}
		}
	}
	if len(overridden) > 0 {
		m.Warnings.Add(warning.WorkloadModified.New("workload", s.Workload, "changes", strings.Join(overridden, ", ")))
	}
	return nil
}

// loadWorkload is like ycsb.Load, but reads each file only once, since it may be a pipe.
func (m *Matrix) loadWorkload(name string) (*ycsb.Workload, error) {
	if workload, ok := m.workloads[name]; ok {
		return workload, nil
	}
	workload, err := ycsb.Load(name)
	if err == nil {
		m.workloads[name] = workload
	}
	return workload, err
}
