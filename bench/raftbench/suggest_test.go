package raftbench

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/stores/etcdraft"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

// A flag, --set, an experiment and a preset get the same help.
func TestNamesFromOtherSoftware(t *testing.T) {
	const (
		linkDelay  = "--link-delay?); --link-delay is the emulated one-way network latency to each peer, which is half"
		appendSize = "--append-size?); --append-size is the maximum total size of the entries in one Raft append"
	)
	for name, want := range testutil.OnlyIfShort(t, map[string]string{
		"rtt":               linkDelay,
		"rtt@3":             linkDelay,
		"fsync":             "--disk-delay or --sync?); --disk-delay is the emulated disk latency",
		"election-timeout":  "--election-ticks or --tick?); --election-ticks is the election timeout in ticks; ",
		"max-size-per-msg":  appendSize,
		"MaxSizePerMsg":     appendSize,
		"max_recv_msg_size": "--max-message-size or --max-request-size?)",
		"packet-loss":       "--link-loss?)",
	}, "rtt") {
		want = "(did you mean " + want
		_, isOption := setting.Lookup(etcdraft.System().Settings, name)
		isOption = isOption || name == "election-timeout" // an option of a library is a flag too, which needs its target
		for _, command := range []string{"run", "overview", "cluster"} {
			_, _, stderr := raftbench(t.Context(), command, "--"+name, "1")
			if isOption && command != "cluster" {
				assert.Contains(t, stderr, "has no effect without target=", command)
			} else {
				assert.Contains(t, stderr, want, command)
			}
		}
		for _, args := range [][]string{
			{"run", "--set", name + "=1"},
			{"run", "--preset", experimentFile(t, name+": 1\n")},
			{"run", experimentFile(t, "name: x\nfixed: {"+name+": 1}\n")},
		} {
			_, _, stderr := raftbench(t.Context(), args...)
			assert.Contains(t, stderr, strings.ReplaceAll(want, "--", ""), args)
		}
	}
}

func TestHabitsFromOtherLoadGenerators(t *testing.T) {
	for line, want := range map[string]string{
		"run --json":          "(did you mean --format json?)",
		"report --json":       "(did you mean --format json?)",
		"run 127.0.0.1:21001": "(did you mean raftbench run --endpoints 127.0.0.1:21001?)",
	} {
		code, _, stderr := raftbench(t.Context(), strings.Fields(line)...)
		assert.Equal(t, exitUsage, code, line)
		assert.Contains(t, stderr, want, line)
	}
}

func TestEveryMappedOptionSuggestsItsSetting(t *testing.T) {
	testutil.SkipIfShort(t)
	options := 0
	for _, s := range new(experiment.DefaultSettings(experiment.NewRegistry())).All() {
		source, _, _ := strings.Cut(s.Source, " (")
		for option := range strings.FieldsSeq(strings.ReplaceAll(source, ",", "")) {
			options++
			_, _, stderr := raftbench(t.Context(), "run", "--set", option+"=1")
			assert.Regexp(t, `did you mean [^?]*`+s.Name+`\b`, stderr)
		}
	}
	assert.NotZero(t, options)
}
