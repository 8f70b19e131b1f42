package experiment

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver/relay"
)

// expandBuiltIn expands a built-in experiment after some assignments. One with a comma is a --vary.
func expandBuiltIn(t *testing.T, name string, assignments ...string) (*Experiment, *Matrix, error) {
	t.Helper()
	if !relay.IdentifiesSenders {
		t.Skip("this platform has no partitions or bandwidth limits for other stores")
	}
	e, err := Load(name, NewRegistry())
	require.NoError(t, err)
	for _, assignment := range assignments {
		key, value, _ := strings.Cut(assignment, "=")
		if strings.Contains(value, ",") {
			require.NoError(t, e.SetVary(key, strings.Split(value, ",")))
		} else {
			require.NoError(t, e.Set(key, value))
		}
	}
	m, err := Expand(e)
	return e, m, err
}

// measuredValues returns the distinct values of a setting among the measured variants.
func measuredValues(m *Matrix, key string) (values []string) {
	for _, v := range m.Measured() {
		if !slices.Contains(values, v.Config[key]) {
			values = append(values, v.Config[key])
		}
	}
	return values
}

func TestRelayRunsOnlyIfNeeded(t *testing.T) {
	for _, tt := range []struct {
		experiment  string
		assignments []string
		want        bool
	}{
		{experiment: "quick", assignments: []string{"target=etcd"}},
		{experiment: "quick", assignments: []string{"target=etcd", "link-delay=0s,1ms"}, want: true},
		{experiment: "quick", assignments: []string{"link-delay=1ms"}},
		{experiment: "failover", assignments: []string{"target=etcd"}, want: true},
		{experiment: "failover", assignments: []string{"target=etcd", "events=kill leader at 1s"}},
	} {
		_, m, err := expandBuiltIn(t, tt.experiment, tt.assignments...)
		require.NoError(t, err)
		assert.Equal(t, tt.want, m.NeedsRelay(), "%+v", tt)
	}
}

func TestWhatARelayCannotDo(t *testing.T) {
	_, m, err := expandBuiltIn(t, "wan", "target=etcd")
	require.NoError(t, err)
	assert.Equal(t, []string{"0s", "5ms", "25ms"}, measuredValues(m, "link-delay"))
	assert.Equal(t, []string{"0"}, measuredValues(m, "link-drop"))
	require.Len(t, m.Skipped, 1)
	assert.Contains(t, m.Skipped[0].Reason, "link-drop requires raftkv")

	_, _, err = expandBuiltIn(t, "quick", "target=etcd", "link-jitter=1ms")
	require.ErrorContains(t, err, "link-jitter=1ms exceeds the delay of 0s")

	s := m.Variants[1].Settings
	assert.Empty(t, infeasibleRelayReason(&s, false), "a delay needs no senders")
	s.Node.LinkBandwidth = 1e6
	assert.Contains(t, infeasibleRelayReason(&s, false), "require Linux")
}

func TestCatchUpWithoutJoins(t *testing.T) {
	for assignment, want := range map[string]string{
		"target=etcd":        "join at 50ms",
		"target=consul":      "reconnect at 50ms",
		"target=etcd,consul": "reconnect at 50ms",
	} {
		e, m, err := expandBuiltIn(t, "catch-up", assignment)
		require.NoError(t, err)
		assert.Equal(t, []string{want}, measuredValues(m, "events"), assignment)
		assert.Equal(t, 4*time.Second, e.Measure.Duration)
	}
	_, _, err := expandBuiltIn(t, "catch-up", "target=consul", "events=join at 1s")
	require.ErrorContains(t, err, "for join, see docs/stores.md")
	path := filepath.Join(t.TempDir(), "store.yaml")
	const withoutStatus = "put: PUT /${key}\nstart: {command: '${port} ${relay}', join: {}}"
	require.NoError(t, os.WriteFile(path, []byte(withoutStatus), 0o600))
	_, _, err = expandBuiltIn(t, "catch-up", "target="+path)
	require.ErrorContains(t, err, "requires nodes that report their applied index")
	_, err = ParseScript("slow 1 by 1ms at 1s for 1s; reconnect at 3s")
	assert.ErrorContains(t, err, "must not overlap")
}

// A setting with the name of one of raftkv's gets the file's values, on the experiment's links.
func TestSharedNames(t *testing.T) {
	path := filepath.Join(t.TempDir(), "store.yaml")
	require.NoError(t, os.WriteFile(path, []byte(`
put: PUT /${key}
start: {command: 'serve ${port} ${relay} ${flags}'}
settings: {--chunk-size: [1000, 10, 1000, 100000]}
`), 0o600))
	_, m, err := expandBuiltIn(t, "chunk-size", "target="+path)
	require.NoError(t, err)
	assert.Equal(t, []string{"1000", "10", "100000"}, measuredValues(m, "chunk-size"))
	assert.Equal(t, []string{"0s", "1ms"}, measuredValues(m, "link-delay"))
	assert.Equal(t, []string{"1MiB"}, measuredValues(m, "value-size"))
	assert.Len(t, m.Measured(), 6)
	for _, v := range m.Measured() {
		assert.Equal(t, v.Config["chunk-size"] == "1000", v.Baseline, v.Name)
	}

	// Flags take precedence, in any order.
	_, m, err = expandBuiltIn(t, "chunk-size", "value-size=2KiB", "target="+path, "chunk-size=1,2")
	require.NoError(t, err)
	assert.Equal(t, []string{"1", "2"}, measuredValues(m, "chunk-size"))
	assert.Equal(t, []string{"2KiB"}, measuredValues(m, "value-size"))
}

func TestFailoverHasEnoughClientsForItsLinks(t *testing.T) {
	for assignments, want := range map[string]string{
		"link-delay=1ms":               "64",
		"link-delay=100ms":             "400",
		"link-delay=100ms target=etcd": "400",
		"link-delay=100ms clients=8":   "8",
	} {
		_, m, err := expandBuiltIn(t, "failover", strings.Fields(assignments)...)
		require.NoError(t, err)
		assert.Equal(t, []string{want}, measuredValues(m, "clients"), assignments)
	}
}

func TestAttemptTimeoutMustExceedRoundTrip(t *testing.T) {
	for _, target := range []string{"target=raftkv", "target=etcd"} {
		_, _, err := expandBuiltIn(t, "failover", target, "link-delay=125ms", "attempt-timeout=200ms")
		require.ErrorContains(t, err, "attempt-timeout=200ms must exceed the round trip of 250ms")
		_, _, err = expandBuiltIn(t, "failover", target, "link-delay=125ms", "attempt-timeout=300ms")
		require.NoError(t, err)
	}
	_, _, err := expandBuiltIn(t, "failover", "target=valkey", "link-delay=125ms", "attempt-timeout=200ms")
	assert.NoError(t, err, "it does not wait for its replicas")
}
