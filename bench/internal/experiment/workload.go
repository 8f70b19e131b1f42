package experiment

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/ycsb"
)

// HasWorkload reports whether a YCSB workload has determined the settings of the load.
func (s *Settings) HasWorkload() bool { return s.Workload != results.NoWorkload }

// LoadConfig returns s.Load with the operations and the value sizes that the other settings select.
func (s *Settings) LoadConfig() load.Config {
	cfg := s.Load
	cfg.Large = s.LargeValues()
	if s.ValueSize.IsFixed() {
		cfg.ValueSize = int(s.ValueSize.Max())
	} else {
		cfg.ValueSizes = s.ValueSize
	}

	ratios := map[string]*float64{
		"get": &cfg.ReadRatio, "scan": &cfg.ScanRatio, "insert": &cfg.InsertRatio, "rmw": &cfg.RMWRatio,
	}
	for op, ratio := range ratios {
		switch s.Op {
		case "mixed":
		case op:
			*ratio = 1
		default:
			*ratio = 0
		}
	}
	return cfg
}

// hasOperations reports whether op is the given one, or is mixed with a positive ratio for it.
func (s *Settings) hasOperations(op string, ratio float64) bool {
	return s.Op == op || s.Op == "mixed" && ratio > 0
}

// HasScans reports whether the workload includes scans.
func (s *Settings) HasScans() bool { return s.hasOperations("scan", s.Load.ScanRatio) }

// HasInserts reports whether the workload includes inserts, so that its data set keeps growing.
func (s *Settings) HasInserts() bool { return s.hasOperations("insert", s.Load.InsertRatio) }

// HasReads reports whether the workload includes gets, scans or read-modify-writes.
func (s *Settings) HasReads() bool { return new(s.LoadConfig()).Reads() }

// movesOneValuePerOperation reports whether each operation is one request that writes or reads one
// value. Only then is an echo server or plain TCP a ceiling for it.
func (s *Settings) movesOneValuePerOperation() bool {
	return !s.HasScans() && !s.hasOperations("rmw", s.Load.RMWRatio)
}

// operationSettings are the settings that select the mix of operations.
var operationSettings = []string{"op", "read-ratio", "scan-ratio", "insert-ratio", "rmw-ratio"}

// applyWorkload assigns the settings of a candidate's YCSB workload, if it has one. Errors are of type
// *results.UsageError.
//
// The workload replaces the defaults of a built-in experiment. It yields to the settings that the
// user chose, and to the axes that an experiment is about, except for the mix of operations. Each
// time it yields, m.Notes says so.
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
	for _, note := range workload.Notes {
		m.note(label + ": " + note)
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
			if err := s.apply(Fields{{Key: key, Value: value}}); err != nil {
				return err
			}
		}
	}
	if len(overridden) > 0 {
		m.note(label + " is modified: " + strings.Join(overridden, ", "))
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

// note adds an entry to m.Notes, unless it is already there.
func (m *Matrix) note(text string) {
	if !slices.Contains(m.Notes, text) {
		m.Notes = append(m.Notes, text)
	}
}

// infeasibleOperationsReason checks that the operations fit together, and that the keys and the target
// support them.
func (s *Settings) infeasibleOperationsReason() string {
	cfg := s.LoadConfig()
	switch {
	case cfg.PutRatio() < 0:
		return fmt.Sprintf("read-ratio=%v, scan-ratio=%v, insert-ratio=%v and rmw-ratio=%v add up to more than 1; "+
			"lower one of them", cfg.ReadRatio, cfg.ScanRatio, cfg.InsertRatio, cfg.RMWRatio)
	case cfg.ScanRatio > 0 && !s.Driver().SupportsScans:
		return fmt.Sprintf("%s needs scans, which target=%s does not support; docs/workloads.md explains how to add them",
			s.scanSetting(), s.Target)
	case cfg.Large.Size > 0 && !cfg.HasOnlyPutsAndGets():
		return fmt.Sprintf("large-value-size=%s requires a workload of only puts and gets; "+
			"use a weighted mix instead, such as value-size=256:99+%[1]s:1", s.LargeValueSize)
	case cfg.KeyOrder == load.Hashed && cfg.KeySize < load.MinHashedKeySize:
		return fmt.Sprintf("key-order=hashed requires at least key-size=%d, not key-size=%s; raise it, "+
			"or use key-order=ordered", load.MinHashedKeySize, cfg.KeySize)
	case cfg.InsertRatio > 0 && cfg.KeySize < load.MinInsertKeySize:
		return fmt.Sprintf("inserts require at least key-size=%d, not key-size=%s", load.MinInsertKeySize, cfg.KeySize)
	}
	return ""
}

// scanSetting returns the setting that asks for scans, as name=value.
func (s *Settings) scanSetting() string {
	switch {
	case s.HasWorkload():
		return "workload=" + s.Workload
	case s.Op == "scan":
		return "op=scan"
	}
	return "scan-ratio=" + s.Get("scan-ratio")
}
