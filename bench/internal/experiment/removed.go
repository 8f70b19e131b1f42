package experiment

import (
	"fmt"
	"slices"

	"raftlab/internal/cli"
)

// isRemoved reports whether key names the setting that raftkv no longer has. A target file may
// still declare a setting of that name.
func (e *Experiment) isRemoved(key string) bool {
	if key != cli.PeerFastPath {
		return false
	}
	s := DefaultSettings(e.targets)
	_, isDeclared := s.lookup(key)
	return !isDeclared
}

// dropRemovedSetting lets a file of an earlier release load, unless it asks for what was removed.
func (d *document) dropRemovedSetting() error {
	lists := []*axisList{&d.Fixed, &d.Baseline, &d.Vary, &d.Each}
	for i := range d.Include {
		lists = append(lists, &d.Include[i])
	}
	if d.OtherStores != nil {
		lists = append(lists, &d.OtherStores.Fixed)
	}
	for _, list := range lists {
		i := slices.IndexFunc(*list, func(entry axisEntry) bool { return d.isRemoved(entry.Key) })
		if i < 0 {
			continue
		}
		entry := (*list)[i]
		for _, value := range entry.Values {
			if err := cli.CheckPeerFastPath(value); err != nil {
				return fmt.Errorf("line %d: %w", entry.line, err)
			}
		}
		*list = slices.Delete(*list, i, i+1)
	}
	d.Subject = slices.DeleteFunc(d.Subject, d.isRemoved)
	d.GroupBy = slices.DeleteFunc(d.GroupBy, d.isRemoved)
	return nil
}
