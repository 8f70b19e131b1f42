package experiment

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// settingsWith returns the default settings with some assignments of the form key=value applied.
func settingsWith(t *testing.T, assignments ...string) *Settings {
	t.Helper()
	s := DefaultSettings(targets)
	for _, assignment := range assignments {
		if key, value, ok := strings.Cut(assignment, "="); ok {
			require.NoError(t, s.Set(key, value))
		}
	}
	return &s
}

// usedSettings filters a space-separated list of settings down to those that have an effect, given
// a comma-separated list of assignments.
func usedSettings(t *testing.T, assignments, keys string) string {
	t.Helper()
	s := settingsWith(t, strings.Split(assignments, ",")...)
	return strings.Join(slices.DeleteFunc(strings.Fields(keys), func(key string) bool { return !s.Uses(key) }), " ")
}

func TestUsesByTargetAndTopology(t *testing.T) {
	// These are one setting for each requirement, and one that has no requirement.
	const probes = "clients conns nodes events attempt-timeout calls server-bin memory-limit batching " +
		"max-request-size grpc-window packing batch-count append-size link-delay codec chunking snapshot-rate " +
		"snapshot-threshold-size scan-pin-time"
	const singleNode = "clients conns nodes events attempt-timeout calls server-bin memory-limit batching " +
		"max-request-size grpc-window packing batch-count"

	for assignments, want := range map[string]string{
		"":                      singleNode + " append-size link-delay codec chunking",
		"nodes=1,packing=entry": singleNode,
		"nodes=1":               singleNode + " append-size chunking",
		"nodes=1,packing=entry,events=join at 1s": singleNode + " append-size link-delay codec chunking snapshot-rate",
		// Events count as used here, so that they are rejected as infeasible and not ignored.
		"topology=external": "clients conns events attempt-timeout calls",
		"topology=in-process,calls=batched,storage=wal": "clients conns nodes events attempt-timeout calls " +
			"memory-limit batching max-request-size grpc-window packing batch-count append-size link-delay codec " +
			"chunking snapshot-threshold-size",
	} {
		assert.Equal(t, want, usedSettings(t, assignments, probes), "with %q", assignments)
	}
}

func TestUsesDependsOnOtherSettings(t *testing.T) {
	for _, tt := range []struct{ with, used, unused string }{
		{with: "op=mixed", used: "read-ratio read"},
		{with: "op=get", used: "read", unused: "read-ratio"},
		{with: "storage=wal", used: "sync snapshot-threshold-size"},
		{with: "chunking=fragment", used: "chunk-size"},
		{with: "chunking=raft", used: "chunk-size"},
		{with: "chunking=raft,append-size=1MiB", unused: "chunk-size"},
		{with: "chunking=reactive", unused: "chunk-size"},
		{with: "batching=none", unused: "batch-count batch-size linger"},
		{with: "batching=linger", used: "batch-count batch-size linger"},
		{with: "link-bandwidth=1MB/s", unused: "tcp-buffer"},
		{with: "link-delay=1ms", used: "tcp-buffer"},
		{with: "link-delay=1ms,nodes=1", unused: "link-loss"},
		{with: "topology=multi-process,events=pause 1 at 1s for 1s", used: "snapshot-rate"},
		{with: "events=partition 1 at 1s for 1s", used: "snapshot-rate"},
		{with: "events=slow 1 by 1ms at 1s for 1s", used: "snapshot-rate"},
		{with: "events=transfer-leadership at 1s", unused: "snapshot-rate"},
	} {
		assert.Equal(t, tt.used, usedSettings(t, tt.with, tt.used+" "+tt.unused), "with %s", tt.with)
	}
}

// An axis without effect produces no variants and is listed as skipped.
func TestUnusedAxes(t *testing.T) {
	m := mustExpand(t, parse(t, `
name: x
fixed: {nodes: 1, packing: entry}
vary: {scan-pin-time: [10s, 20s], link-delay: [0s, 5ms], chunking: [none, fragment]}
`))
	const want = `axes scan-pin-time link-delay chunking
v01 raftkv
skipped scan-pin-time=10s,20s: no effect without scans of more than 1,000 keys or 1MiB
skipped link-delay=0s,5ms: no effect without followers
skipped chunking=none,fragment: no effect without gRPC between nodes
`
	assert.Equal(t, want, formatMatrix(m))
}

// A --set without effect is rejected, unless it names the default value. If it makes a setting of
// the experiment ineffective, that setting is listed as skipped.
func TestSetWithoutEffect(t *testing.T) {
	const processes = "fixed: {topology: multi-process}\n"
	for _, tt := range []struct{ source, set, want, wantMissing string }{
		{source: processes, set: "sync=never", wantMissing: "storage=wal"},
		{source: processes, set: "read=stale", wantMissing: "op=get, op=scan, op=rmw or op=mixed"},
		{source: processes, set: "linger=5ms", wantMissing: "batching=linger"},
		{source: processes, set: "scan-pin-time=10s", wantMissing: "scans of more than 1,000 keys or 1MiB"},
		{source: "fixed: {topology: external}", set: "storage=wal", wantMissing: "raftkv nodes that raftbench starts"},
		{source: processes, set: "sync=batched", want: "v01 raftkv\n"},
		{
			source: processes + "vary: {storage: [memory, wal]}",
			set:    "sync=never",
			want:   "v01 storage=memory\nv02 storage=wal\n",
		},
		{
			source: "fixed: {storage: wal, sync: never}",
			set:    "storage=memory",
			want:   "v01 raftkv\nskipped sync=never: no effect without storage=wal\n",
		},
	} {
		t.Run(tt.set, func(t *testing.T) {
			e := parse(t, "name: x\n"+tt.source)
			require.NoError(t, set(e, tt.set))
			m, err := Expand(e)
			if tt.wantMissing != "" {
				assert.EqualError(t, err, tt.set+" has no effect without "+tt.wantMissing)
				return
			}
			require.NoError(t, err)
			_, got, _ := strings.Cut(formatMatrix(m), "\n") // drop the line of axes
			assert.Equal(t, tt.want, got)
		})
	}
}
