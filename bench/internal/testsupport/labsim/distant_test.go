package labsim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results/eventscript"
	"raftlab/internal/testutil"
)

// TestEventsWithDistantClients checks the laws for each event, in a random scenario whose clients learn of it
// only after a delay. The scenarios of TestLaws seldom have both.
func TestEventsWithDistantClients(t *testing.T) {
	testutil.SkipIfShort(t)
	scripts := map[eventscript.Action]string{
		eventscript.ActionKill:               "kill leader at 200ms",
		eventscript.ActionRestart:            "kill leader at 200ms; restart killed at 500ms",
		eventscript.ActionPartition:          "partition leader at 200ms for 700ms",
		eventscript.ActionSlow:               "slow leader by 200ms at 200ms for 700ms",
		eventscript.ActionStallDisk:          "stall-disk leader at 200ms for 700ms",
		eventscript.ActionTransferLeadership: "transfer-leadership at 200ms",
		eventscript.ActionJoin:               "join at 200ms",
		eventscript.ActionReconnect:          "reconnect at 200ms",
	}
	testutil.ForSeeds(t, []uint64{3}, 5, func(t *testing.T, seed uint64) {
		for i, action := range eventscript.Actions() {
			if action == eventscript.ActionPause { // a simulation has no processes
				continue
			}
			t.Run(string(action), func(t *testing.T) {
				require.Contains(t, scripts, action)
				s := newDistantScenario(seed<<8 + uint64(i))
				s.events = []event{{action: string(action)}}
				s.set("events", scripts[action])
				t.Log(s)
				(&lawChecker{t: t, scenario: s, tested: map[string]int{}}).run()
			})
		}
	})
}

// newDistantScenario returns a scenario without events, whose cluster allows for all of them, and whose clients
// are distant and busy.
func newDistantScenario(seed uint64) *scenario {
	for seed <<= 16; ; seed++ {
		s := newScenario(seed)
		allowsAllEvents := len(s.events) == 0 && s.nodes >= 3 && s.hasWAL && s.linkDelay > 0
		// Some calls have to begin while the news of the event is on its way to the clients.
		hasBusyClients := s.clients >= 16 && s.thinkTime == 0 && s.maxSize <= 4*kiB && s.largeSize == 0
		if allowsAllEvents && hasBusyClients && s.clientDelay > 0 {
			s.clientDelay = 50 * ms
			s.flags[slices.Index(s.flags, "--client-delay")+1] = s.clientDelay.String()
			s.flags[slices.Index(s.flags, "--cores")+1] = "0" // the results must not depend on the machine
			return s
		}
	}
}
