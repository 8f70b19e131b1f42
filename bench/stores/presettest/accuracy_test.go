package presettest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// tableRepetitions is the number of trials behind each figure. None is left out or repeated.
const tableRepetitions = 4

// row is a load under which the table compares a preset with its real target.
type row struct {
	conditions     string // in which a time without a label is the round trip
	metric         string
	flags, events  string
	target, preset string // further flags for one side
}

const (
	steady  = " --keys 100 --warmup 3s -d 10s"
	varying = " --disk-delay 2ms --disk-delay-p99 6ms"
)

// The same loads show the recovery of both libraries.
var (
	longOutage = row{
		conditions: "20 ms, 1,000 puts/s, a follower is down for 12 s", metric: results.MetricCatchUp,
		flags: "--link-delay 10ms --rate 1000 -d 36s" + varying, events: "kill follower at 1s; restart killed at 13s",
	}
	shortOutage = row{
		conditions: "The same for 8 s", metric: results.MetricCatchUp,
		flags: longOutage.flags, events: "kill follower at 1s; restart killed at 9s",
	}
	failover = row{
		conditions: "2 ms, 300 puts/s, the leader fails", metric: results.MetricDowntime,
		flags: "--link-delay 1ms --rate 300 -d 8s" + varying, events: "kill leader at 1s",
	}
	partition = row{
		conditions: "50 ms, 200 Mbit/s, 500 puts/s of 4 KiB, a follower is partitioned for 8 s",
		metric:     results.MetricDowntime,
		flags:      "--link-delay 25ms --link-bandwidth 200Mbit/s --rate 500 --value-size 4KiB --keys 2000 -d 14s" + varying,
		events:     "partition follower at 1s for 8s",
	}
)

// So do these for a steady state.
var (
	manyClients = row{
		conditions: "40 ms, 10 ms per fsync, 256 clients", metric: results.MetricThroughput,
		flags: "--link-delay 20ms --disk-delay 10ms -c 256" + steady,
	}
	fewClients = row{
		conditions: "The same with 16 clients", metric: results.MetricThroughput,
		flags: "--link-delay 20ms --disk-delay 10ms -c 16" + steady,
	}
	varyingFsyncs = row{
		conditions: "1 ms, 500 puts/s, fsyncs of 4 ms with a p99 of 12 ms", metric: results.MetricP99,
		flags: "--link-delay 500us --disk-delay 4ms --disk-delay-p99 12ms --rate 500" + steady,
	}
	slowerFollowers = row{
		conditions: "0.5 ms, 2,000 puts/s, 2 ms per fsync, or 2.2 ms on the followers", metric: results.MetricP99,
		flags: "--link-delay 250us --disk-delay 2ms --disk-delay@2+3 2200us --rate 2000" + steady,
	}
)

var libraries = []struct {
	name, target, preset string
	rows                 []row
}{
	{name: "hashicorp/raft 1.7.3", target: hashicorpTarget, preset: hashicorpPreset, rows: []row{
		manyClients,
		fewClients,
		{
			conditions: "0.1 ms, 4 ms per fsync, 128 clients, 8 entries per append", metric: results.MetricThroughput,
			flags:  "--link-delay 50us --disk-delay 4ms -c 128" + steady,
			target: "--set max-append-entries=8", preset: "--append-count 8 --batch-count 8",
		},
		{
			conditions: "20 ms, 1 ms per fsync, 512 clients, 256 entries per append", metric: results.MetricThroughput,
			flags:  "--link-delay 10ms --disk-delay 1ms -c 512" + steady,
			target: "--set max-append-entries=256", preset: "--append-count 256 --batch-count 256",
		},
		varyingFsyncs,
		slowerFollowers,
		longOutage,
		shortOutage,
		failover,
		partition,
	}},
	{name: "go.etcd.io/raft 3.7.0", target: etcdRaftTarget, preset: etcdRaftPreset, rows: []row{
		manyClients,
		fewClients,
		{
			conditions: "100 ms, 2 MB/s, 2 ms per fsync, 8 clients, values of 256 KiB", metric: results.MetricThroughput,
			flags: "--link-delay 50ms --link-bandwidth 2MB/s --disk-delay 2ms -c 8 --value-size 256KiB --keys 8 " +
				"--warmup 5s -d 20s",
		},
		varyingFsyncs,
		slowerFollowers,
		longOutage,
		shortOutage,
		failover,
		partition,
		{
			conditions: "The same with `PreVote`", metric: partition.metric,
			flags: partition.flags, events: partition.events, target: "--set pre-vote=true",
		},
	}},
}

// The table in docs/accuracy.md has the rows above. -rewrite measures them.
func TestAccuracyTable(t *testing.T) {
	table := generatedTable(t, "accuracy.md", func() string {
		return formatTable(func(target, preset string, r row) string { return measureRow(t, target, preset, r) })
	})
	figures := regexp.MustCompile(`(?m)[*\d][^|]* \| \d[^|]* \|$`)
	want := formatTable(func(string, string, row) string { return "" })
	assert.Equal(t, want, figures.ReplaceAllString(table, " |"), "the table is stale; run make accuracy")
}

// formatTable returns the table. figures returns the last two cells of a row.
func formatTable(figures func(target, preset string, r row) string) string {
	var b strings.Builder
	b.WriteString("| Library | Conditions | Metric | Real | Preset |\n|---|---|---|--:|--:|\n")
	for _, library := range libraries {
		name := " **" + library.name + "**"
		for _, r := range library.rows {
			metric := results.MetricByKey(r.metric).Name
			fmt.Fprintf(&b, "|%s | %s | %s | %s |\n", name, r.conditions, metric, figures(library.target, library.preset, r))
			name = ""
		}
	}
	return b.String()
}

// measureRow returns the real figure, in bold if it differs by more than a quarter, and the preset's.
func measureRow(t *testing.T, target, preset string, r row) string {
	t.Helper()
	measure := func(subject, more string) float64 {
		flags := strings.Join([]string{subject, more, r.flags}, " ")
		t.Logf("%s --events %q", flags, r.events)
		return median(t, r.metric, simulate(t, tableRepetitions, flags, r.events))
	}
	actual, predicted := measure(target, r.target), measure(preset, r.preset)

	format := results.MetricByKey(r.metric).Format
	if max(actual, predicted) > 1.25*min(actual, predicted) {
		return fmt.Sprintf("**%s** | %s", format(actual), format(predicted))
	}
	return fmt.Sprintf("%s | %s", format(actual), format(predicted))
}
