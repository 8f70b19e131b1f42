package account

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"raftlab/bench/internal/results"
)

const (
	// minStandstillS is the shortest time in which a stuck leader or a full link means something, in seconds. It exceeds
	// the pauses of a busy machine.
	minStandstillS = 0.5
	// sameElectionS is by how many seconds the samples and an event may disagree about the time of an election.
	sameElectionS = 1.0
)

// Trial is what an account is made of.
type Trial struct {
	// Events are those of the injector, in the order of their times.
	Events []results.Event
	// Samples is the result of [Watcher.Stop], or empty if the nodes cannot be observed.
	Samples []Sample
	// Downtime is the length of the clients' outage, or 0 if they had none, and DowntimeEnd the time of its end since
	// the start of the window. IsDown reports that the load has ended first.
	Downtime, DowntimeEnd time.Duration
	IsDown                bool
	// WindowS is the length of the window in seconds.
	WindowS float64
	// HasWrites reports that the load gives the leader something to commit.
	HasWrites bool
	// Delay is for how long the emulated links and disks can hold up a follower.
	Delay time.Duration
}

// Of returns the account of a trial in the order of time. It does not modify t.
func Of(t Trial) []results.Fact {
	leaders, changes := findLeaders(t.Samples)
	var facts []results.Fact
	for _, e := range t.Events {
		f := results.Fact{Event: e}
		switch {
		case e.Kind == results.FactElected && len(t.Samples) > 0:
			adoptElection(changes, e)
			continue
		case e.IsCatchUp():
			var steps []results.Fact
			steps, f.Transfer = t.followCatchUp(e, leaders)
			facts = append(facts, steps...)
		case e.Action.ChangesDisk() && e.Action.HoldsBackNode():
			changes = append(changes, t.findStuckLeader(e, leaders)...)
		}
		if e.IsCatchUp() || e.Kind == results.FactNotBehind {
			facts = append(facts, t.findHigherTerm(e, leaders)...)
		}
		if e.Action != "" && e.OffsetS+e.LengthS > t.WindowS { // the lab has ended it, and not the script
			f.LengthS = 0
		}
		facts = append(facts, f)
	}
	facts = slices.Concat(facts, changes, t.describeDowntime())
	results.SortFacts(facts)
	return facts
}

func newFact(kind results.FactKind, offsetS float64, node uint64, format string, args ...any) results.Fact {
	return results.Fact{Event: results.Event{
		Kind: kind, OffsetS: offsetS, Node: node, Description: fmt.Sprintf(format, args...),
	}}
}

// findLeaders returns the ID of the leader in each sample, or 0 where there is none, and the changes of leadership.
// A node that still claims an earlier term does not count.
func findLeaders(samples []Sample) (leaders []uint64, changes []results.Fact) {
	var id uint64
	var elected state // of that leader
	var hasEnded bool // its leadership
	for _, s := range samples {
		for _, rival := range slices.Sorted(maps.Keys(s.nodes)) {
			n := s.nodes[rival]
			// A target without terms has a new leader once the previous one has ceased to be.
			succeeds := id == 0 || n.term > elected.term || n.term == 0 && (hasEnded || !s.nodes[id].isLeader)
			if !n.isLeader || !succeeds || rival == id && n.term == elected.term && !hasEnded {
				continue
			}
			if id != 0 {
				changes = append(changes, describeElection(s.offsetS, id, rival, elected.term, n.term))
			}
			id, elected, hasEnded = rival, n, false
		}

		n, hasResponded := s.nodes[id]
		if hasResponded && !n.isLeader && !hasEnded {
			hasEnded = true
			if n.process == elected.process {
				changes = append(changes, newFact(results.FactSteppedDown, s.offsetS, id, "node %d stepped down", id))
			}
		}
		if n.isLeader {
			leaders = append(leaders, id)
		} else {
			leaders = append(leaders, 0)
		}
	}
	return leaders, changes
}

func describeElection(offsetS float64, previous, next, previousTerm, term uint64) results.Fact {
	f := newFact(results.FactElected, offsetS, next, "node %d became the leader", next)
	f.Peer = previous
	f.Term = term
	f.Count = term - previousTerm
	if next == previous {
		f.Description += " again"
	}
	if f.Count > 1 {
		f.Description += fmt.Sprintf(", after %d elections", f.Count)
	}
	return f
}

// adoptElection gives an election the time of its event if that is earlier, because the injector polls more often than
// some nodes are sampled. An election that the samples lack was none: a node of an earlier term has claimed to lead.
func adoptElection(changes []results.Fact, e results.Event) {
	for i := range changes {
		c := &changes[i]
		if c.Kind == results.FactElected && c.Node == e.Node && math.Abs(c.OffsetS-e.OffsetS) <= sameElectionS {
			if i == 0 || changes[i-1].OffsetS <= e.OffsetS {
				c.OffsetS = min(c.OffsetS, e.OffsetS)
			}
			return
		}
	}
}

// span returns the range of the samples from one time to another.
func (t *Trial) span(fromS, toS float64) (first, end int) {
	for first < len(t.Samples) && t.Samples[first].offsetS < fromS {
		first++
	}
	for end = first; end < len(t.Samples) && t.Samples[end].offsetS <= toS; {
		end++
	}
	return first, end
}

// findStuckLeader returns a fact if a node has led throughout a stall of its disk, and has made no progress.
func (t *Trial) findStuckLeader(stall results.Event, leaders []uint64) []results.Fact {
	endS := min(stall.OffsetS+stall.LengthS, t.WindowS)
	first, end := t.span(stall.OffsetS, math.Nextafter(endS, 0))
	if !t.HasWrites || first == end {
		return nil
	}
	last := t.Samples[end-1].nodes[stall.Node]
	sinceS := stall.OffsetS
	for i := first; i < end; i++ {
		n := t.Samples[i].nodes[stall.Node]
		if leaders[i] != stall.Node || n.term != last.term {
			return nil
		}
		if n.applied != last.applied || n.fsyncs != last.fsyncs {
			sinceS = t.Samples[i].offsetS
		}
	}
	if endS-sinceS < minStandstillS {
		return nil
	}
	f := newFact(results.FactStuck, t.Samples[end-1].offsetS, stall.Node,
		"node %d still led, and had committed nothing", stall.Node)
	f.LengthS = endS - sinceS
	f.IsIndispensable = !t.haveQuorumWithout(stall.Node, t.Samples[end-1])
	return []results.Fact{f}
}

// haveQuorumWithout reports whether a majority of the initial nodes is up in a sample, and has no fault, besides one.
func (t *Trial) haveQuorumWithout(node uint64, s Sample) bool {
	healthy := 0
	for id := range t.Samples[0].nodes {
		_, isUp := s.nodes[id]
		hasFault := slices.ContainsFunc(t.Events, func(e results.Event) bool {
			return e.Action.HoldsBackNode() && e.Node == id && e.OffsetS <= s.offsetS && s.offsetS < e.OffsetS+e.LengthS
		})
		if id != node && isUp && !hasFault {
			healthy++
		}
	}
	return 2*healthy > len(t.Samples[0].nodes)
}

func (t *Trial) describeDowntime() []results.Fact {
	if t.Downtime == 0 {
		return nil
	}
	f := newFact(results.FactServed, t.DowntimeEnd.Seconds(), 0, "requests succeeded again")
	if t.IsDown {
		f.Description = "requests still did not succeed"
	}
	f.LengthS = t.Downtime.Seconds()
	return []results.Fact{f}
}
