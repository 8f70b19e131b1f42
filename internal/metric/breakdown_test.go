package metric

import (
	"cmp"
	"math"
	"slices"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// PartMeans matches a computation from the sorted values if the quantiles fall on bucket
// boundaries.
func TestBreakdownAgainstValues(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		type value struct{ a, b int64 }
		values := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) value {
			return value{rapid.Int64Range(-1, 1<<20).Draw(t, "a"), rapid.Int64Range(0, 1<<20).Draw(t, "b")}
		}), 1, 100).Draw(t, "values")
		cut := rapid.IntRange(0, len(values)-1).Draw(t, "cut")
		all := NewBreakdown("a", "b")
		later := NewBreakdown("a", "b")
		var before Snapshot
		for i, v := range values {
			if i == cut {
				before = all.Snapshot()
			}
			all.RecordParts(2, v.a, v.b)
			if i >= cut {
				later.RecordParts(2, v.a, v.b)
			}
			values[i].a = max(0, v.a)
		}
		whole := all.Snapshot()
		require.Equal(t, uint64(2*len(values)), whole.Count())
		since := whole.Sub(before)
		diff := gocmp.Diff(later.Snapshot(), since)
		require.Equal(t, "", diff, "values after the cut (-want +got):\n%s", diff)
		require.Empty(t, gocmp.Diff(whole, before.Merge(since)))
		slices.SortStableFunc(values, func(x, y value) int { return cmp.Compare(x.a+x.b, y.a+y.b) })
		edges := []int{0}
		for i := 1; i < len(values); i++ {
			if bucketIndex(uint64(values[i].a+values[i].b)) != bucketIndex(uint64(values[i-1].a+values[i-1].b)) {
				edges = append(edges, i)
			}
		}
		from := rapid.SampledFrom(edges).Draw(t, "from")
		n := float64(len(values))
		got := whole.PartMeans(float64(from)/n, 1)
		var want [2]float64
		for _, v := range values[from:] {
			want[0] += float64(v.a) / float64(len(values)-from)
			want[1] += float64(v.b) / float64(len(values)-from)
		}
		for i := range want {
			if math.Abs(got[i]-want[i]) > 1e-6*(1+want[i]) {
				t.Fatalf("mean of part %d from rank %d of %d is %g, want %g", i, from, len(values), got[i], want[i])
			}
		}
	})
}

// PartMeans shows which part makes slow operations slow, which the quantiles of the parts cannot.
func TestBreakdownOfTail(t *testing.T) {
	b := NewBreakdown("a", "b")
	b.RecordParts(98, 100, 10)
	b.RecordParts(1, 1000, 10)
	b.RecordParts(1, 100, 910)
	s := b.Snapshot()
	assert.Equal(t, []float64{550, 460}, s.PartMeans(0.98, 1))
	got := s.PartMeans(0.45, 0.55)
	require.Equal(t, 2, len(got), "means around the median: %v", got)
	require.LessOrEqual(t, math.Abs(got[0]-100), 1e-9, "means around the median: %v", got)
	require.LessOrEqual(t, math.Abs(got[1]-10), 1e-9, "means around the median: %v", got)
	assert.Nil(t, new(Snapshot).PartMeans(0, 1))
	n := testing.AllocsPerRun(1000, func() { b.RecordParts(1, 12, 34) })
	assert.EqualValues(t, 0, n, "%.1f allocations per call", n)
}
