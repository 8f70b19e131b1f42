package request_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results/request"
)

// recorded returns a request that has something in each of its collections.
func recorded() request.Request {
	return request.Request{
		Program: "raftbench",
		Settings: []request.Setting{
			{Key: "clients", Values: []string{"1", "8"}, Varies: true, HasFlag: true},
			{Key: "storage", Values: []string{"wal"}, HasFlag: true},
		},
		Measure: map[string]string{"duration": "2s"},
		Other:   map[string]string{"seed": "7"},
	}
}

// A report derives several commands from the recorded request, including the one that reproduces the run.
func TestChangesLeaveTheOriginalAlone(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(request.Request) request.Request
		want   string
	}{
		"without a setting": {
			change: func(r request.Request) request.Request { return r.Without("clients") },
			want:   "--storage wal --duration 2s --seed 7",
		},
		"without the duration": {
			change: func(r request.Request) request.Request { return r.Without("duration") },
			want:   "--clients 1,8 --storage wal --seed 7",
		},
		"without the seed and a setting": {
			change: func(r request.Request) request.Request { return r.Without("seed", "storage") },
			want:   "--clients 1,8 --duration 2s",
		},
		"with one value for a list": {
			change: func(r request.Request) request.Request { return r.WithSetting("clients", "4") },
			want:   "--storage wal --clients 4 --duration 2s --seed 7",
		},
		"with another duration": {
			change: func(r request.Request) request.Request { return r.WithMeasure("duration", "9s") },
			want:   "--clients 1,8 --storage wal --duration 9s --seed 7",
		},
		"with another seed": {
			change: func(r request.Request) request.Request { return r.WithSeed(12) },
			want:   "--clients 1,8 --storage wal --duration 2s --seed 12",
		},
	} {
		original := recorded()
		assert.Equal(t, "raftbench run "+tt.want, tt.change(original).String(), name)
		assert.Equal(t, recorded(), original, name)
	}
}

func TestCommandLine(t *testing.T) {
	for want, r := range map[string]request.Request{
		"quick --preset etcd --preset wan": {Experiment: "quick", Presets: []request.Preset{{Name: "etcd"}, {Name: "wan"}}},
		"--set link-delay@3=1ms":           {Settings: []request.Setting{{Key: "link-delay@3", Values: []string{"1ms"}}}},
		"--vary conns=1,2": {
			Settings: []request.Setting{{Key: "conns", Values: []string{"1", "2"}, Varies: true}},
		},
		"--events 'join at 1s'": {
			Settings: []request.Setting{{Key: "events", Values: []string{"join at 1s"}, HasFlag: true}},
		},
		"--max-regression 7%":              {MaxRegression: 0.07},
		"--explain --metric p99 --verify":  {Explain: true, Metric: "p99", Verify: true},
		"--endpoints a:1,b:2":              {Endpoints: []string{"a:1", "b:2"}},
		"--image raftkv:dev --no-profiles": {Image: "raftkv:dev", NoProfiles: true},
	} {
		r.Program = "bin/raftbench"
		assert.Equal(t, "bin/raftbench run "+want, r.String())
	}
}

func TestValuesSurviveTheCommandLine(t *testing.T) {
	for _, values := range [][]string{{"1"}, {"1", "2"}, {"a,b", "c"}, {`a "b"`, "c"}} {
		r := request.Request{Settings: []request.Setting{{Key: "x", Values: values, Varies: true, HasFlag: true}}}
		words := r.Words()
		assert.Equal(t, values, request.SplitValues(words[len(words)-1]))
	}
}

func TestFixedSettingsAreNotVaried(t *testing.T) {
	r := recorded()
	assert.Equal(t, recorded().Settings[:1], r.Varied())
	assert.True(t, r.Has("storage"))
	assert.False(t, r.Has("duration"), "it is no setting")
}

// Only the name of a flag says whether it has an argument.
func TestArgumentMayBeTheWordTrue(t *testing.T) {
	r := request.Request{Program: "raftbench", Image: "true", Verify: true}
	assert.Equal(t, "raftbench run --image true --verify", r.String())
}
