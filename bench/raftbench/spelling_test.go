package raftbench

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/study/all"
	"raftlab/internal/testutil"
)

// spelling is a way to write a run: flags, and a built-in experiment or the body of a file.
type spelling struct{ builtIn, file, flags string }

// meaning returns what decides how a run is measured and reported.
func (s spelling) meaning(t *testing.T) map[string]any {
	t.Helper()
	name := cmp.Or(s.builtIn, experiment.PlainLoad)
	if s.file != "" {
		name = experimentFile(t, "name: x\n"+s.file)
	}
	f := &runFlags{targets: withLibraries()}
	cmd := f.command()
	require.NoError(t, cmd.ParseFlags(strings.Fields(s.flags)))
	e, m, err := f.expand(cmd, name)
	require.NoError(t, err, s)
	meaning := map[string]any{"study": all.For(f.newRun(cmd, name, e, m)), "question": e.Question, "measure": e.Measure}
	for i, g := range m.Design.Groups {
		g.Conditions = nil // they only name the group
		meaning[fmt.Sprint("group ", i)] = g
	}
	for _, v := range m.Variants {
		meaning[v.ID] = []any{v.Config, v.Spec().Load}
	}
	return meaning
}

func TestOneLoadGivesOneReportHoweverItIsWritten(t *testing.T) {
	testutil.SkipIfShort(t)
	const (
		measure  = " --warmup 1s -d 2s --repetitions 2"
		compared = " --rate 500 --chunking fragment,paced"
	)
	for name, spellings := range map[string][]spelling{
		"one variant": {
			{flags: "-c 8 --rate 50"},
			{flags: "--vary clients=8 --rate 50"},
			{file: "fixed: {clients: 8, rate: 50}"},
			{file: "include: [{clients: 8, rate: 50}]\nbaseline: {clients: 8}"},
			{file: "question: How many?\nvary: {clients: [1, 2]}", flags: "-c 8 --rate 50"},
			{file: "vary: {batching: [greedy, linger], linger: [1ms, 2ms]}", flags: "-c 8 --rate 50 --batching greedy"},
		},
		"a narrowed experiment": {
			{flags: "-c 8" + measure},
			{builtIn: "quick", flags: "-c 8 --op put --calls unary" + measure},
			{file: "fixed: {clients: 8}\nmeasure: {warmup: 1s, duration: 2s, repetitions: 2}"},
		},
		"a narrowed experiment at a rate": {
			{flags: "-c 8 --rate 50 --warmup 1s --repetitions 2"},
			{builtIn: "quick", flags: "-c 8 --rate 50 --warmup 1s --repetitions 2 --op put --calls unary"},
		},
		"two sizes": {
			{flags: "--value-size 1-9 --large-value-size 1MiB --large-value-ratio 0.25"},
			{flags: "--value-size 1-9:3+1MiB:1"},
			{file: "fixed: {value-size: '1MiB:25+1-9:75'}"},
		},
		"two sizes in a comparison": {
			{flags: "--large-value-size 1MiB" + compared},
			{flags: "--value-size 256:99+1MiB:1" + compared},
			{flags: "--value-size 1MiB:0.01+256:0.99" + compared},
		},
		"numbers": {
			{flags: "--rate 1500000 -c 1000 --keys 20000 --op scan --scan-length 1000-2500"},
			{flags: "--rate 1.5M -c 1k --keys 20k --op scan --scan-length 1k-2.5k"},
			{file: "fixed: {rate: 1.5M, clients: 1k, keys: 20k, op: scan, scan-length: 1k-2.5k}"},
		},
		"lists of numbers": {{flags: "--rate 500,10000"}, {flags: "--rate 0.5k,10k"}},
		"units": {
			{flags: "--value-size 4KiB --chunk-size 1MB --link-bandwidth 941Mbit/s --link-delay 10ms -d 2s"},
			{flags: "--value-size 4Ki --chunk-size 1mb --link-bandwidth 0.941gbps --link-delay 10msec -d 2s"},
			{file: "fixed: {value-size: 4 kib, chunk-size: 1 MB, link-bandwidth: 941 Mbits/sec, link-delay: 10 ms}\n" +
				"measure: {duration: 2 s}"},
		},
		"units of options": {
			{flags: "--preset etcd-raft --set MaxSizePerMsg=65536"},
			{flags: "--preset etcd-raft --set MaxSizePerMsg=64Ki"},
		},
		"events": {
			{file: "fixed: {events: slow 2 by 50ms at 0 for 1s; kill 1 at 1s500ms}"},
			{file: "fixed: {events: slow 2 by 50 ms at 0 for 1 s; kill 1 at 1 s 500ms}"},
		},
		"empty documents": {
			{file: "fixed: {keys: 5}"}, {file: "fixed: {keys: 5}\n---"}, {file: "fixed: {keys: 5}\n---\n# end\n"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			want := spellings[0].meaning(t)
			for _, s := range spellings[1:] {
				assert.Equal(t, want, s.meaning(t), s)
			}
		})
	}
}

func TestMixesKeepTheirNames(t *testing.T) {
	_, m, err := expandWith(t, "", "--value-size 256,256:9+1KiB:1,256:1+1KiB:1,1:1+2:1+3:1 --op put,insert")
	require.NoError(t, err)
	var split []string
	for _, v := range m.Measured() {
		if v.Mixed() {
			split = append(split, v.Name)
		}
	}
	assert.Equal(t, []string{"value-size=256:9+1KiB:1 op=put", "value-size=256:1+1KiB:1 op=put"}, split)
	assert.Empty(t, m.Skipped)
}

func TestFilesWithOneVariantGetTheReportOfAPlainLoad(t *testing.T) {
	testutil.SkipIfShort(t)
	file := experimentFile(t, `
name: prod
fixed: {topology: simulated, cores: 0, link-delay: 20ms, storage: wal, clients: 8, keys: 4, value-size: '1:1+9:1'}
metric: fsyncs/op
measure: {warmup: 100ms, duration: 500ms}`)
	dir := newRunPath(t)
	code, alone, stderr := raftbench(t.Context(), "run", file, "--out", dir)
	require.Equal(t, exitDone, code, stderr)
	_, twice, _ := raftbench(t.Context(), "report", dir, dir)
	for _, output := range []string{alone, twice} {
		assert.NotContains(t, output, "Peak")
		assert.Regexp(t, `(?s)Fsyncs/op.*Latency +p50.*█.*Where a write's time goes.*small.*large`, output)
	}
}
