package experiment

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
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
	general := []string{"concurrency", "load", "quick", "value-size"}
	for args, want := range map[string][]string{
		"target=mystore":        slices.Concat(general, []string{"memory", "storage"}),
		"target=raftkv,mystore": slices.Concat(general, []string{"memory", "storage"}),
		"endpoints":             slices.Concat(general, []string{"reads", "throughput", "throughput-short"}),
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
		"wan nodes=1":                "for target=raftkv: link-delay has no effect without followers;",
		"tls target=mystore tls=off": "it has no setting tls;",
		"topology endpoints":         "--endpoints leaves no topology",
		"tls tls=off":                "every variant has tls=off;",
		"reads op=put":               "read has no effect without op=get",
	} {
		args := strings.Fields(line)
		_, err := expandWith(t, args[0], args[1:]...)
		assert.ErrorContains(t, err, "experiment "+args[0]+" cannot answer its question", line)
		assert.ErrorContains(t, err, want, line)
	}

	_, err := expandLines("subject: chunk-size; vary: {chunk-size: [1MiB, 8MiB]}")
	assert.ErrorContains(t, err, "only chunk-size=1MiB is feasible, because chunk-size=8MiB exceeds")
	_, err = Parse([]byte("name: x\nsubject: tsl\nvary: {tls: [on, off]}"), "x.yaml", targets)
	assert.ErrorContains(t, err, `subject "tsl" is not a setting that the experiment fixes or varies`)
}

func TestSettingOfOneTargetIsSkippedForTheOther(t *testing.T) {
	registerSystems(t)
	m, err := expandWith(t, "quick", "target=raftkv,mystore", "storage=wal", "sync=never", "calls=unary")
	require.NoError(t, err)
	require.Len(t, m.Skipped, 1)
	assert.Equal(t, "sync=never: no effect on target=mystore", m.Skipped[0].String())
}

func TestDiskRequirements(t *testing.T) {
	_, err := expandWith(t, "load", "disk-delay=1ms")
	require.ErrorContains(t, err, "disk-delay=1ms has no effect without storage=wal")

	e := mustLoad(t, "load")
	e.Metric = results.MetricFsyncs
	_, err = Expand(e)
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
	assert.False(t, m.Design.Compares())
}

func TestEveryComparedTargetMustBeFeasible(t *testing.T) {
	registerSystems(t)
	_, err := expandWith(t, "load", "target=raftkv,mystore", "chunk-size=8MiB")
	assert.ErrorContains(t, err, "no variant of target=raftkv is feasible: chunk-size=8MiB exceeds")
}
