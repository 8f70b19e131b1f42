package search

import "time"

const (
	defaultMaxClusters    = 16
	defaultMinMeasurement = 250 * time.Millisecond
	// minStageSize is the smallest number of clusters for which a stage is worth running.
	minStageSize = 4
	// The confirmation has between minPairs and maxPairs pairs of clusters.
	minPairs = 4
	maxPairs = 12
	// maxObservations is the largest number of clusters that a budget is spread over. A longer budget
	// buys longer measurements.
	maxObservations = 300
)

// Shares of the budget.
const (
	// usableShare leaves a margin for a last stage that takes longer than planned.
	usableShare = 0.98
	// screenShare is the aim for one screening.
	screenShare = 0.16
	// rescreenShare is the point by which a repeated screening must be complete.
	rescreenShare = 0.55
	// confirmShare is reserved for the confirmation.
	confirmShare = 0.2
)

// A budget accounts for the time of a search, and sizes stages by the measured cost of a cluster.
type budget struct {
	Options
	elapsed time.Duration
	// clusters is the number of clusters so far.
	clusters int
	// overhead is the total overhead of the last sampled clusters.
	overhead time.Duration
	sampled  int
	// minConfirmOverhead is a lower bound for the overhead of a cluster in the confirmation.
	minConfirmOverhead time.Duration
	isConfirming       bool
}

// charge accounts for a stage.
func (b *budget) charge(outcome Outcome) {
	b.elapsed += outcome.Elapsed
	b.overhead += outcome.Overhead
	b.clusters += len(outcome.Measurements)
	b.sampled += len(outcome.Measurements)
}

// leaveStart records that the search has moved from the starting point to a much better hint. A slow
// cluster may take many times as long to measure, so the overhead so far predicts only that of the
// confirmation, which returns to the starting point.
func (b *budget) leaveStart() {
	b.minConfirmOverhead = b.clusterOverhead()
	b.overhead = 0
	b.sampled = 0
}

// share returns a fraction of the whole budget.
func (b *budget) share(fraction float64) time.Duration {
	return time.Duration(fraction * float64(b.Budget))
}

// remaining returns the time that is left for the search and the confirmation.
func (b *budget) remaining() time.Duration {
	return b.share(usableShare) - b.elapsed
}

// searchTime returns the time that is left before the confirmation should begin.
func (b *budget) searchTime() time.Duration {
	return b.remaining() - max(b.share(confirmShare), b.minConfirmation())
}

// clusterOverhead returns the expected overhead of one cluster.
func (b *budget) clusterOverhead() time.Duration {
	overhead := b.ClusterOverhead
	if b.sampled > 0 {
		overhead = b.overhead / time.Duration(b.sampled)
	}
	if b.isConfirming {
		return max(overhead, b.minConfirmOverhead)
	}
	return overhead
}

// cost returns the expected time of measuring n clusters for the given time each.
func (b *budget) cost(n int, measurement time.Duration) time.Duration {
	return time.Duration(n) * (b.clusterOverhead() + measurement)
}

// affordable returns the number of clusters that can be measured in the given time.
func (b *budget) affordable(total, measurement time.Duration) int {
	return int(total / b.cost(1, measurement))
}

// spread returns the measurement of each of n clusters that share the given time.
func (b *budget) spread(total time.Duration, n int) time.Duration {
	return max(b.MinMeasurement, total/time.Duration(n)-b.clusterOverhead())
}

// measurement returns the usual time for which a cluster is measured. It grows with the overhead,
// because a cluster that was expensive to start should be worth it.
func (b *budget) measurement() time.Duration {
	return max(b.MinMeasurement, b.Budget/maxObservations, b.clusterOverhead()/2)
}

// minConfirmation returns the time of the shortest confirmation.
func (b *budget) minConfirmation() time.Duration {
	return 2 * minPairs * (max(b.clusterOverhead(), b.minConfirmOverhead) + b.MinMeasurement)
}

// anchors returns the number of clusters in each stage of a screening that run the center.
func (b *budget) anchors() int {
	if b.MaxClusters < 10 {
		return 1
	}
	return 2
}

// screenStages returns the number of stages that a screening of n changes needs.
func (b *budget) screenStages(n int) int {
	perStage := b.MaxClusters - b.anchors()
	return (n + perStage - 1) / perStage
}

// screening returns the number of clusters in a screening of n changes, and the measurement of each.
func (b *budget) screening(n int) (clusters int, measurement time.Duration) {
	clusters = n + b.screenStages(n)*b.anchors()
	total := min(b.share(screenShare), b.remaining()-b.minConfirmation())
	return clusters, min(b.measurement(), b.spread(total, max(clusters, 1)))
}

// canRescreen reports whether another screening of n changes would leave enough time for the rest.
func (b *budget) canRescreen(n int) bool {
	end := b.elapsed + b.cost(b.screening(n))
	return end <= min(b.share(rescreenShare), b.share(usableShare)-b.minConfirmation())
}

// check returns a [BudgetError] unless the rest of the budget holds a screening of n changes and a
// confirmation, after the given number of other clusters.
func (b *budget) check(n, others int) error {
	clusters, _ := b.screening(n)
	needed := b.cost(others+clusters, b.MinMeasurement) + b.minConfirmation()
	if needed <= b.remaining() {
		return nil
	}
	// The overhead will differ in the next run, which should not fail for the same reason.
	const margin = 1.1
	total := time.Duration(margin * float64(b.elapsed+needed) / usableShare)
	return &BudgetError{
		Budget:     b.Budget,
		Needed:     total.Truncate(time.Second) + time.Second,
		Changes:    n,
		PerCluster: b.cost(1, b.MinMeasurement),
	}
}
