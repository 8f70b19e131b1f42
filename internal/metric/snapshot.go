package metric

import (
	"cmp"
	"math"
	"slices"
)

// Snapshot is the content of a Histogram at one moment, or its growth between two. If values are
// recorded at the same time, sum and counts may differ by them.
type Snapshot struct {
	Sum     uint64
	Buckets []Bucket // in order, without empty ones
}

// Bucket counts the values above the previous bucket's upper bound, up to its own. All of
// them are greater than 15/16 of the upper bound; below 16, each value has its own bucket.
// Sums has the total of each part, if there are any.
type Bucket struct {
	UpperBound, Count uint64
	Sums              []uint64
}

// Count returns the number of values.
func (s Snapshot) Count() uint64 { return s.CountUpTo(math.MaxUint64) }

// CountUpTo returns the number of values up to bound. It is exact for powers of two and
// below 16.
func (s Snapshot) CountUpTo(bound uint64) uint64 {
	var n uint64
	for _, b := range s.Buckets {
		if b.UpperBound <= bound {
			n += b.Count
		}
	}
	return n
}

// Mean returns the exact mean, or 0 without values.
func (s Snapshot) Mean() float64 { return float64(s.Sum) / float64(max(1, s.Count())) }

// Quantile returns the upper bound of the bucket that contains the quantile q, 0 to 1, or 0
// without values.
func (s Snapshot) Quantile(q float64) uint64 {
	rank := max(1, uint64(math.Ceil(q*float64(s.Count()))))
	var n, upper uint64
	for _, b := range s.Buckets {
		upper = b.UpperBound
		if n += b.Count; n >= rank {
			break
		}
	}
	return upper
}

// Sub returns the growth after an earlier snapshot.
func (s Snapshot) Sub(earlier Snapshot) Snapshot {
	less := func(now, before uint64) uint64 { return now - min(now, before) }
	d, old := Snapshot{Sum: less(s.Sum, earlier.Sum)}, earlier.Buckets
	for _, b := range s.Buckets {
		for len(old) > 0 && old[0].UpperBound < b.UpperBound {
			old = old[1:]
		}
		if len(old) > 0 && old[0].UpperBound == b.UpperBound {
			b = b.combine(old[0], less)
		}
		if b.Count > 0 {
			d.Buckets = append(d.Buckets, b)
		}
	}
	return d
}

// Merge returns the combined values of two snapshots.
func (s Snapshot) Merge(other Snapshot) Snapshot {
	m := Snapshot{Sum: s.Sum + other.Sum}
	all := slices.Concat(s.Buckets, other.Buckets)
	slices.SortFunc(all, func(a, b Bucket) int { return cmp.Compare(a.UpperBound, b.UpperBound) })
	for _, b := range all {
		if last := len(m.Buckets) - 1; last >= 0 && m.Buckets[last].UpperBound == b.UpperBound {
			m.Buckets[last] = b.combine(m.Buckets[last], func(a, b uint64) uint64 { return a + b })
		} else {
			m.Buckets = append(m.Buckets, b)
		}
	}
	return m
}

func (b Bucket) combine(other Bucket, f func(a, b uint64) uint64) Bucket {
	c := Bucket{UpperBound: b.UpperBound, Count: f(b.Count, other.Count)}
	for i := range min(len(b.Sums), len(other.Sums)) {
		c.Sums = append(c.Sums, f(b.Sums[i], other.Sums[i]))
	}
	return c
}

// PartMeans returns the mean of each part over the sums between two
// quantiles, 0 to 1. If a quantile falls within a bucket, the bucket counts in proportion.
// It returns nil without values.
func (s Snapshot) PartMeans(low, high float64) []float64 {
	total := float64(s.Count())
	from, to := low*total, high*total
	var means []float64
	before, taken := 0.0, 0.0
	for _, b := range s.Buckets {
		n := float64(b.Count)
		share := max(0, min(to, before+n)-max(from, before)) / n
		before += n
		if means == nil {
			means = make([]float64, len(b.Sums))
		}
		taken += share * n
		for i, sum := range b.Sums {
			means[i] += share * float64(sum)
		}
	}
	if taken == 0 {
		return nil
	}
	for i := range means {
		means[i] /= taken
	}
	return means
}
