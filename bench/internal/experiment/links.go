package experiment

import (
	"fmt"
	"strings"
	"time"
)

// waitsForLinks reports whether a put has to wait for a round trip over links that the run simulates.
func (s *Settings) waitsForLinks() bool {
	return s.Cluster.Nodes > 1 && s.Uses("link-delay")
}

// shortTimeoutReason checks that attempt-timeout leaves a put the time to reach a quorum.
func (s *Settings) shortTimeoutReason() string {
	timeout, _ := time.ParseDuration(s.Get("attempt-timeout")) // 0 means no limit
	roundTrip := 2 * s.Client.Delay
	var causes []string
	if s.Client.Delay > 0 {
		causes = append(causes, fmt.Sprint("client-delay=", s.Client.Delay))
	}
	if path := s.WritePath(); path.LinkDelay > 0 && s.waitsForLinks() {
		roundTrip += 2 * (path.LinkDelay - path.LinkJitter)
		causes = append(causes, fmt.Sprint("link-delay=", path.LinkDelay))
	}
	if timeout == 0 || timeout > roundTrip || !s.Uses("attempt-timeout") {
		return ""
	}
	return fmt.Sprintf("attempt-timeout=%v must exceed the round trip of %v that a put takes with %s",
		timeout, roundTrip, strings.Join(causes, " and "))
}

// excessiveDelayReason names an event that would make a link slower than it can be, or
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
