package analysis

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Slope is one side of a [Curve] on which the primary metric gets clearly worse.
type Slope struct {
	// Comparison compares the worst variant of that side with the peak of the curve.
	Comparison Comparison `json:"comparison"`
	// Cause is the explanation that the measurements support. It is empty if they support none.
	Cause Cause `json:"cause,omitempty"`
	// Best and Worst describe the writes of the two variants.
	Best  WriteProfile `json:"best"`
	Worst WriteProfile `json:"worst"`
	// Attribution is set if Cause is CauseStage.
	Attribution *Attribution `json:"attribution,omitempty"`
}

// Cause explains a [Slope].
type Cause string

// Causes of slopes.
const (
	CauseRoundTrips Cause = "round-trips" // there are more messages, and each waits for a response
	CauseWireBytes  Cause = "wire-bytes"  // a write puts more bytes on a saturated link
	CauseLinger     Cause = "linger"      // writes wait longer for their batch to be proposed
	CauseBatches    Cause = "batches"     // smaller batches cost the leader more CPU time per write
	CauseMessages   Cause = "messages"    // more messages cost the leader more CPU time per write
	CauseCPU        Cause = "cpu"         // the leader needs more CPU time per write for another reason
	CauseStage      Cause = "stage"       // it is only known in which stage a request loses the time
)

// WriteProfile holds the measurements by which a [Slope] is explained. Unknown values are 0.
type WriteProfile struct {
	// Messages is the number of gRPC messages per write from the leader to each follower.
	Messages float64 `json:"messages"`
	// MessageIntervalNs is the mean time between two of these messages.
	MessageIntervalNs float64 `json:"message_interval_ns"`
	// WireBytes is the number of bytes per operation that the nodes send to each other.
	WireBytes float64 `json:"wire_bytes"`
	// BatchCount is the mean number of writes in a proposal.
	BatchCount float64 `json:"batch_count"`
	// QueueNs is the mean duration of [StageQueue].
	QueueNs float64 `json:"queue_ns"`

	latencyNs   float64 // mean latency of a write
	intervalNs  float64 // mean time between two operations
	leaderCPUNs float64 // per operation
}

const (
	// minCauseFactor is the factor by which a quantity must change to count as a cause.
	minCauseFactor = 1.5
	// minCPUShare is the part of the additional time per operation that the leader must spend on the
	// CPU for that to count as a cause. The followers' share of the same work comes on top.
	minCPUShare = 0.25
)

// Names of the leader's histograms that describe messages and batches.
const (
	HistogramFrames    = "frame_bytes"
	HistogramProposals = "commands_per_proposal"
)

// metricMessages is the key of the number of messages per write from the leader to all followers.
const metricMessages = "leader-messages/write"

// addMessages records the number of messages per write of a trial that has stages.
func (s *Samples) addMessages(t *results.Trial) {
	frames, ok := t.Stages.OnLeader[HistogramFrames]
	if writes := t.Stages.Writes; ok && writes != nil && writes.Count > 0 {
		s.recordMean(metricMessages, t, float64(frames.Count)/float64(writes.Count), writes.Count)
	}
}

// findPeak returns the [Curve.Peak] of a curve through variants of a group, or "" if none of them
// can be compared.
func (a *Analyzer) findPeak(c *Curve, group *Result) string {
	points := slices.DeleteFunc(slices.Clone(c.Points), func(p CurvePoint) bool {
		hasFailed := slices.Contains(VariantsOf(group.Advice.Failed), p.Variant)
		return hasFailed || !IsExact(c.Metrics[0], p.Metrics[c.Metrics[0]]) || checkReliable(a.samples[p.Variant]) != nil
	})
	byValue := func(p, q CurvePoint) int {
		return cmp.Compare(p.Metrics[c.Metrics[0]].Center, q.Metrics[c.Metrics[0]].Center)
	}
	switch {
	case len(points) == 0:
		return ""
	case slices.ContainsFunc(points, func(p CurvePoint) bool { return p.Variant == group.Best }):
		return group.Best
	case Direction(group.Metric) == stats.HigherIsBetter:
		return slices.MaxFunc(points, byValue).Variant
	}
	return slices.MinFunc(points, byValue).Variant
}

// findSlopes sets the peak of a curve, and explains the largest clear loss on each side of it.
func (a *Analyzer) findSlopes(c *Curve, group *Result) {
	c.Peak = a.findPeak(c, group)
	if c.Peak == "" {
		return
	}
	metric := group.Metric
	ids := variantsAt(c.Points)
	comparisons := a.compareBy(metric, a.Confidence, a.samples[c.Peak], ids)
	split := slices.Index(ids, c.Peak)
	for _, side := range [][]Comparison{comparisons[:split], comparisons[split:]} {
		losses := slices.DeleteFunc(slices.Clone(side), func(c Comparison) bool {
			return c.clearLoss() == nil || !group.Advice.Avoids(c.Variant)
		})
		if len(losses) > 0 {
			c.Slopes = append(c.Slopes, a.explainSlope(metric, slices.MinFunc(losses, orderComparisons)))
		}
	}
}

// explainSlope finds the cause of a loss. It names one only if the settings make it possible and
// the measurements show that it is large enough.
func (a *Analyzer) explainSlope(metric string, loss Comparison) Slope {
	faster := a.samples[loss.Baseline]
	slower := a.samples[loss.Variant]
	best := faster.writeProfile()
	worst := slower.writeProfile()
	slope := Slope{Comparison: loss, Best: best, Worst: worst}

	grows := func(from, to float64) bool { return from > 0 && to >= minCauseFactor*from }
	moreMessages := grows(best.Messages, worst.Messages)
	// If messages were sent less often than before, something else would be holding them back.
	waitsForResponses := slower.Variant.LeaderSetting("peer-transport") == "unary" &&
		worst.MessageIntervalNs < minCauseFactor*best.MessageIntervalNs
	lingersLonger := slower.Variant.LeaderSetting("batching") == "linger" &&
		slower.setting("linger") > faster.setting("linger") &&
		worst.QueueNs-best.QueueNs > max(0, worst.latencyNs-best.latencyNs)/2
	// A saturated bandwidth sets the pace whatever the CPU time is, and so does an open loop.
	isLinkBound := slices.ContainsFunc(slower.Utilization, func(u results.Utilization) bool {
		return (u.Kind == results.ResourceLink || u.Kind == results.ResourceNIC) && u.IsSaturated()
	})
	disks := slower.Utilization.Of(results.ResourceDiskBandwidth)
	isDiskBound := len(disks) > 0 && disks[0].IsSaturated()
	isPaced := isLinkBound || isDiskBound || slower.Variant.Rate() > 0
	fillsLink := isLinkBound && best.WireBytes > 0 &&
		worst.WireBytes/best.WireBytes-1 > max(0, worst.intervalNs/best.intervalNs-1)/2
	extraCPUNs := worst.leaderCPUNs - best.leaderCPUNs
	if cores := slower.Variant.Cores(); len(cores) > 0 && cores[0] > 0 { // they share all work evenly
		extraCPUNs /= cores[0]
	}
	costsCPU := !isPaced && best.leaderCPUNs > 0 && worst.intervalNs > best.intervalNs &&
		extraCPUNs >= minCPUShare*(worst.intervalNs-best.intervalNs)

	switch {
	case fillsLink:
		slope.Cause = CauseWireBytes
	case moreMessages && waitsForResponses:
		slope.Cause = CauseRoundTrips
	case lingersLonger:
		slope.Cause = CauseLinger
	case costsCPU && grows(worst.BatchCount, best.BatchCount):
		slope.Cause = CauseBatches
	case costsCPU && moreMessages:
		slope.Cause = CauseMessages
	case costsCPU:
		slope.Cause = CauseCPU
	default:
		if slope.Attribution = a.attributeDifference(metric, faster, slower); slope.Attribution != nil {
			slope.Cause = CauseStage
		}
	}
	return slope
}

// setting returns the leader's value of an ordered setting as a number, or 0 if the variant has none.
func (s *Samples) setting(name string) float64 {
	x, _ := parseOrdered(s.Variant.LeaderSetting(name))
	return x
}

func (s *Samples) writeProfile() WriteProfile {
	center := func(metric string) float64 { return s.Estimate(metric).Center }
	p := WriteProfile{
		BatchCount:  center(LeaderHistogram(HistogramProposals).MeanKey()),
		WireBytes:   center(results.MetricWireBytes),
		QueueNs:     center(StageQueue.Key(AllRequests)),
		latencyNs:   center(WritePath.stage(total).Key(AllRequests)),
		intervalNs:  1e9 / center(results.MetricThroughput),
		leaderCPUNs: center(results.MetricLeaderCPU),
	}
	if followers := s.setting("nodes") - 1; followers > 0 && center(metricMessages) > 0 {
		p.Messages = center(metricMessages) / followers
		p.MessageIntervalNs = p.intervalNs / p.Messages
	}
	return p
}
