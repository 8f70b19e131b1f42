package explain_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/testsupport/labtest"
	"raftlab/internal/testutil"
)

// triedBy returns the changes that a screening tries if complete gives each trial its result.
func triedBy(t *testing.T, flags string, complete func(lab.Job, *results.Trial)) (tried []string) {
	t.Helper()
	screen(t, runnerFor(t, flags), &labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
		complete(j, trial)
		if !j.Variant.Baseline {
			tried = append(tried, j.Variant.Name)
		}
	}})
	return tried
}

func TestScreeningAfterAFaultTriesOnlyWhatItsRulesName(t *testing.T) {
	event := func(e results.Event) results.Fact { return results.Fact{Event: e} }
	after := func(action eventscript.Action, node uint64) []results.Fact {
		return []results.Fact{
			event(results.Event{Action: action, Node: node, OffsetS: 1}),
			event(results.Event{Kind: results.FactElected, Node: 2, Peer: 1, OffsetS: 2.2}),
		}
	}
	deposed, killed := after(eventscript.ActionPartition, 1), after(eventscript.ActionKill, 1)
	stuck := []results.Fact{event(results.Event{Kind: results.FactStuck, Node: 1, LengthS: 1.2})}
	waited := []results.Fact{
		event(results.Event{Kind: results.FactWaited, Node: 3, OffsetS: 2, LengthS: 1}),
		event(results.Event{Kind: results.FactCaughtUp, Node: 3, OffsetS: 2, LengthS: 1}),
	}
	const (
		kill     = "kill+leader+at+1s"
		transfer = `events="transfer-leadership at 1s; kill 1 at 1.5s"`
		quarter  = "HeartbeatTimeout=250ms ElectionTimeout=250ms LeaderLeaseTimeout=125ms"
	)

	for name, tt := range map[string]struct {
		flags, events string
		account       []results.Fact
		want          []string
	}{
		"both directions, with all timeouts of the library": {
			flags: "preset=hashicorp-raft", account: deposed,
			want: []string{"HeartbeatTimeout=8s ElectionTimeout=8s LeaderLeaseTimeout=4s", quarter},
		},
		"a lease that the user has set": {
			flags: "preset=hashicorp-raft LeaderLeaseTimeout=1s", account: deposed,
			want: []string{
				"HeartbeatTimeout=4s ElectionTimeout=4s LeaderLeaseTimeout=4s",
				"HeartbeatTimeout=250ms ElectionTimeout=250ms LeaderLeaseTimeout=250ms",
			},
		},
		"a killed leader": {flags: "preset=hashicorp-raft", events: kill, account: killed, want: []string{quarter, transfer}},
		"that is restarted soon": {
			flags: "preset=etcd", events: kill + ";+restart+killed+at+1.2s", account: killed,
			want: []string{"ElectionTick=5", `events="transfer-leadership at 1s; kill 1 at 1.1s; restart killed at 1.2s"`},
		},
		"no timeout below ten round trips": {
			flags: "preset=hashicorp-raft link-delay=50ms", events: kill, account: killed, want: []string{transfer},
		},
		"or below 150 ms": {
			flags: "preset=hashicorp-raft HeartbeatTimeout=160ms", events: kill, account: killed,
			want: []string{`events="transfer-leadership at 1s; kill 1 at 1.08s"`},
		},
		"or below five heartbeats": {flags: "preset=etcd ElectionTick=5", account: stuck},
		"a stuck leader":           {flags: "preset=etcd-raft", account: stuck, want: []string{"ElectionTick=5"}},
		"pre-votes": {
			flags: "preset=etcd-raft", account: after(eventscript.ActionPartition, 3), want: []string{"PreVote=true"},
		},
		"a backoff without an option": {flags: "preset=hashicorp-raft", account: waited},
		"grpc-go's backoff": {
			flags: "preset=hashicorp-raft transport=grpc", account: waited, want: []string{"Backoff.MaxDelay=100ms"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			events := cmp.Or(tt.events, "partition+leader+at+1s+for+1500ms")
			tried := triedBy(t, tt.flags+" events="+events, func(_ lab.Job, trial *results.Trial) { trial.Account = tt.account })
			assert.ElementsMatch(t, tt.want, tried)
		})
	}
}

func TestFaultWithoutARuleIsScreenedAsUsual(t *testing.T) {
	_, jobs := system{flags: "preset=hashicorp-raft events=stall-disk+leader+at+1ms+for+2ms"}.explain(t)
	assert.Greater(t, len(jobs), 3)
}

func TestTimeoutGrowsWhileItLowersTheErrors(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, tt := range map[string]struct {
		errors map[string]uint64 // by ElectionTick, for each 1,000 operations
		want   string
	}{
		"until they end":      {errors: map[string]uint64{"10": 400, "40": 50}, want: "40 160"},
		"up to the limit":     {errors: map[string]uint64{"10": 400, "40": 200, "160": 100, "500": 50}, want: "40 160 500"},
		"not after a plateau": {errors: map[string]uint64{"10": 400, "40": 50, "160": 50}, want: "40 160"},
		"not without a gain":  {errors: map[string]uint64{"10": 400, "40": 390}, want: "40"},
	} {
		t.Run(name, func(t *testing.T) {
			var ticks []string
			triedBy(t, "preset=etcd rate=50", func(j lab.Job, trial *results.Trial) {
				trial.Operations, trial.Errors = 1000, tt.errors[j.Variant.Setting("ElectionTick")]
				trial.Counters = map[string]uint64{results.CounterElections: min(1, trial.Errors)}
				if value := j.Variant.Params["ElectionTick"]; value != "" {
					ticks = append(ticks, value)
				}
			})
			assert.Equal(t, tt.want, strings.Join(ticks, " "))
		})
	}
}
