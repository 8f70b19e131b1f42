package metric

import (
	"cmp"
	"math"
	"slices"
)

// Snapshot is the content of a [Histogram] at one point in time, or the difference between two such
// points.
type Snapshot struct {
	// Sum is the exact sum of all values.
	Sum uint64
	// Buckets holds the non-empty buckets in ascending order.
	Buckets []Bucket
}

// Bucket counts the values in one range.
type Bucket struct {
	// UpperBound is the inclusive end of the range. All values in the bucket are greater than 15/16
	// of it.
	UpperBound uint64
	// Count is the number of values.
	Count uint64
	// Sums holds the total of each part if the histogram is a breakdown; see [NewBreakdown].
	Sums []uint64
}

// Count returns the number of values.
func (s Snapshot) Count() uint64 { return s.CountUpTo(math.MaxUint64) }

// CountUpTo returns the number of values that are at most bound. It is exact if bound is a power of
// two or less than 16, and may otherwise be too low.
func (s Snapshot) CountUpTo(bound uint64) uint64 {
	var count uint64
	for _, b := range s.Buckets {
		if b.UpperBound <= bound {
			count += b.Count
		}
	}
	return count
}

// Mean returns the exact mean, or 0 if the snapshot is empty.
func (s Snapshot) Mean() float64 { return float64(s.Sum) / float64(max(1, s.Count())) }

// Quantile returns the upper bound of the bucket that contains the q-quantile, for q from 0 to 1,
// by the nearest-rank method. It returns 0 if the snapshot is empty.
func (s Snapshot) Quantile(q float64) uint64 {
	rank := max(1, uint64(math.Ceil(q*float64(s.Count()))))
	var cumulative, bound uint64
	for _, b := range s.Buckets {
		bound = b.UpperBound
		cumulative += b.Count
		if cumulative >= rank {
			break
		}
	}
	return bound
}

// Sub returns the values that were recorded after an earlier snapshot of the same histogram.
// Differences that would be negative, for example after a restart, are clamped to zero.
func (s Snapshot) Sub(earlier Snapshot) Snapshot {
	subtract := func(a, b uint64) uint64 { return a - min(a, b) }
	diff := Snapshot{Sum: subtract(s.Sum, earlier.Sum)}
	old := earlier.Buckets
	for _, b := range s.Buckets {
		for len(old) > 0 && old[0].UpperBound < b.UpperBound {
			old = old[1:]
		}
		if len(old) > 0 && old[0].UpperBound == b.UpperBound {
			b = b.combine(old[0], subtract)
		}
		if b.Count > 0 {
			diff.Buckets = append(diff.Buckets, b)
		}
	}
	return diff
}

// Merge returns a snapshot with the values of both s and other.
func (s Snapshot) Merge(other Snapshot) Snapshot {
	add := func(a, b uint64) uint64 { return a + b }
	buckets := slices.Concat(s.Buckets, other.Buckets)
	slices.SortFunc(buckets, func(a, b Bucket) int { return cmp.Compare(a.UpperBound, b.UpperBound) })

	merged := Snapshot{Sum: s.Sum + other.Sum}
	for _, b := range buckets {
		if last := len(merged.Buckets) - 1; last >= 0 && merged.Buckets[last].UpperBound == b.UpperBound {
			merged.Buckets[last] = b.combine(merged.Buckets[last], add)
		} else {
			merged.Buckets = append(merged.Buckets, b)
		}
	}
	return merged
}

// combine applies op to the counts and the sums of two buckets with the same bounds.
func (b Bucket) combine(other Bucket, op func(a, b uint64) uint64) Bucket {
	combined := Bucket{UpperBound: b.UpperBound, Count: op(b.Count, other.Count)}
	for i := range min(len(b.Sums), len(other.Sums)) {
		combined.Sums = append(combined.Sums, op(b.Sums[i], other.Sums[i]))
	}
	return combined
}

// PartMeans returns the mean of each part of a breakdown, over the values that lie between the
// quantiles low and high, which range from 0 to 1. For example, PartMeans(0.99, 1) describes the
// slowest 1% of operations. A bucket that straddles a quantile is weighted proportionally.
// PartMeans returns nil if the range holds no values.
func (s Snapshot) PartMeans(low, high float64) []float64 {
	total := float64(s.Count())
	lowRank := low * total
	highRank := high * total

	var means []float64
	var rank, included float64
	for _, b := range s.Buckets {
		count := float64(b.Count)
		overlap := max(0, min(highRank, rank+count)-max(lowRank, rank))
		weight := overlap / count
		rank += count
		included += weight * count

		if means == nil {
			means = make([]float64, len(b.Sums))
		}
		for i, sum := range b.Sums {
			means[i] += weight * float64(sum)
		}
	}
	if included == 0 {
		return nil
	}

	for i := range means {
		means[i] /= included
	}
	return means
}
