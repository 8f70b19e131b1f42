package overview

import (
	"maps"
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// heading adds to a title whether its run was simulated.
func heading(title string, r *report.Report) string {
	if results.SimulationOf(r.Run).IsTotal() {
		return title + " (simulated)"
	}
	return title + " (in real time)"
}

// wordedSettings are those that heading and describeConditions put into words.
var wordedSettings = param.Names(
	"topology", "op", "clients", "rate", "value-size", "large-value-size", "large-value-ratio",
	"storage", "sync", "disk-delay", "link-delay", "link-bandwidth",
)

// describeConditions states the load of a run unless its operations vary, its hardware, and all other
// settings that its experiment changes. The header has those of the user.
func describeConditions(r *report.Report) string {
	v := r.Run.MeasuredVariants()[0]
	load := ""
	if len(r.Answer.Results) == 1 || slices.Equal(r.ConditionAxes(), []string{param.Clients.Name}) {
		load = describeLoad(r, v)
	}
	others := param.Select(v.Config, slices.Sorted(maps.Keys(r.Run.Experiment.BuiltIn))...).Without(wordedSettings...)
	setup := phrase.Join(", ", describeStorage(v), describeLink(v), others.Flags())
	return phrase.Join(" ", load, "Setup: "+setup+".")
}

// describeLoad says in a sentence what the clients of a run do, all of which act like those of v.
func describeLoad(r *report.Report, v *results.Variant) string {
	load := param.Op.With(v.LoadName()).Flag()
	if v.LoadName() == param.OpPut.Value {
		load = "Puts"
	}
	counts := r.ValuesOf(param.Clients.Name)
	last := len(counts) - 1
	counts[last] = param.Clients.With(counts[last]).Label()
	load += " of " + phrase.ValueSizes(v.Config) + " from " + humanize.Alternatives(counts)
	if v.Rate() > 0 {
		load += " in an open loop at " + humanize.Count(v.Rate()) + " ops/s"
	}
	return load + "."
}

// describeStorage names a variant's storage in a sentence.
func describeStorage(v *results.Variant) string {
	delay := param.DiskDelay.In(v.Config)
	switch {
	case !v.Has(param.StorageWAL):
		return "in-memory log"
	case v.Has(param.SyncNever):
		return "WAL without fsync"
	case !delay.IsZero():
		return "WAL with " + delay.Sentence()
	}
	return "WAL"
}

// fieldsOf returns a variant's values of the named settings, including those for only some nodes.
func fieldsOf(v *results.Variant, names ...string) param.Key {
	var keys []string
	for _, name := range param.Names(names...) {
		keys = slices.Concat(keys, []string{name}, v.PerNodeKeys(name))
	}
	return param.Select(v.Config, keys...)
}

// hasGroupCommit reports whether each node of a variant shares an fsync among the appends that are pending.
func hasGroupCommit(v *results.Variant) bool {
	for _, loop := range fieldsOf(v, param.RaftLoop.Name) {
		if loop.Value == param.LoopSerial.Value {
			return false
		}
	}
	return true
}

// waitsOnlyForCPU reports whether a variant has no disk, link or schedule to wait for, as by default in the parts
// that run in real time. A figure that the CPU limits does not hold for other systems, so the summary says so.
// It need not repeat a condition that the user has chosen instead.
func waitsOnlyForCPU(v *results.Variant) bool {
	isClosedLoop := v.Rate() == 0 && !v.Thinks()
	link := fieldsOf(v, "link-delay", "link-jitter", "link-loss", "link-bandwidth", "nic-bandwidth", "client-delay")
	isLoopback := !v.IsSimulated() && xslices.All(link, param.Field.IsZero)
	return isClosedLoop && isLoopback && v.Has(param.StorageMemory)
}

// withCPULimit adds to a condition, such as "256 clients", that the CPU is the limit, if that holds for v.
func withCPULimit(condition string, v *results.Variant) string {
	if waitsOnlyForCPU(v) {
		return condition + " and the CPU as the limit"
	}
	return condition
}

// formatRoundTrip returns the round trip that a variant adds between its nodes, or "" if it adds none.
func formatRoundTrip(v *results.Variant) string {
	if delay := param.LinkDelay.Of(v.Config); delay > 0 {
		return humanize.Latency(2 * delay)
	}
	return ""
}

// describeLink names the link between the nodes of a variant, as in "4 ms RTT at 50MB/s".
func describeLink(v *results.Variant) string {
	link := "loopback"
	if delay := param.LinkDelay.In(v.Config); !delay.IsZero() || v.IsSimulated() {
		link = delay.Sentence()
	}
	if bandwidth := param.LinkBandwidth.In(v.Config); !bandwidth.IsZero() {
		link += " at " + bandwidth.Value
	}
	others := param.Select(v.Config, param.NICBandwidth.Name, param.ClientDelay.Name)
	others = slices.DeleteFunc(others, param.Field.IsZero)
	for _, name := range param.Names("link-delay", "link-bandwidth", "nic-bandwidth", "client-delay") {
		others = append(others, param.Select(v.Config, v.PerNodeKeys(name)...)...)
	}
	return phrase.Join(", ", link, others.Label())
}
