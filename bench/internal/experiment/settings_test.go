package experiment

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Which settings are read where. The probes are one setting of each need, and one that
// has none.
func TestReads(t *testing.T) {
	const probes = "clients conns nodes events attempt-timeout calls server-bin memory-limit batching max-request-size " +
		"grpc-window packing batch-count append-size link-delay codec chunking snapshot-rate snapshot-threshold-size scan-pin-time"
	for _, c := range []struct{ name, fields, want string }{
		{"default", "", "clients conns nodes events attempt-timeout calls memory-limit batching max-request-size grpc-window packing batch-count append-size link-delay codec chunking"},
		{"alone", "nodes=1,packing=entry", "clients conns nodes events attempt-timeout calls memory-limit batching max-request-size grpc-window packing batch-count"},
		{"packed", "nodes=1", "clients conns nodes events attempt-timeout calls memory-limit batching max-request-size grpc-window packing batch-count append-size chunking"},
		{"joined", "nodes=1,packing=entry,events=join at 1s", "clients conns nodes events attempt-timeout calls memory-limit batching max-request-size grpc-window packing batch-count append-size link-delay codec chunking snapshot-rate"},
		{"direct", "target=direct,nodes=1,packing=entry", "clients nodes events memory-limit batching packing batch-count"},
		{"processes", "topology=processes,calls=batched,storage=wal", "clients conns nodes events attempt-timeout calls server-bin memory-limit batching max-request-size grpc-window packing batch-count append-size link-delay codec chunking snapshot-threshold-size"},
		{"echo", "target=echo", "clients conns calls memory-limit max-request-size grpc-window"},
		{"external", "topology=external", "clients conns events attempt-timeout calls"}, // where events are refused
	} {
		got := readOf(t, c.fields, probes)
		assert.Equal(t, c.want, got, "%s (%s) reads\n%s, want\n%s", c.name, c.fields, got, c.want)
	}
	s := DefaultSettings()
	for _, n := range s.requirements() {
		for _, key := range n.settings {
			_, ok := s.lookup(key)
			assert.True(t, ok, "there is no setting %s", key)
		}
	}
}

// readOf picks the settings that a variant reads.
func readOf(t *testing.T, fields, of string) string {
	t.Helper()
	s := settingsOf(t, fields)
	return strings.Join(slices.DeleteFunc(strings.Fields(of), func(key string) bool { return !s.uses(key) }), " ")
}

func settingsOf(t *testing.T, fields string) *Settings {
	t.Helper()
	s := DefaultSettings()
	for field := range strings.SplitSeq(fields, ",") {
		if key, value, ok := strings.Cut(field, "="); ok {
			require.NoError(t, s.Set(key, value))
		}
	}
	return &s
}

// TestReadsWith checks which settings are read together.
func TestReadsWith(t *testing.T) {
	for _, c := range []struct{ fields, of, want string }{
		{"op=mixed", "read-ratio read", "read-ratio read"},
		{"op=get", "read-ratio read", "read"},
		{"storage=wal", "sync snapshot-threshold-size", "sync snapshot-threshold-size"},
		{"chunking=fragment", "chunk-size", "chunk-size"},
		{"chunking=raft", "chunk-size", "chunk-size"},
		{"chunking=raft,append-size=1MiB", "chunk-size", ""},
		{"chunking=reactive", "chunk-size", ""},
		{"batching=none", "batch-count batch-size linger", ""},
		{"batching=linger", "batch-count batch-size linger", "batch-count batch-size linger"},
		{"link-jitter=1ms", "link-seed", ""},
		{"link-drop=0.1", "link-seed", "link-seed"},
		{"link-drop=0.1,nodes=1", "link-seed", ""},
		{"topology=processes,events=pause 1 at 1s for 1s", "snapshot-rate", "snapshot-rate"},
		{"events=partition 1 at 1s for 1s", "snapshot-rate", "snapshot-rate"},
		{"events=slow 1 by 1ms at 1s for 1s", "snapshot-rate", "snapshot-rate"},
		{"events=transfer-leadership at 1s", "snapshot-rate", ""},
	} {
		got := readOf(t, c.fields, c.of)
		assert.Equal(t, c.want, got, "%s reads %q", c.fields, got)
	}
}

// Axes that nothing reads make no variants, and are told of.
func TestInertAxes(t *testing.T) {
	m, err := Expand(parse(t, "name: x\nceiling: none\nfixed: {nodes: 1, packing: entry}\nvary: {scan-pin-time: [10s, 20s], link-delay: [0s, 5ms], chunking: [none, fragment]}\n"))
	require.NoError(t, err)
	want := "axes scan-pin-time link-delay chunking\nv01 default\n" +
		"skipped scan-pin-time=10s,20s: no effect without scans, which the load lacks\n" +
		"skipped link-delay=0s,5ms: no effect without followers\n" +
		"skipped chunking=none,fragment: no effect without gRPC between nodes\n"
	assert.Equal(t, want, matrixText(m))
}

// TestOverridesWithoutEffect: --set is refused if nothing reads the setting, unless it has that value
// anyway. An experiment's own setting is left out and named.
func TestOverridesWithoutEffect(t *testing.T) {
	const head = "name: x\nceiling: none\nfixed: {topology: processes}\n"
	for _, c := range []struct{ source, set, want string }{
		{head, "sync=never", "--set sync=never has no effect without storage=wal"},
		{head, "sync=batched", "v01 default\n"},
		{head + "vary: {storage: [memory, wal]}\n", "sync=never", "v01 storage=memory\nv02 storage=wal\n"},
		{"name: x\nceiling: none\nfixed: {topology: in-process, target: direct}\n", "calls=batched", "--set calls=batched has no effect without target=raftkv or target=echo"},
		{head, "read=stale", "--set read=stale has no effect without op=get or op=mixed"},
		{head, "linger=5ms", "--set linger=5ms has no effect without batching=linger"},
		{head, "scan-pin-time=10s", "--set scan-pin-time=10s has no effect without scans, which the load lacks"},
		{"name: x\nceiling: none\nfixed: {target: echo}\n", "events=kill leader at 1s", "--set events=kill leader at 1s has no effect without a target that stores data"},
		{"name: x\nceiling: none\nfixed: {events: kill leader at 1s}\n", "target=echo", "v01 default\nskipped events=kill leader at 1s: no effect without a target that stores data\n"},
		{"name: x\nceiling: none\nfixed: {storage: wal, sync: never}\n", "storage=memory", "v01 default\nskipped sync=never: no effect without storage=wal\n"},
		{"name: x\nceiling: none\nfixed: {topology: external}\n", "storage=wal", "--set storage=wal has no effect without nodes of raftkv that raftbench starts"},
	} {
		e := parse(t, c.source)
		key, value, _ := strings.Cut(c.set, "=")
		require.NoError(t, e.Set(key, value))
		m, err := Expand(e)
		got := ""
		if err != nil {
			got = err.Error()
		} else {
			_, got, _ = strings.Cut(matrixText(m), "\n")
		}
		assert.Equal(t, c.want, got, "%s--set %s: got\n%s\nwant\n%s", c.source, c.set, got, c.want)
	}
}
