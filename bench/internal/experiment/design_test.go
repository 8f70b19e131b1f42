package experiment

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
	"raftlab/transport"
)

// These tests are about package design, but only an experiment knows which settings affect a variant.

// describeGroups lists the variants of each group, its purpose, and any control that it has or shares.
func describeGroups(d results.Design) string {
	var groups []string
	for _, g := range d.Groups {
		text := string(g.Goal.Purpose) + " " + strings.Join(g.Variants, " ")
		switch {
		case g.OwnsControl():
			text += ", " + g.Control.Variant + " copies " + g.Control.Original
		case g.Control != nil:
			text += ", shares " + g.Control.Variant
		}
		groups = append(groups, text)
	}
	return strings.Join(groups, "; ")
}

func TestGroups(t *testing.T) {
	for flags, want := range map[string]string{
		"value-size=64KiB,4MiB chunk-size=32KiB,64KiB": "choose v01 v02, v05 copies v01; choose v03 v04, v06 copies v03",
		"topology=simulated cores=0 rate=9 conns=1,2":  "choose v01 v02",
		"clients=1,16,64":                              "saturate v01 v02 v03, v04 copies v01",
		"op=put,get":                                   "describe v01; describe v02",
		"nodes=3,5":                                    "choose v01 v02, v03 copies v01",
		"nodes=3,5 clients=1,2":                        "choose v01 v03, v05 copies v01; choose v02 v04, v06 copies v02",
		"nodes=3,5 conns=1,2":                          "choose v01 v02, v05 copies v01; choose v03 v04, v06 copies v03",
		"storage=wal,memory disk-delay=1ms,2ms":        "choose v01 v03, v04 copies v01; describe v02",
		"storage=memory,wal disk-delay=1ms,2ms":        "choose v01 v02 v03, v04 copies v01",
		"value-size=8MiB chunking=none,fragment,paced": "choose v01 v02 v03, v04 copies v02",
		"value-size=8MiB chunking=fragment,none":       "choose v01 v02",
	} {
		m, err := expandWith(t, PlainLoad, strings.Fields(flags)...)
		require.NoError(t, err, flags)
		assert.Equal(t, want, describeGroups(m.Design), flags)
	}
}

func TestGroupsWithoutAdviceShareAControl(t *testing.T) {
	m := mustExpand(t, mustLoad(t, "concurrency"))
	assert.Equal(t, "saturate v01 v02 v03 v04, v09 copies v01; saturate v05 v06 v07 v08, shares v09",
		describeGroups(m.Design))
}

// A list of values asks which of them is best, whatever the experiment has asked.
func TestVaryingASettingEndsADescription(t *testing.T) {
	for flags, want := range map[string]bool{"clients=8,16": true, "conns=1,2": false, "server-bin=old,new": false} {
		m, err := expandWith(t, "quick", flags)
		require.NoError(t, err, flags)
		assert.Equal(t, want, m.Design.IsDescriptive(), flags)
	}
}

func TestGoals(t *testing.T) {
	const values = "vary: {conns: [1, 2]}\n"
	events := func(script string) string { return "fixed: {storage: wal, rate: 100, events: '" + script + "'}\n" }
	const (
		load     = "ops/s and side effects"
		tail     = "p99-latency-ns"
		downtime = "downtime-ns and side effects"
		catchUp  = "catch-up-s and side effects, catch-up-time"
	)
	for source, want := range map[string]string{
		values:                                                        load,
		values + "fixed: {rate: 100}":                                 tail,
		values + "metric: MB/s":                                       "bytes/s and side effects",
		values + "metric: ops/s":                                      load,
		values + "metric: MB/s\nfixed: {rate: 100}":                   tail,
		values + "metric: p50":                                        "p50-latency-ns",
		"vary: {value-size: [1KiB, 2KiB]}":                            "bytes/s and side effects",
		values + events("partition leader at 100ms for 1s"):           downtime,
		values + events("kill 1 at 100ms"):                            downtime,
		values + events("kill 2 at 100ms; kill 3 at 200ms"):           downtime,
		values + "fixed: {events: pause leader at 100ms for 1s}":      downtime,
		values + events("stall-disk leader at 100ms for 1s"):          tail,
		values + events("kill follower at 100ms"):                     tail,
		values + events("pause follower at 100ms for 1s"):             catchUp,
		values + events("join at 100ms"):                              catchUp,
		values + events("join at 100ms") + "metric: p99":              tail,
		values + events("join at 100ms") + "metric: memory":           "RSS, catch-up-usage",
		values + events("kill leader at 100ms") + "metric: catch-up":  "catch-up-s, catch-up-time",
		events("join at 100ms"):                                       tail + ", catch-up-usage",
		events("kill leader at 100ms"):                                tail,
		"vary: {clients: [1, 2]}\nfixed: {events: join at 100ms}":     load,
		"vary: {events: [none, kill leader at 1s]}\nfixed: {rate: 9}": tail,
	} {
		e, err := Parse([]byte("name: x\n"+source), "x.yaml", NewRegistry())
		require.NoError(t, err, source)
		goal := mustExpand(t, e).Design.Groups[0].Goal
		got := goal.Metric
		if goal.WeighsSideEffects {
			got += " and side effects"
		}
		if goal.Focus != results.FocusLoad {
			got += ", " + string(goal.Focus)
		}
		assert.Equal(t, want, got, source)
	}
}

func TestMetricFlagIsTheOnlyOneThatCounts(t *testing.T) {
	e := mustLoad(t, "chunk-size-short")
	assert.True(t, mustExpand(t, e).Design.Groups[0].Goal.WeighsSideEffects)
	e.SetMetric(results.MetricBytesPerSecond)
	assert.False(t, mustExpand(t, e).Design.Groups[0].Goal.WeighsSideEffects)
}

func TestABaselineThatNamesALoadIsComparedWithTheOthers(t *testing.T) {
	m, err := expandLines("vary: {clients: [1, 8], op: [put, get]}; baseline: {clients: 1}")
	require.NoError(t, err)
	require.Len(t, m.Design.Groups, 2)
	assert.Equal(t, []string{"v01", "v03"}, m.Design.Groups[0].Variants)
}

func TestInvalidPairs(t *testing.T) {
	const axes = "vary: {conns: [1, 2, 3], clients: [4, 5]}; "
	for pairs, want := range map[string]string{
		"{conns: 1}":                       "needs one setting with two values",
		"{conns: [1, 2, 3]}":               "conns has 3 values, but",
		"{conns: [1, 2], clients: [4, 5]}": "clients has 2 values, but",
		"{gogc: [100, 200]}":               `cannot pair by "gogc", which does not vary`,
		"{conns: [1, 7]}":                  `"pairs" compares conns=1 with conns=7, but no two variants`,
		"{clients: [4, 5]}":                `"pairs" compares clients=4 with clients=5, but no two variants`,
	} {
		_, err := expandLines(axes + "pairs: [" + pairs + "]")
		assert.ErrorContains(t, err, want, pairs)
	}
}

func TestFlagsThatNarrowADescriptiveExperiment(t *testing.T) {
	const source = "name: x\nvary: {conns: [1, 2, 3]}\ndescriptive: true\npairs: [{conns: [1, 3]}]"
	e, err := Parse([]byte(source), "x.yaml", NewRegistry())
	require.NoError(t, err)
	require.NoError(t, vary(e, "conns=1,2"))
	m := mustExpand(t, e)
	assert.True(t, m.Design.IsDescriptive())
	require.Len(t, m.Skipped, 1)
	assert.Contains(t, m.Skipped[0].String(), "conns=1,3")
}

// Package design must not link the transport, so it lists the strategies that need their own chunk size.
func TestStrategiesWithASuggestedChunkSizeAreOneChange(t *testing.T) {
	s := DefaultSettings(NewRegistry())
	chunking, _ := s.lookup("chunking")
	for _, strategy := range chunking.Values {
		var group []*results.Variant
		for _, value := range []string{"other", strategy} {
			for _, size := range []string{"1MiB", "32KiB"} {
				group = append(group, &results.Variant{Params: map[string]string{"chunking": value, "chunk-size": size}})
			}
		}
		isOneChange := design.CountChanges([]string{"chunking", "chunk-size"}, group, group[0], group[3]) == 1
		assert.Equal(t, transport.LookupChunking(strategy).SuggestedChunkSize > 0, isOneChange, strategy)
	}
}
