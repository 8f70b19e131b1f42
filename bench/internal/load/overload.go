package load

import (
	"math"
	"slices"
	"sync"
	"time"
)

// The rule for overload; see "Overload" in the package comment.
const (
	// minQueueDelay is by how much the response time must exceed its lowest value to show a queue.
	minQueueDelay = 20 * time.Millisecond
	// minQueueShare is the part of the window for which the queue must have existed.
	minQueueShare = 0.25
	// The delay in the queue must grow by this share of the window, within these limits. The upper one
	// keeps a long window from hiding a backlog that is too large for the drain.
	growthShare = 0.02
	minGrowth   = 100 * time.Millisecond
	maxGrowth   = time.Second

	// minQueuePoints gives two slopes, so that a single step is not a trend.
	minQueuePoints = 4
	// minClassWeight is the share of the operations or of their bytes from which a burst of one class can
	// explain a queue.
	minClassWeight = 0.1
)

// delaySeries records how the response time of an open loop depends on when its operations were due. Its
// buckets widen as needed, because a counted window has no known length, and an overloaded target may
// serve only the operations of the first milliseconds. It is safe for concurrent use.
type delaySeries struct {
	mu      sync.Mutex
	shift   int // a bucket is 1<<shift nanoseconds wide
	buckets [64]stretch
}

// delayBucket describes some operations of one class. Times are in seconds since the window began.
type delayBucket struct {
	count, bytes, due, response    float64 // sums
	firstDue, lastEnd, minResponse float64 // only valid if count is not 0
}

func (b *delayBucket) add(other delayBucket) {
	switch {
	case other.count == 0:
		return
	case b.count == 0:
		*b = other
		return
	}
	b.count += other.count
	b.bytes += other.bytes
	b.due += other.due
	b.response += other.response
	b.firstDue = min(b.firstDue, other.firstDue)
	b.lastEnd = max(b.lastEnd, other.lastEnd)
	b.minResponse = min(b.minResponse, other.minResponse)
}

// add records an operation that was due at an offset into the window. size is that of its value.
func (s *delaySeries) add(class Class, size int, due, response time.Duration) {
	operation := delayBucket{
		count:       1,
		bytes:       float64(size),
		due:         due.Seconds(),
		response:    response.Seconds(),
		firstDue:    due.Seconds(),
		lastEnd:     (due + response).Seconds(),
		minResponse: response.Seconds(),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for int(due>>s.shift) >= len(s.buckets) {
		s.widen()
	}
	s.buckets[due>>s.shift][class].add(operation)
}

func (s *delaySeries) widen() {
	narrow := s.buckets
	clear(s.buckets[:])
	for i := range narrow {
		s.buckets[i/2].extend(&narrow[i])
	}
	s.shift++
}

// An Overload describes operations whose queue has kept growing until the end of a window.
type Overload struct {
	// OfferedPerS is their share of the load's rate.
	OfferedPerS float64 `json:"offered_per_s"`
	// ServedPerS is how much of it the target has served while the queue grew. It is always less, whereas the
	// throughput of the whole window also depends on how many operations have happened to arrive.
	ServedPerS float64 `json:"served_per_s"`
}

// overloads returns the classes that were overloaded in a window with the given length. It must not be called
// concurrently with add.
func (s *delaySeries) overloads(load *nominalLoad, window time.Duration) map[Class]Overload {
	neededGrowth := min(max(growthShare*window.Seconds(), minGrowth.Seconds()), maxGrowth.Seconds())
	overloads := map[Class]Overload{}
	for _, class := range AllClasses {
		queue := finalQueue(s.points(class))
		if len(queue) < minQueuePoints {
			continue
		}
		first, last := queue[0], queue[len(queue)-1]
		span := last.due - first.due
		growth := span * trend(queue)
		isGrowing := span+growth >= minQueueShare*window.Seconds() && growth >= neededGrowth
		needed, allowed := s.serviceTime(load, class, first.bucket, last.bucket)
		if isGrowing && needed-allowed >= neededGrowth {
			overloads[class] = Overload{OfferedPerS: load.rates[class], ServedPerS: load.rates[class] * allowed / needed}
		}
	}
	return overloads
}

// canShowTrend reports whether any class has enough points for a queue, besides the one that precedes it.
func (s *delaySeries) canShowTrend() bool {
	return slices.ContainsFunc(AllClasses, func(class Class) bool { return len(s.points(class)) > minQueuePoints })
}

// delayPoint holds the means of a bucket, in seconds.
type delayPoint struct {
	bucket        int
	due, response float64
	followsIdle   bool // all earlier operations of the class had ended before the bucket's first was due
}

func (s *delaySeries) points(class Class) []delayPoint {
	var points []delayPoint
	lastEnd := 0.0
	for i := range s.buckets {
		if b := s.buckets[i][class]; b.count > 0 {
			points = append(points, delayPoint{
				bucket: i, due: b.due / b.count, response: b.response / b.count, followsIdle: b.firstDue > lastEnd,
			})
			lastEnd = max(lastEnd, b.lastEnd)
		}
	}
	return points
}

// finalQueue returns the points since the last time at which operations did not have to queue.
func finalQueue(points []delayPoint) []delayPoint {
	start := 0
	lowest := math.Inf(1)
	for i, p := range points {
		lowest = min(lowest, p.response)
		if p.response <= lowest+minQueueDelay.Seconds() {
			start = i + 1
		} else if p.followsIdle {
			start = i
		}
	}
	return points[start:]
}

// trend returns the growth of the response time per second: the median of the slopes between points that are half
// of the series apart (Theil's incomplete method). The jump at which a stall begins barely affects it. It returns 0
// unless three quarters of the slopes rise, as in the test of Cox and Stuart, because retries can scatter the
// response times by seconds without any trend.
func trend(points []delayPoint) float64 {
	var slopes []float64
	for i, later := range points[(len(points)+1)/2:] {
		slopes = append(slopes, (later.response-points[i].response)/(later.due-points[i].due))
	}
	slices.Sort(slopes)
	if slopes[(len(slopes)-1)/4] <= 0 {
		return 0
	}
	return slopes[(len(slopes)-1)/2]
}

// serviceTime returns how many seconds the target has needed for the operations of the buckets after first, up to
// last, and how many their rate allows. Unlike the growth of the queue, the difference does not depend on how many
// have happened to arrive. It uses the class that the rate allows the most time, among those that matter, because it
// does not know which of them occupies the target.
func (s *delaySeries) serviceTime(load *nominalLoad, queued Class, first, last int) (needed, allowed float64) {
	var served stretch
	for i := first + 1; i <= last; i++ {
		served.extend(&s.buckets[i])
	}
	for class, b := range served {
		if load.matters(Class(class)) {
			_, most := load.operationsIn(Class(class), b)
			allowed = max(allowed, most/load.rates[class])
		}
	}
	return served[queued].lastEnd - s.buckets[first][queued].lastEnd, allowed
}

// A nominalLoad is what an open loop offers in the long run, for each class.
type nominalLoad struct {
	rates [numClasses]float64 // in operations per second
	sizes [numClasses]float64 // the mean size of a value in bytes
}

func newNominalLoad(c *Config) *nominalLoad {
	load := &nominalLoad{}
	small := c.SmallSizes().Mean()
	for class, share := range c.classShares() {
		load.rates[class] = share * c.Rate
		load.sizes[class] = small
	}
	load.sizes[LargePut] = float64(c.Large.Size)
	load.sizes[LargeGet] = float64(c.Large.Size)
	return load
}

// matters reports whether a class has at least minClassWeight of the operations or of their bytes.
func (l *nominalLoad) matters(class Class) bool {
	var operations, bytes float64
	for c, rate := range l.rates {
		operations += rate
		bytes += rate * l.sizes[c]
	}
	return l.rates[class] >= minClassWeight*operations || l.rates[class]*l.sizes[class] > minClassWeight*bytes
}

// operationsIn returns to how many average operations of a class a bucket amounts. If their sizes vary, that
// depends on whether their number or their bytes occupy the target.
func (l *nominalLoad) operationsIn(class Class, b delayBucket) (fewest, most float64) {
	if l.sizes[class] == 0 {
		return b.count, b.count
	}
	byBytes := b.bytes / l.sizes[class]
	return min(b.count, byBytes), max(b.count, byBytes)
}
