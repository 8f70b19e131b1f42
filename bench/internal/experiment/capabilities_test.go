package experiment

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/target"
)

// A store gains a condition or an event by declaring the capability, and in no other way.
func TestCapabilitiesEnableConditions(t *testing.T) {
	type capabilities struct{ links, joins bool }
	for _, tt := range []struct {
		key, value string
		needs      capabilities
		wantErr    string
	}{
		{key: "link-delay", value: "5ms", needs: capabilities{links: true}, wantErr: "without a relay"},
		{key: "events", value: "slow leader by 5ms at 1s for 1ms", needs: capabilities{links: true}},
		{key: "events", value: "partition leader at 1s for 1ms", needs: capabilities{links: true}},
		{key: "events", value: "reconnect at 1s", needs: capabilities{links: true}},
		{key: "events", value: "join at 1s", needs: capabilities{joins: true}},
	} {
		expand := func(c capabilities) (*Matrix, error) {
			targets := NewRegistry()
			require.NoError(t, targets.AddSystem(target.System{Name: "store", Start: stubStart, Connect: stubConnect}))
			d := targets.Lookup("store")
			d.SupportsLinks = c.links
			d.SupportsJoins = c.joins
			d.ReportsApplied = true

			e, err := Parse([]byte("name: x\nfixed: {target: store}"), "x.yaml", targets)
			require.NoError(t, err)
			require.NoError(t, e.Set(tt.key, tt.value))
			return Expand(e)
		}

		m, err := expand(tt.needs)
		require.NoError(t, err, tt.value)
		assert.Equal(t, tt.value, m.Variants[0].Config[tt.key])

		_, err = expand(capabilities{links: !tt.needs.links, joins: !tt.needs.joins})
		assert.ErrorContains(t, err, cmp.Or(tt.wantErr, "target=store supports only the events"), tt.value)
	}
}
