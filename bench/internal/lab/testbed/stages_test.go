package testbed

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/metric"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// fakeNode returns the stages of a node after the given numbers of writes and received entries. It
// has served one get for each of these entries.
func fakeNode(isLeader bool, term uint64, writes, received int) *nodeStages {
	var queue, step, frames metric.Histogram
	w := metric.NewBreakdown("queue", "commit")
	r := metric.NewBreakdown("confirm", "catchup")
	for i := range writes {
		queue.Record(int64(i + 1))
		w.RecordParts(1, int64(i+1), 100)
	}
	for range received {
		step.Record(5)
		r.RecordParts(1, 5, 7)
	}
	frames.RecordN(64, uint64(writes+received))
	resp := &labv1.StagesResponse{}
	for _, named := range []struct {
		name string
		hist *metric.Histogram
	}{
		{"stage_queue_nanos", &queue},
		{"stage_step_nanos", &step},
		{"frame_bytes", &frames},
		{"frame_bytes", &frames},
		{"write_nanos", w},
		{"read_nanos", r},
	} {
		s := named.hist.Snapshot()
		m := &labv1.Histogram{Name: named.name, Sum: s.Sum, Parts: named.hist.Parts}
		for _, b := range s.Buckets {
			m.Buckets = append(m.Buckets, &labv1.Bucket{UpperBound: b.UpperBound, Count: b.Count, Sums: b.Sums})
		}
		resp.Histograms = append(resp.Histograms, m)
	}
	return newNodeStages(&driver.Observation{IsLeader: isLeader, Term: term, Histograms: resp.GetHistograms()})
}

// The differences between two snapshots are merged by role. All followers are summed, and a node
// that joined in between counts from its start.
func TestStagesBetween(t *testing.T) {
	before := map[uint64]*nodeStages{
		1: fakeNode(false, 3, 0, 10), 2: fakeNode(true, 3, 100, 0), 3: fakeNode(false, 3, 0, 10),
	}
	after := map[uint64]*nodeStages{
		1: fakeNode(false, 3, 0, 30), 2: fakeNode(true, 3, 200, 0), 3: fakeNode(false, 3, 0, 40), 4: fakeNode(false, 3, 0, 1),
	}
	s := stagesBetween(before, after, 0, &load.Config{})
	require.NotNil(t, s)
	require.Empty(t, s.InvalidReason)
	require.EqualValues(t, 2, s.Leader)
	// Queue times are 101 to 200 ns. The mean is exact; a percentile is at most 1/15 too high.
	q := s.OnLeader["stage_queue_nanos"]
	if q.Count != 100 || q.Mean != 150.5 || q.P50 < 150 || q.P50 > 160 || q.P99 < 199 || q.P99 > 213 {
		t.Errorf("queue: %+v", q)
	}
	d := s.OnLeader["frame_bytes"]
	require.EqualValues(t, 200, d.Count, "frames to two peers: %+v", d)
	require.EqualValues(t, 64, d.Mean, "frames to two peers: %+v", d)
	_, ok := s.OnLeader["stage_step_nanos"]
	assert.False(t, ok, "the leader has a stage without values")
	if d := s.OnFollowers["stage_step_nanos"]; d.Count != 51 || d.Mean != 5 {
		t.Errorf("followers' step: %+v", d)
	}
	if w := s.Writes; w.Count != 100 || !slices.Equal(w.Stages, []string{"queue", "commit"}) ||
		math.Abs(w.Mean[0]-150.5) > 1e-6 || w.Slowest[0] < 190 || math.Abs(w.Slowest[1]-100) > 1e-6 {
		t.Errorf("writes: %+v", w)
	}
	assert.EqualValues(t, 51, s.Gets.Count, "gets count on every node")
	assert.Equal(t, []string{"confirm", "catchup"}, s.Gets.Stages)
	assert.Equal(t, []float64{5, 7}, s.Gets.Mean)
}

// One slow write in a hundred is not diluted by the others.
func TestBreakdownOfTheSlowestRequests(t *testing.T) {
	writes := metric.NewBreakdown("queue", "disk")
	writes.RecordParts(990, 100, 10)
	writes.RecordParts(10, 100, 5000)
	leader := emptyNodeStages()
	leader.histograms[results.HistogramWrites] = writes.Snapshot()
	leader.parts[results.HistogramWrites] = writes.Parts
	assert.InDeltaSlice(t, []float64{100, 5000}, breakdown([]string{results.HistogramWrites}, leader).Slowest, 1e-6)
}

func TestStagesRequireStableLeader(t *testing.T) {
	leader := fakeNode(true, 3, 10, 0)
	follower := fakeNode(false, 3, 0, 10)
	type nodes = map[uint64]*nodeStages
	for name, c := range map[string]struct {
		before, after nodes
	}{
		"different leader": {
			before: nodes{1: leader, 2: follower},
			after:  nodes{1: fakeNode(false, 4, 10, 0), 2: fakeNode(true, 4, 1, 10)},
		},
		"leader reelected": {before: nodes{1: leader, 2: follower}, after: nodes{1: fakeNode(true, 5, 20, 0), 2: follower}},
		"no leader":        {before: nodes{2: follower}, after: nodes{2: follower}},
		"leader lost":      {before: nodes{1: leader, 2: follower}, after: nodes{2: follower}},
		"leader restarted": {before: nodes{1: leader}, after: nodes{1: fakeNode(true, 3, 5, 0)}},
	} {
		s := stagesBetween(c.before, c.after, 0, &load.Config{})
		require.NotNil(t, s, name)
		assert.NotEmpty(t, s.InvalidReason, name)
		assert.Nil(t, s.OnLeader, name)
	}

	// A deposed leader may not know about its successor yet. The higher term wins.
	s := stagesBetween(nodes{1: leader, 2: fakeNode(true, 4, 1, 0)}, nodes{1: leader, 2: fakeNode(true, 4, 2, 0)},
		0, &load.Config{})
	assert.Empty(t, s.InvalidReason)

	// A follower that restarted is omitted.
	after := nodes{1: leader, 2: fakeNode(false, 3, 0, 2), 3: fakeNode(false, 3, 0, 14)}
	s = stagesBetween(nodes{1: leader, 2: follower, 3: follower}, after, 0, &load.Config{})
	require.Empty(t, s.InvalidReason, "%+v", s)
	require.EqualValues(t, 4, s.OnFollowers["stage_step_nanos"].Count, "%+v", s)
	if s := stagesBetween(nil, nodes{1: leader}, 0, &load.Config{}); s != nil {
		t.Errorf("got %+v without an initial snapshot, want nil", s)
	}
}

// A follower that is suspended while it receives an entry records the suspension as part of a
// stage. Such durations are discarded.
func TestStagesExcludeSuspensions(t *testing.T) {
	var reassembly, frames metric.Histogram
	reassembly.RecordN(int64(200*time.Millisecond), 30)
	reassembly.Record(int64(3890 * time.Millisecond))
	frames.Record(1 << 32)
	follower := &nodeStages{histograms: map[string]metric.Snapshot{
		"reassembly_nanos": reassembly.Snapshot(),
		"frame_bytes":      frames.Snapshot(),
	}}
	for maxDuration, want := range map[time.Duration]struct{ mean, p99, discarded float64 }{
		261 * time.Millisecond: {mean: 200e6, p99: 200e6, discarded: 1},
		0:                      {mean: 319e6, p99: 3890e6},
	} {
		before := map[uint64]*nodeStages{1: fakeNode(true, 3, 0, 0)}
		after := map[uint64]*nodeStages{1: fakeNode(true, 3, 10, 0), 2: follower}
		stages := stagesBetween(before, after, maxDuration, &load.Config{})
		got := stages.OnFollowers["reassembly_nanos"]
		assert.InEpsilon(t, want.mean, got.Mean, 1.0/32)
		assert.InEpsilon(t, want.p99, got.P99, 1.0/15)
		assert.EqualValues(t, want.discarded, stages.Discarded)
		assert.EqualValues(t, 1, stages.OnFollowers["frame_bytes"].Count, "only durations are discarded")
	}
}
