package lab_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/recording"
	"raftlab/bench/internal/study/all"
	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
)

// record runs a simulated load with the given settings, and reads its recording from the run directory.
func record(t *testing.T, settings string) (*recording.Recording, *report.Report) {
	t.Helper()
	var dir string
	_, _, err := tryExecute(t, "fixed: {topology: simulated, cores: 0, keys: 4, "+settings+"}\n"+
		"measure: {warmup: 100ms, duration: 500ms, repetitions: 1}", func(o *options) {
		dir = o.Dir.Path
		o.run.Design.Kind = results.RunLoad
	})
	require.NoError(t, err)
	r, err := all.Load(dir)
	require.NoError(t, err)
	rec, err := r.Recording("v01")
	require.NoError(t, err)
	require.NotNil(t, rec)
	return rec, r
}

func TestRecordingMatchesArithmetic(t *testing.T) {
	testutil.SkipIfShort(t)
	const linkDelay, diskDelay = 10 * time.Millisecond, 30 * time.Millisecond
	const hopJitter = simnet.MeanHopDelay - simnet.MinHopDelay // a link-delay is the mean
	rec, r := record(t, "clients: 1, value-size: 1MiB, chunk-size: 256KiB, link-delay: 10ms, "+
		"storage: wal, disk-delay: 30ms, disk-delay-p99: 0")
	assert.Equal(t, []uint64{1, 2, 3}, rec.Nodes)
	assert.Empty(t, rec.Lost)

	puts := slices.DeleteFunc(rec.Requests, func(q recording.Request) bool { return q.Start < rec.Start })
	require.GreaterOrEqual(t, len(puts), 5)
	for _, put := range puts {
		want := recording.Request{Start: put.Start, End: put.End, Class: "put", Bytes: 1 << 20, Index: put.Index}
		assert.Equal(t, want, put)
		chunks := map[uint64][]int{}
		for _, m := range rec.Messages {
			if m.Entries > 0 && put.Start <= m.Sent && m.Sent < put.End {
				chunks[m.To] = append(chunks[m.To], m.Chunk)
				assert.True(t, m.Indexes.Contains(put.Index))
				assert.GreaterOrEqual(t, m.Received-m.Sent, linkDelay-hopJitter)
			}
		}
		assert.Equal(t, map[uint64][]int{2: {1, 2, 3, 4, 5}, 3: {1, 2, 3, 4, 5}}, chunks)

		durable := map[uint64]bool{}
		for _, w := range rec.Writes {
			if w.Synced && w.Writes == 1 && put.Start <= w.Start && w.End <= put.End {
				durable[w.Node] = true
				assert.True(t, w.Indexes.Contains(put.Index))
				assert.GreaterOrEqual(t, w.End-w.Start, diskDelay)
			}
		}
		assert.GreaterOrEqual(t, len(durable), 2, "a quorum has completed its fsync")
	}

	var text strings.Builder
	require.NoError(t, page.Digest(r).WriteText(&text))
	assert.Regexp(t, `\nMessages +1 write per append, in 5 chunks\n`, text.String())

	file := filepath.Join(r.Dir, r.RecordedTrial("v01").Recording)
	require.NoError(t, os.Truncate(file, 100))
	_, err := r.Recording("v01")
	assert.ErrorContains(t, err, "is damaged")
	assert.NoError(t, page.Save(r), "with a damaged recording")
	require.NoError(t, os.Remove(file))
	assert.NoError(t, page.Save(r), "without the recording")
}

// stepsOf returns the labels of the steps in the first panel of a diagram.
func stepsOf(d *chart.Sequence) (labels []string) {
	for _, step := range d.Panels[0].Steps {
		labels = append(labels, step.Label)
	}
	return labels
}

func TestDiagramFollowsARequestAmongOthers(t *testing.T) {
	testutil.SkipIfShort(t)
	const wal, far = "clients: 16, storage: wal, disk-delay: 10ms, link-delay: 1ms, ", "clients: 4, link-delay: 5ms, "
	const early = wal + "raft-loop: early-apply, disk-delay@1: 25ms"
	for settings, want := range map[string]string{
		wal + "raft-loop: serial":       `fsync on the leader; replication: append to .*fsync on node .; replication`,
		wal + "calls: batched":          `append to node .; .*fsync on node .; replication: acknowledgment`,
		far + "op: rmw":                 `^client and RPC, or the get[^;]*; replication: append to node .; replication`,
		far + "op: get, read: follower": `ReadIndex request.*heartbeat.*ReadIndex response`,

		"clients: 8, value-size: 1MiB, link-bandwidth: 100MB/s": `^mostly replication: queued on the leader`,

		early:                         `fsync on node .; replication: acknowledgment$`,
		early + ", log-retention: 1B": `fsync on node .; .*fsync on the leader$`,
	} {
		_, r := record(t, settings)
		assert.Regexp(t, want, strings.Join(stepsOf(plot.SequenceDiagrams(r)[0]), "; "), settings)
	}
}

func TestRecordingShowsAFailoverAndARestart(t *testing.T) {
	rec, _ := record(t, "clients: 2, link-delay: 1ms, storage: wal, disk-delay: 1ms, "+
		"events: kill leader at 100ms; restart killed at 300ms")
	assert.Equal(t, 90*time.Millisecond, rec.Start)
	assert.EqualValues(t, "kill", rec.Faults[0].Action)
	assert.Empty(t, rec.Lost)

	roles := map[uint64][]string{}
	for _, role := range rec.Roles {
		roles[role.Node] = append(roles[role.Node], role.Name)
	}
	assert.Subset(t, roles[1], []string{"leader", "follower"}, "both runs of the node have recorded")
	assert.Subset(t, slices.Concat(roles[2], roles[3]), []string{"candidate", "leader"})
}

func TestRecordingShowsTheSnapshotOfAJoiningNode(t *testing.T) {
	testutil.SkipIfShort(t)
	rec, _ := record(t, "rate: 100, value-size: 16KiB, log-retention: 16KiB, link-delay: 1ms, events: join at 100ms")
	assert.NotEmpty(t, rec.Requests)
	assert.True(t, slices.ContainsFunc(rec.Messages, func(m recording.Message) bool {
		return m.Type == recording.TypeSnapshot && m.To == 4 && m.Seen == recording.BothEnds
	}))
}
