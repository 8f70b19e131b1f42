package overview

import (
	"maps"
	"slices"
	"time"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// heading adds to a title whether its run was simulated.
func heading(title string, r *report.Report) string {
	if results.SimulationOf(r.Run).IsTotal() {
		return title + " (simulated)"
	}
	return title + " (in real time)"
}

// wordedSettings are those that heading and describeConditions put into words.
var wordedSettings = []string{
	"topology", "op", "clients", "rate", "value-size", "large-value-size", "large-value-ratio",
	"storage", "sync", "disk-delay", "link-delay", "link-bandwidth",
}

// describeConditions states the load of a run unless its operations vary, its hardware, and all other
// settings that its experiment changes. The header has those of the user.
func describeConditions(r *report.Report) string {
	v := r.Run.MeasuredVariants()[0]
	load := ""
	if len(r.Answer.Results) == 1 || slices.Equal(r.ConditionAxes(), []string{"clients"}) {
		load = describeLoad(r, v)
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Run.Experiment.BuiltIn)), func(name string) bool {
		return slices.Contains(wordedSettings, name)
	})
	setup := phrase.Join(", ", describeStorage(v), describeLink(v), phrase.Settings(v.Config, others))
	return phrase.Join(" ", load, "Setup: "+setup+".")
}

// describeLoad says in a sentence what the clients of a run do, all of which act like those of v.
func describeLoad(r *report.Report, v *results.Variant) string {
	load := "op=" + v.LoadName()
	if v.LoadName() == "put" {
		load = "Puts"
	}
	counts := r.ValuesOf("clients")
	last := len(counts) - 1
	counts[last] = phrase.Clients(counts[last])
	load += " from " + humanize.Alternatives(counts)
	if v.Rate() > 0 {
		load += " in an open loop at " + humanize.Count(v.Rate()) + " ops/s"
	}
	return load + "; " + phrase.ValueSizes(v.Config) + "."
}

// describeStorage names a variant's storage in a sentence.
func describeStorage(v *results.Variant) string {
	delay, _ := time.ParseDuration(v.Config["disk-delay"])
	switch {
	case v.Config["storage"] != "wal":
		return "in-memory log"
	case v.Config["sync"] == "never":
		return "WAL without fsync"
	case delay > 0:
		return "WAL with " + humanize.Latency(delay) + " per fsync"
	}
	return "WAL"
}

// formatRoundTrip returns the round trip that a variant adds between its nodes, or "" if it adds none.
func formatRoundTrip(v *results.Variant) string {
	if delay, err := time.ParseDuration(v.Config["link-delay"]); err == nil && delay > 0 {
		return humanize.Latency(2 * delay)
	}
	return ""
}

// describeLink names the link between the nodes of a variant, as in "4 ms RTT at 50MB/s".
func describeLink(v *results.Variant) string {
	link := "loopback"
	if v.IsSimulated() {
		link = "undelayed links"
	}
	if roundTrip := formatRoundTrip(v); roundTrip != "" {
		link = roundTrip + " RTT"
	}
	if bandwidth := v.Config["link-bandwidth"]; bandwidth != "0" {
		link = phrase.Join(" at ", link, bandwidth)
	}
	keys := slices.DeleteFunc([]string{"nic-bandwidth", "client-delay"}, func(name string) bool {
		return slices.Contains([]string{"", "0", "0s"}, v.Config[name])
	})
	for _, name := range []string{"link-delay", "link-bandwidth", "nic-bandwidth", "client-delay"} {
		keys = append(keys, v.PerNodeKeys(name)...)
	}
	for _, key := range keys {
		link += ", " + phrase.Setting(key, v.Config[key])
	}
	return link
}
