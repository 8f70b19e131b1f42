package cpuprofile

import (
	"bytes"
	"fmt"
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/google/pprof/profile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/internal/process"
)

// newProfile returns a profile of two seconds with one sample for each stack. A stack lists its
// functions from the innermost, separated by spaces.
func newProfile(t *testing.T, stacks ...string) *Profile {
	t.Helper()
	p := &profile.Profile{
		SampleType:    []*profile.ValueType{{Type: "samples", Unit: "count"}, {Type: "cpu", Unit: "nanoseconds"}},
		DurationNanos: 2e9,
	}
	for _, stack := range stacks {
		location := &profile.Location{ID: uint64(len(p.Location) + 1)}
		for name := range strings.FieldsSeq(stack) {
			function := &profile.Function{ID: uint64(len(p.Function) + 1), Name: name}
			p.Function = append(p.Function, function)
			location.Line = append(location.Line, profile.Line{Function: function})
		}
		p.Location = append(p.Location, location)
		p.Sample = append(p.Sample, &profile.Sample{Location: []*profile.Location{location}, Value: []int64{1, 10e6}})
	}
	var data bytes.Buffer
	require.NoError(t, p.Write(&data))
	parsed, err := Parse(data.Bytes())
	require.NoError(t, err)
	return parsed
}

func TestSummarize(t *testing.T) {
	got := newProfile(t, "walk walk handle serve", "syscall.write handle serve", "handle serve").Summarize()
	assert.EqualValues(t, 3, got.Samples)
	assert.InDelta(t, 0.03, got.CPUS, 1e-9)
	assert.InDelta(t, 2, got.DurationS, 1e-9)
	assert.Equal(t, map[results.Layer]int64{results.LayerSyscalls: 1, results.LayerOther: 2}, got.Layers)
	assert.Equal(t, []results.ProfileFunction{
		{Name: "handle", Flat: 1, Cumulative: 3},
		{Name: "serve", Cumulative: 3, Wrapper: true},
		{Name: "syscall.write", Flat: 1, Cumulative: 1, Wrapper: true},
		{Name: "walk", Flat: 1, Cumulative: 1},
	}, got.Functions)
}

func TestLayers(t *testing.T) {
	const handler = " " + own + "/kv/internal/kvservice.(*Service).Put google.golang.org/grpc.(*Server).handleStream"
	const library = " github.com/hashicorp/raft.(*Raft).runFSM"
	for stack, want := range map[string]results.Layer{
		"runtime.memmove" + handler:                               results.LayerStore,
		"runtime.futex runtime.mallocgc" + handler:                results.LayerMemory,
		"runtime.futex runtime.chansend" + handler:                results.LayerScheduler,
		"runtime.mallocgc runtime.blockevent" + handler:           results.LayerProfiler,
		"go.etcd.io/raft/v3.(*raft).Step" + handler:               results.LayerRaft,
		own + "/kv/internal/replica.(*Replica).run" + handler:     results.LayerRaft,
		"syscall.write crypto/tls.(*Conn).Write" + handler:        results.LayerSyscalls,
		"crypto/aes.encrypt crypto/tls.(*Conn).Write" + handler:   results.LayerTLS,
		"golang.org/x/net/http2/hpack.(*Decoder).Write" + handler: results.LayerGRPC,

		"runtime.memmove main.(*fsm).Apply" + library:             results.LayerUser,
		"sort.Sort mystore.Apply" + library:                       results.LayerUser,
		"github.com/acme/kv/fsm.Apply" + library:                  results.LayerUser,
		"main.apply[go.shape.*go.etcd.io/raft/v3.T]" + library:    results.LayerUser,
		"syscall.write example.com/ours.Apply" + library:          results.LayerSyscalls,
		own + "/bench/stores/hashicorp.(*store).Apply" + library:  results.LayerStore,
		"aeshashbody type:.eq.example.com/ours.T" + library:       results.LayerRaft,
		"slices.Sort[example.com/ours.T]" + library:               results.LayerRaft,
		"github.com/armon/go-metrics.Set" + library + " main.run": results.LayerRaft,
	} {
		assert.Equal(t, want, layerOf(strings.Fields(stack)), stack)
	}
}

// A build under another module path gives the same summary, also for a profile from before the change.
func TestRenamedModule(t *testing.T) {
	summarize := func(module string) *results.CPUProfile {
		generic := module + "/transport.send[*" + module + "/kv.Entry]"
		return newProfile(t, generic, module+"/kv.Apply", "github.com/acme/store.Apply").Summarize()
	}
	want := summarize(process.Module)
	require.Equal(t,
		map[results.Layer]int64{results.LayerTransport: 1, results.LayerStore: 1, results.LayerUser: 1}, want.Layers)

	defer func(module string) { process.Module = module }(process.Module)
	process.Module = "github.com/acme/lab"
	assert.Equal(t, want, summarize(process.Module))
	assert.Equal(t, want, summarize("raftlab"))
}

// The scaled profile has the right total even if each sample shrinks to less than a nanosecond.
func TestWritePerUnit(t *testing.T) {
	p := newProfile(t, strings.Split("a,b,c,d,e,f,g,h", ",")...)
	for rate, want := range map[float64]int64{1000: 40_000, 20e6: 2} {
		var data bytes.Buffer
		require.NoError(t, p.WritePerUnit(&data, rate))
		scaled, err := profile.Parse(&data)
		require.NoError(t, err)
		var total int64
		for _, sample := range scaled.Sample {
			total += sample.Value[0]
		}
		assert.Equal(t, want, total, "%v units per second", rate)
	}
}

func TestParseRejectsOtherData(t *testing.T) {
	var heap bytes.Buffer
	require.NoError(t, pprof.Lookup("heap").WriteTo(&heap, 0))
	_, err := Parse(heap.Bytes())
	require.ErrorContains(t, err, "not a CPU profile")
	_, err = Parse([]byte("<html>"))
	require.Error(t, err)
}

func TestCallTree(t *testing.T) {
	p := newProfile(t, "walk walk serve", "raw syscall.write serve", "raw syscall.write serve", "serve")
	var format func(c *Call) string
	format = func(c *Call) string {
		var callees []string
		for _, callee := range c.Callees {
			callees = append(callees, format(callee))
		}
		return fmt.Sprintf("%s:%d%v", c.Function, c.Samples, callees)
	}
	root := p.CallTree(5, 3)
	require.Equal(t, ":4[serve:4[syscall.write:2[raw:2[]] walk:1[walk:1[]]]]", format(root))
	assert.Equal(t, ":4[serve:4[syscall.write:2[raw:2[]]]]", format(p.CallTree(4, 3)), "fewer calls")
	assert.Equal(t, ":4[serve:4[syscall.write:2[] walk:1[]]]", format(p.CallTree(5, 2)), "fewer levels")

	serve := root.Callees[0]
	assert.Equal(t, results.LayerOther, serve.Layer)
	assert.Equal(t, results.LayerSyscalls, serve.Callees[0].Callees[0].Layer, "a helper has the layer of its caller")
}
