package results

import (
	"slices"
	"strconv"

	"raftlab/bench/internal/results/param"
)

// KeepDefaults makes the commands that derive from a run ask for the values that it had without asking, if their
// defaults have changed since release 0.11.0. builtInWorkloads are the values of workload that name no file.
func (r *Run) KeepDefaults(builtInWorkloads []string) {
	r.keepConstantFsyncs()
	r.keepClients(builtInWorkloads)
}

// keepConstantFsyncs keeps the fsyncs from varying, as they do by default.
func (r *Run) keepConstantFsyncs() {
	var kinds []FsyncKind
	for i := range r.Variants {
		kinds = append(kinds, r.Variants[i].Fsyncs()...)
	}
	name := param.DiskDelayP99.Name
	isInExperiment := r.Experiment.Fixed(name) != "" || slices.Contains(r.Experiment.Axes, name)
	if !isInExperiment && slices.Contains(kinds, ConstantFsyncs) {
		r.keep(name, "0")
	}
}

// keepClients keeps a YCSB file without threadcount from getting one client, which also replaces those of a built-in
// experiment. The record does not say whether the file has a threadcount, but repeating one does no harm.
func (r *Run) keepClients(builtInWorkloads []string) {
	name := param.Clients.Name
	var counts []string
	hasFile := false
	for i := range r.Variants {
		if v := &r.Variants[i]; v.Change == nil {
			counts = append(counts, v.Setting(name))
			workload := param.Workload.Of(v.Config)
			hasFile = hasFile || workload != "" && !v.Has(param.NoWorkload) && !slices.Contains(builtInWorkloads, workload)
		}
	}
	if !hasFile || len(slices.Compact(counts)) > 1 || r.Experiment.Explicit[name] != "" {
		return
	}
	if clients, err := strconv.Atoi(counts[0]); err == nil && clients > 1 { // an open loop may have no number
		r.keep(name, counts[0])
	}
}

// keep adds a setting to the commands, unless they have a flag for it.
func (r *Run) keep(name, value string) {
	if r.Request.Has(name) {
		return
	}
	r.Request = r.Request.WithSetting(name, value)
	if r.ExplainCommand != "" {
		r.ExplainCommand += " --" + name + " " + value
	}
}
