package lag

import (
	"context"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
)

const (
	// trendParts is the number of parts of a series, from each to the next of which a lag must grow.
	trendParts = 4
	// minGrowthRate is the growth of a lag, as a fraction of the elapsed time, that counts as such.
	minGrowthRate = 0.02
	// minGrowth is how much the lag must grow in total.
	minGrowth = 500 * time.Millisecond
)

// Error says that a follower does not keep up with the leader.
type Error struct {
	// Kind says in which way.
	Kind results.LimitKind
	// Node is the ID of the follower.
	Node uint64

	evidence string
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("node %d %s", e.Node, e.evidence) }

// Judge returns an error for each follower that has stalled, falls behind or does not catch up, and
// warnings about the others. Call it after the load and after all faults have been undone.
//
// It first extends the series until every running node has reached the leader's index or has
// advanced. A node that does neither within patience has stalled. The results are meaningless if ctx
// is done.
//
// latency is the median service time of the load. A follower that is only an operation or two behind
// keeps up, however slow these are.
func (m *Monitor) Judge(
	ctx context.Context, patience, latency time.Duration,
) (errs []*Error, warnings warning.List) {
	m.mu.Lock()
	marks := map[*track]int{} // the number of readings so far of each running node
	for _, n := range m.cfg.Nodes.Nodes() {
		t := m.trackOf(n)
		t.isFaulted = false // it may have been restarted to restore the quorum
		marks[t] = len(t.readings)
	}
	m.mu.Unlock()

	standsStill := func(t *track) bool {
		if len(marks) < 2 || t.node.Exited() || m.leader() == nil {
			return false
		}
		since := t.readings[marks[t]:]
		return len(since) == 0 || t.latest.Applied < m.log.applied() && t.latest.Applied <= since[0].applied
	}
	m.pollUntil(ctx, patience, func() bool { return !slices.ContainsFunc(m.tracks, standsStill) })

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range m.tracks {
		stall := &Error{Kind: results.LimitFollowerStalls, Node: t.node.ID}
		switch {
		case !standsStill(t), t.period.awaitsAnotherSnapshot():
			if err := m.judgePeriod(t.period, latency, &warnings); err != nil {
				errs = append(errs, err)
			}
			continue
		case len(t.readings) == marks[t]:
			stall.evidence = "is running, but has stopped reporting its status"
		case m.log.applied()-t.latest.Applied == 1:
			stall.evidence = "is 1 entry behind and not advancing"
		default:
			stall.evidence = "is " + humanize.Integer(m.log.applied()-t.latest.Applied) + " entries behind and not advancing"
		}
		errs = append(errs, stall)
	}
	return errs, warnings
}

// MayFallBehind reports whether the samples so far give reason to keep a load running, so that [Monitor.Judge]
// can tell whether a follower keeps up. It takes far less evidence than a verdict does.
func (m *Monitor) MayFallBehind() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.tracks, func(t *track) bool {
		// The first reading precedes the load, and so lacks even the lag of a follower that keeps up.
		readings := t.readings[min(1, len(t.readings)):]
		n := len(readings) / trendParts
		if n == 0 {
			return false
		}
		first, last := readings[:n], readings[len(readings)-n:]
		lag := slices.Min(m.log.lags(last))
		growth := lag - slices.Min(m.log.lags(first))
		isGrowing := float64(growth) >= minGrowthRate*float64(last[0].asked-first[0].asked)
		return isGrowing || lag > m.tolerance() || countSnapshots(readings) > 0
	})
}

// awaitsAnotherSnapshot reports whether the leader has abandoned a snapshot for the node, and none has
// arrived. That explains why the node stands still.
func (p *Period) awaitsAnotherSnapshot() bool {
	return !p.hasEnded() && p.abandoned > 0 && len(p.readings()) > 0 && countSnapshots(p.readings()) == 0
}

// judgePeriod returns an error if a node's last period shows that it cannot keep up with the load. If
// the period only raises a doubt, it adds a warning.
func (m *Monitor) judgePeriod(p *Period, latency time.Duration, warnings *warning.List) *Error {
	loaded := until(p.readings(), m.loadEnd)
	if p.hasEnded() || len(loaded) == 0 {
		return nil
	}
	id := p.track.node.ID
	finalLag := m.log.lag(loaded[len(loaded)-1])
	lastPartStart := m.loadEnd - (m.loadEnd-loaded[0].asked)/trendParts
	var catchUp CatchUp
	if p.isReturn {
		catchUp = m.catchUp(p)
	}
	// If the load ends soon after a long catch-up, most of its last part would lie before that.
	if arrival := p.start + catchUp.Time; catchUp.Done && arrival+StayTime <= m.loadEnd {
		lastPartStart = max(lastPartStart, arrival)
	}
	lastPart := func(series []reading) []reading { return until(series[len(until(series, lastPartStart)):], m.loadEnd) }
	maxLag := m.tolerance() + 2*latency
	endsBehind := func(series []reading) bool {
		part := lastPart(series)
		return len(part) > 0 && m.log.medianLag(part) > maxLag
	}
	isBehind := endsBehind(loaded)
	isCatchingUp := p.isReturn && !catchUp.UnderLoad
	// A snapshot that arrives after the load counts too, because the load has made it necessary.
	snapshots := countSnapshots(p.readings())
	if p.abandoned > 0 {
		snapshots = p.abandoned + max(snapshots, 1) // the last one may still be in flight
	}

	fallsBehind := func(series []reading) bool {
		series = m.log.withoutSnapshots(series)
		return endsBehind(series) && m.losesGround(series)
	}
	isTooSlow := fallsBehind(m.sinceGoal(p))
	// A returning node that stands still may be receiving a snapshot, which says nothing about its speed.
	if part := lastPart(loaded); p.isReturn && len(part) > 0 && part[len(part)-1].applied > part[0].applied {
		isTooSlow = isTooSlow || fallsBehind(m.log.withoutBacklog(loaded))
	}

	err := &Error{Kind: results.LimitFollowerFallsBehind, Node: id}
	if isCatchingUp {
		err.Kind = results.LimitNoCatchUp
	}
	switch {
	case snapshots > 1 && (isBehind || isCatchingUp):
		err.evidence = fmt.Sprintf("needed %d snapshots in a row, and was %s behind the leader when the load ended",
			snapshots, humanize.Latency(finalLag))
		return err
	case !isCatchingUp && m.cfg.LagIsNoise != nil && m.cfg.LagIsNoise(id):
		if finalLag > m.tolerance() {
			w := warning.FollowerTrails.New()
			w.Estimate.Center = finalLag.Seconds()
			warnings.Add(w)
		}
	case isTooSlow && finalLag <= maxLag && snapshots > 0:
		err.evidence = "needed a snapshot, because its lag kept growing"
		return err
	case isTooSlow:
		err.evidence = fmt.Sprintf("was %s behind the leader when the load ended, and its lag was still growing",
			humanize.Latency(finalLag))
		return err
	case snapshots > 1:
		warnings.Add(warning.RepeatedSnapshots.New("node", id))
	case isBehind && finalLag > maxLag && !isCatchingUp: // a catch-up has a warning of its own
		warnings.Add(warning.FollowerBehind.New("node", id, "lag", humanize.Latency(m.tolerance())))
	}
	return nil
}

// losesGround reports whether a node's lag grew steadily under the load, or in its second half. A
// node that merely stood still may have been held up by the machine, unless it then needed a snapshot.
func (m *Monitor) losesGround(readings []reading) bool {
	loaded := until(readings, m.loadEnd)
	for _, span := range [][]reading{loaded, loaded[len(loaded)/2:]} {
		if len(span) < trendParts {
			break
		}
		advances := span[len(span)-1].applied > span[len(span)/2].applied
		if (advances || countSnapshots(readings[1:]) > 0) && m.log.lagGrows(span) {
			return true
		}
	}
	return false
}

// lagGrows reports whether the lowest lag in each part of a series exceeds that in the previous part.
// Neither a constant lag nor a pause from which the node recovers has that effect.
func (log leaderLog) lagGrows(readings []reading) bool {
	start := func(part int) int { return part * len(readings) / trendParts }
	lowest := func(part int) time.Duration { return slices.Min(log.lags(readings[start(part):start(part+1)])) }
	for part := 1; part < trendParts; part++ {
		elapsed := readings[start(part)].asked - readings[start(part-1)].asked
		if float64(lowest(part)-lowest(part-1)) < minGrowthRate*float64(elapsed) {
			return false
		}
	}
	return lowest(trendParts-1)-lowest(0) >= minGrowth
}
