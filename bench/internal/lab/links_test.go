package lab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver/relay"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

func TestAuditLinks(t *testing.T) {
	const fast, slow = int64(2 * time.Millisecond), int64(11 * time.Millisecond)
	for _, tt := range []struct {
		target   string
		put, get int64
		bytes    uint64
		want     string
	}{
		{target: "etcd", put: slow, get: slow, bytes: 1},
		{target: "etcd", put: fast, get: fast, want: "nothing went through the relay"},
		{target: "etcd", put: fast, get: slow, bytes: 1, want: "most puts took less than the round trip of 10ms"},
		{target: "etcd", put: slow, get: fast, bytes: 1, want: "most gets took less than the round trip of 10ms"},
		{target: "valkey", put: fast, get: fast, bytes: 1},
	} {
		targets := experiment.NewRegistry()
		require.NoError(t, targets.Use(tt.target, ""))
		s := experiment.DefaultSettings(targets)
		s.Target = tt.target
		s.Node.LinkDelay = 5 * time.Millisecond
		r := results.Trial{Service: map[string]results.Latency{"put": {P50Ns: tt.put}, "get": {P50Ns: tt.get}}}
		auditLinks(&r, &s, relay.Stats{Bytes: tt.bytes})
		assert.Contains(t, r.Problem+r.Warnings.String(), tt.want)
		assert.Equal(t, tt.want == "", r.Problem+r.Warnings.String() == "", "%+v", tt)
	}
}
