package raftbench

import (
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
)

// useTargets registers the target files that --set and --vary name. That has to come first, because
// an earlier flag or the experiment may use their settings.
func (f *runFlags) useTargets() error {
	var values []string
	for _, arg := range f.set {
		if value, ok := strings.CutPrefix(arg, "target="); ok {
			values = append(values, value)
		}
	}
	for _, arg := range f.vary {
		// applySettings reports a malformed flag.
		if key, varied, err := parseVary(arg); err == nil && key == "target" {
			values = append(values, varied...)
		}
	}
	for _, value := range values {
		if err := f.targets.Use(value, ""); err != nil {
			return err
		}
	}
	return nil
}

// checkTargetFiles checks that this machine can start the servers of the variants' target files.
func checkTargetFiles(m *experiment.Matrix) error {
	for i := range m.Variants {
		s := &m.Variants[i].Settings
		file := s.Driver().File
		if file == nil || s.Cluster.Topology == cluster.External {
			continue
		}
		if err := file.CheckStart(s.SystemSettings()); err != nil {
			return err
		}
	}
	return nil
}
