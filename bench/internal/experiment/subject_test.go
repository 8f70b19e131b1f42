package experiment

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

// expandWith expands a built-in experiment. An argument with a comma is one of --vary, "endpoints"
// stands for that flag, and any other argument is one of --set.
func expandWith(t *testing.T, name string, args ...string) (*Matrix, error) {
	t.Helper()
	e := mustLoad(t, name)
	for _, arg := range args {
		switch {
		case arg == "endpoints":
			require.NoError(t, e.SetExternal())
		case strings.Contains(arg, ","):
			require.NoError(t, vary(e, arg))
		default:
			require.NoError(t, set(e, arg))
		}
	}
	return Expand(e)
}

// Every built-in experiment either means something for a target, or fails. A new experiment has to
// be listed here, or to name its subject.
func TestBuiltInExperimentsKeepTheirSubject(t *testing.T) {
	registerSystems(t)
	general := []string{"concurrency", "load", "quick", "throughput", "value-size"}
	for args, want := range map[string][]string{
		"target=mystore":           slices.Concat(general, []string{"failover", "memory", "storage"}),
		"target=raftkv,mystore":    slices.Concat(general, []string{"failover", "memory", "storage"}),
		"target=mystore endpoints": general,
		"endpoints":                slices.Concat(general, []string{"reads"}),
	} {
		if testing.Short() && args != "target=mystore" {
			continue
		}
		var runnable []string
		for _, name := range Names() {
			if _, err := expandWith(t, name, strings.Fields(args)...); err == nil {
				runnable = append(runnable, name)
			}
		}
		assert.ElementsMatch(t, want, runnable, args)
	}
}

func TestLostSubject(t *testing.T) {
	registerSystems(t)
	for line, want := range map[string]string{
		"wan target=mystore":      "for target=mystore: it has no setting link-delay;",
		"wan nodes=1":             "for target=raftkv: link-delay has no effect without followers;",
		"tls target=mystore":      "it has no setting tls;",
		"tls tls=off":             "every variant has tls=off;",
		"reads op=put":            "read has no effect without op=get",
		"topology target=mystore": "only topology=processes is feasible, because target=mystore requires",
	} {
		args := strings.Fields(line)
		_, err := expandWith(t, args[0], args[1:]...)
		assert.ErrorContains(t, err, "experiment "+args[0]+" cannot answer its question", line)
		assert.ErrorContains(t, err, want, line)
	}

	_, err := Parse([]byte("name: x\nsubject: tsl\nvary: {tls: [on, off]}"), "x.yaml", targets)
	assert.ErrorContains(t, err, `subject "tsl" is not a setting that the experiment fixes or varies`)
}

func TestConditionsMustReachEveryTarget(t *testing.T) {
	registerSystems(t)
	for _, line := range []string{
		"quick link-delay=25ms", "quick link-bandwidth=10MB/s", "quick link-drop=0.1", "quick tls=on",
		"quick link-delay=0s,5ms",
	} {
		name, condition, _ := strings.Cut(line, " ")
		_, err := expandWith(t, name, "target=raftkv,mystore", condition)
		assert.ErrorContains(t, err, "applies to target=raftkv but not to target=mystore", line)
	}
	_, err := expandWith(t, "quick", "target=raftkv,mystore", "link-delay=0s")
	assert.NoError(t, err)

	const partition = "events=partition leader at 0s for 100ms"
	_, err = expandWith(t, "quick", "target=raftkv,mystore", partition)
	assert.ErrorContains(t, err, "no variant of target=mystore is feasible: target=mystore supports only the events")

	_, err = Expand(parse(t, "name: x\ninclude: [{target: raftkv, link-delay: 5ms}, {target: mystore}]"))
	assert.ErrorContains(t, err, "link-delay=5ms applies to target=raftkv but not to target=mystore")
}

// What counts is whether a target has a setting, not which target it is.
func TestTargetWithTheSubjectAsItsOwnSetting(t *testing.T) {
	type settings struct {
		Delay time.Duration `setting:"link-delay" usage:"delay between nodes"`
	}
	registerSystems(t, target.System{Name: "linked", Start: stubStart, Connect: stubConnect, Settings: &settings{}})
	m, err := expandWith(t, "wan", "target=linked")
	require.NoError(t, err)
	assert.Contains(t, formatMatrix(m), "skipped link-drop=0,0.01: no effect without", "a lost condition is named")
	_, err = expandWith(t, "quick", "target=raftkv,linked", "link-delay=25ms")
	assert.NoError(t, err)
}

func TestSettingOfOneTargetIsSkippedForTheOther(t *testing.T) {
	registerSystems(t)
	m, err := expandWith(t, "quick", "target=raftkv,mystore", "storage=wal", "sync=never", "calls=unary")
	require.NoError(t, err)
	require.Len(t, m.Skipped, 1)
	assert.Equal(t, "sync=never: no effect on target=mystore", m.Skipped[0].String())
}

func TestDiskRequirements(t *testing.T) {
	registerSystems(t)
	const stall = "events=stall-disk 1 at 0s for 1ms"
	for want, args := range map[string][]string{
		"disk-delay=1ms has no effect without storage=wal": {"disk-delay=1ms"},
		"has no effect without " + needsSimulatedDisk:      {"target=mystore", "storage=wal", "disk-delay=1ms"},
		"stall-disk requires " + needsSimulatedDisk:        {"target=mystore", "storage=wal", stall},
		"so the two cannot be compared":                    {"target=raftkv,mystore", "storage=wal", "disk-delay=1ms"},
	} {
		_, err := expandWith(t, "load", args...)
		assert.ErrorContains(t, err, want)
	}

	e := mustLoad(t, "load")
	e.Metric = results.MetricFsyncs
	_, err := Expand(e)
	require.ErrorContains(t, err, "metric fsyncs/op requires storage=wal")
	require.NoError(t, set(e, "storage=wal"))
	_, err = Expand(e)
	assert.NoError(t, err)
}

// Nobody chooses a slow disk, so its values are not compared, and none of them is recommended.
func TestDiskDelayIsACondition(t *testing.T) {
	m, err := expandWith(t, "load", "storage=wal", "disk-delay=0s,10ms")
	require.NoError(t, err)
	require.Len(t, m.Variants, 2)
	assert.Empty(t, m.Variants[1].BaselineID)
}
