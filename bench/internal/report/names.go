package report

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
)

// axes returns the settings that differ between variants.
func (d *Report) axes() []string {
	axes := slices.Clone(d.Run.Experiment.Axes)
	for _, v := range d.Run.Variants { // ceilings may add one, such as rpc
		for _, a := range sortedKeys(v.Params) {
			if !slices.Contains(axes, a) {
				axes = append(axes, a)
			}
		}
	}
	return slices.DeleteFunc(axes, func(a string) bool {
		another := func(v results.Variant) bool { return v.Params[a] != d.Run.Variants[0].Params[a] }
		return !slices.ContainsFunc(d.Run.Variants, another)
	})
}

// valuesOf lists the values of a setting in the order of the matrix; "" is unknown.
func valuesOf(variants []*results.Variant, axis string) []string {
	var out []string
	for _, v := range variants {
		if s := cmp.Or(v.Params[axis], v.Config[axis]); !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}

// settings names a variant by its values of some axes.
func settings(v *results.Variant, axes []string) string {
	var parts []string
	for _, a := range axes {
		if v.Params[a] != "" {
			parts = append(parts, analysis.Setting(v, a))
		}
	}
	return strings.Join(parts, " · ")
}

// name returns a variant's distinctive settings within the run.
func (d *Report) name(v *analysis.VariantSummary) string {
	name := cmp.Or(settings(&v.Variant, d.axes()), v.Variant.Name)
	return name + map[string]string{results.RoleAA: " (A/A)", results.RoleEcho: " (ceiling)"}[v.Variant.Role]
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// conditions spells out the conditions of an answer.
func (d *Report) conditions(of map[string]string) string {
	words := settings(&results.Variant{Params: of}, d.Run.Experiment.Axes)
	if words == "" && len(d.Summary.Results) > 1 { // the others change settings that this one leaves alone
		return "otherwise"
	}
	return words
}

// meanings explains values of the axes target, calls and storage.
var meanings = map[string]string{
	results.TargetDirect: "the nodes without gRPC",
	results.CallsUnary:   "its client takes more CPU than the load generator's own",
	"wal":                "the log is on disk; otherwise in memory",
	results.CallsBatched: "as raftlab's Go client sends them; your own service needs a stream or a batch RPC for it",
}

// legend explains the compared targets, calls and storage, and some columns, as a sentence after others.
func (d *Report) legend(columns []column) string {
	var parts []string
	for _, axis := range []string{"target", "calls", "storage"} {
		values := valuesOf(d.Run.MeasuredVariants(), axis)
		for _, value := range values {
			meaning := meanings[value]
			if system := driver.LookupSystem(value); axis == "target" && system != nil {
				meaning = system.Usage
			}
			if meaning != "" && len(values) > 1 {
				parts = append(parts, analysis.Setting(&results.Variant{Params: map[string]string{axis: value}}, axis)+": "+meaning)
			}
		}
	}
	for _, c := range columns {
		switch c.Key {
		case results.MetricEchoFraction:
			parts = append(parts, c.Name+": compared with a grpc-go server that only returns the same messages; raftkv's own server can exceed it")
		case results.MetricLeaderCPU:
			parts = append(parts, c.Name+": for one operation; at full load a leader does at most its cores divided by this")
		}
	}
	if len(parts) == 0 {
		return ""
	}
	s := strings.Join(parts, "; ")
	return " " + strings.ToUpper(s[:1]) + s[1:] + "."
}
