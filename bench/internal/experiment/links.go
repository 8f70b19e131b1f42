package experiment

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/kv/node"
)

// This file decides how the stores other than raftkv get their links; see package relay.

const relayDocs = "docs/stores.md#slow-links-and-partitions"

// NeedsRelay reports whether any variant needs a relay between its nodes. All variants that can
// have one then do, because a relay costs throughput even if it adds no delay.
func (m *Matrix) NeedsRelay() bool {
	return slices.ContainsFunc(m.Variants, func(v Variant) bool {
		s := &v.Settings
		return s.Driver().NeedsRelay && (hasSimulatedLinks(&s.Node) || s.Events.ChangesLinks())
	})
}

// NeedsSenders reports whether a relay must know which node has opened each connection.
func NeedsSenders(s *Settings) bool { return s.Node.LinkBandwidth > 0 || s.Events.ChangesLinks() }

// infeasibleRelayReason says why a relay cannot provide the links that the settings ask for, or
// returns "". identifiesSenders describes the platform.
func infeasibleRelayReason(s *Settings, identifiesSenders bool) string {
	switch err := s.Node.ValidateLinks(); {
	case err != nil:
		return err.Error()
	case s.Node.LinkDrop > 0:
		return fmt.Sprintf("link-drop requires raftkv, because the relay of target=%s cannot tell where a message ends",
			s.Target)
	case NeedsSenders(s) && !identifiesSenders:
		return fmt.Sprintf("link-bandwidth and faults of the links require Linux for target=%s, "+
			"because only there can its relay tell which node has opened a connection", s.Target)
	}
	return ""
}

// waitsForLinks reports whether a put has to wait for a round trip over links that the run simulates.
func (s *Settings) waitsForLinks() bool {
	return s.Cluster.Nodes > 1 && s.Uses("link-delay") && !s.Driver().AsyncReplication
}

// shortTimeoutReason checks that attempt-timeout leaves a put the time to reach a quorum. Even a load
// of gets begins with puts.
func (s *Settings) shortTimeoutReason() string {
	timeout, _ := time.ParseDuration(s.Get("attempt-timeout")) // 0 means no limit
	path := s.WritePath()
	roundTrip := 2 * (path.LinkDelay - path.LinkJitter)
	if timeout == 0 || timeout > roundTrip || !s.Uses("attempt-timeout") || !s.waitsForLinks() {
		return ""
	}
	return fmt.Sprintf("attempt-timeout=%v must exceed the round trip of %v that a put takes with link-delay=%v",
		timeout, roundTrip, path.LinkDelay)
}

// excessiveDelayReason names an event that would make a link of raftkv slower than it can be, or
// returns "".
func (s *Settings) excessiveDelayReason() string {
	for _, step := range s.Events {
		faults := s.ClusterConfig().WorstLink().Faults()
		base := faults.Delay
		faults.Delay += step.Delay
		if err := faults.Validate(); err != nil {
			return fmt.Sprintf("event %q adds to a link-delay of %v: %v", step, base, err)
		}
	}
	return ""
}

// replaceJoins makes a built-in experiment use a follower that was cut off in place of a node that
// joins, if a target cannot add one. That applies to all candidates, so that they stay comparable.
func (m *Matrix) replaceJoins(candidates []candidate) {
	i := slices.IndexFunc(candidates, func(c candidate) bool {
		d := c.settings.Driver()
		return c.settings.Events.HasAction(ActionJoin) && !d.SupportsJoins && d.SupportsLinks && d.ReportsApplied
	})
	if i < 0 || m.experiment.IsExplicit("events") {
		return
	}
	m.Warnings.Add(results.WarnJoinReplaced.New("target", candidates[i].settings.Target))
	for i := range candidates {
		s := &candidates[i].settings
		s.Events = slices.Clone(s.Events)
		for j := range s.Events {
			if step := &s.Events[j]; step.Action == ActionJoin {
				step.Action = ActionReconnect
				step.Text = strings.Replace(step.Text, ActionJoin, ActionReconnect, 1)
			}
		}
	}
}

// hasSimulatedLinks reports whether the links between the nodes delay, throttle or drop messages.
func hasSimulatedLinks(cfg *node.Config) bool {
	return cfg.LinkDelay > 0 || cfg.LinkJitter > 0 || cfg.LinkBandwidth > 0 || cfg.LinkDrop > 0
}
