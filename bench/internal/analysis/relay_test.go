package analysis

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

func TestRelayAsBottleneck(t *testing.T) {
	const ms = 1e6
	for _, tt := range []struct {
		relay results.Relay
		want  []results.WarningKind
	}{
		{relay: results.Relay{RoundTripNs: 11 * ms, BusyS: 0.1}},
		{relay: results.Relay{RoundTripNs: 15 * ms, OffPath: true}},
		{relay: results.Relay{RoundTripNs: 15 * ms, BusyS: 0.1}, want: []results.WarningKind{results.WarnRelayLatency}},
		{relay: results.Relay{RoundTripNs: 11 * ms, BusyS: 0.9}, want: []results.WarningKind{results.WarnRelayThroughput}},
		{relay: results.Relay{RoundTripNs: 11 * ms, Overflows: 1}, want: []results.WarningKind{results.WarnRelayThroughput}},
	} {
		tt.relay.LinkDelayNs = 5 * ms
		run := &results.Run{
			Variants: []results.Variant{{ID: "v01", Role: results.RoleMeasured}},
			Trials: []results.Trial{{
				Variant: "v01", Outcome: results.OutcomeOK, WindowS: 1, Relay: &tt.relay,
				Service: map[string]results.Latency{results.AllOperations: {P50Ns: 20 * ms}},
			}},
		}
		var kinds []results.WarningKind
		for _, w := range checkRelay(run) {
			kinds = append(kinds, w.Kind)
		}
		assert.Equal(t, tt.want, kinds, "%+v", tt.relay)
	}
}
