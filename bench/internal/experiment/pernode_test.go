package experiment

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment/arithmetic"
)

// expandLines expands an experiment whose lines are separated by semicolons.
func expandLines(source string) (*Matrix, error) {
	e, err := Parse([]byte("name: x\n"+strings.ReplaceAll(source, "; ", "\n")), "x.yaml", targets)
	if err != nil {
		return nil, err
	}
	return Expand(e)
}

func TestPerNodeErrors(t *testing.T) {
	for fixed, want := range map[string]string{
		"link-delay@4: 1ms":                          "link-delay@4=1ms refers to node 4, but nodes=3",
		"link-delay@0: 1ms":                          "must name nodes by their IDs",
		"link-delay@leader: 1ms":                     "must name nodes by their IDs",
		"link-delay@3+2: 1ms":                        "in ascending order",
		"link-delay@1+2: 1ms, link-delay@2: 2ms":     "link-delay@2=2ms overlaps with link-delay@1+2=1ms",
		"link-delay@1+2+3: 1ms":                      "for all links, use link-delay=1ms",
		"link-delay@2: far":                          `link-delay@2="far" is not a duration`,
		"link-jitter@3: 1ms":                         "between nodes 1 and 3: link-jitter=1ms exceeds the delay",
		"link-dely@2: 1ms":                           "did you mean link-delay?",
		"tick@2: 1s":                                 "tick must be the same on all of them",
		"storage@2: wal":                             "storage must be the same on all of them",
		"clients@2: 4":                               "clients is not a setting of a raftkv node",
		"gogc@2: 400, topology: in-process":          "requires topology=multi-process",
		"gomaxprocs@2: 1, topology: in-process":      "requires topology=multi-process",
		"disk-delay@1: 1ms":                          "disk-delay@1=1ms has no effect without storage=wal",
		"batching@3: none":                           "batching@3=none has no effect without an event",
		"batching: none, batching@1: linger":         "batching=none has no effect without an event",
		"snapshot-rate@3: 1MB/s, events: join at 1s": "has no effect without an event that changes the leader",
		"chunk-size: 1MiB, max-message-size@3: 1KiB": "node 3: chunk-size=1MiB exceeds max-message-size=1KiB",
		"link-delay@3: 1ms, topology: external":      "requires raftkv nodes that raftbench starts",
		"client-delay@4: 1ms":                        "refers to node 4",
		"client-delay@3: 1s":                         "250ms",
		"client-delay@3: 1ms, topology: external":    "requires raftkv nodes that raftbench starts",
		"client-delay@3: 1ms, topology: kubernetes":  "only the link-* settings can differ there",
		"client-delay@1: 5ms, attempt-timeout: 9ms":  "10ms that a put takes with client-delay@1=5ms",
		"codec@3: proto, topology: kubernetes":       "only the link-* settings can differ there",

		"chunking: none, value-size: 1MiB, max-message-size@3: 64KiB": "does not fit into max-message-size=64KiB",
		"link-delay@3: 200ms, events: slow 2 by 400ms at 0s for 1s":   "delay 600ms exceeds the maximum 500ms",
	} {
		_, err := expandLines("fixed: {" + fixed + "}")
		assert.ErrorContains(t, err, want, fixed)
	}
}

func TestPerNodeSettingsAreRecorded(t *testing.T) {
	for _, fixed := range []string{
		"link-delay@2+3: 1ms, topology: kubernetes",
		"linger: 5ms, batching@1: linger",
		"tcp-buffer: 1MiB, link-delay@3: 1ms, link-loss@3: 0.1",
		"batching@2: none, events: transfer-leadership at 1s",
		"chunk-size: 1MiB, chunk-size@3: 1KiB, max-message-size@3: 1KiB",
	} {
		m, err := expandLines("fixed: {" + fixed + "}")
		require.NoError(t, err, fixed)
		for field := range strings.SplitSeq(fixed, ", ") {
			key, value, _ := strings.Cut(field, ": ")
			assert.Equal(t, value, m.Variants[0].Config[key], fixed)
		}
	}
}

func TestSettingOfTheLeaderNeedsTheLeadersValues(t *testing.T) {
	const wal = "storage: wal, append-count: 4, "
	for fixed, isUsed := range map[string]bool{
		wal + "raft-loop@1: serial":                            true,
		wal + "raft-loop@2: serial":                            false,
		wal + "raft-loop: serial, raft-loop@1: async":          false,
		wal + "raft-loop@2: serial, events: kill leader at 1s": true,

		"linger: 5ms, batching@2: linger":                           false,
		"batch-count@1+2: 4, batching@1: none":                      false,
		"inflight-read-rounds: 1, op: get, peer-transport@1: unary": false,
	} {
		_, err := expandLines("fixed: {" + fixed + "}")
		if isUsed {
			assert.NoError(t, err, fixed)
		} else {
			assert.ErrorContains(t, err, "has no effect without", fixed)
		}
	}
}

func TestMergeAppendsNeedsAStream(t *testing.T) {
	_, err := expandLines("fixed: {peer-transport: unary}; vary: {merge-appends: [false, true]}")
	assert.ErrorContains(t, err, "has no effect without peer-transport=stream")
}

func TestPerNodeVariants(t *testing.T) {
	// Each name is followed by the ID of the variant's baseline.
	for source, want := range map[string]string{
		"include: [{}, {max-message-size@3: [4MiB, 1024]}]":   "raftkv, max-message-size@3=1KiB",
		"vary: {nodes: [3, 5]}; fixed: {link-delay@4+5: 1ms}": "nodes=3, nodes=5",
		"vary: {nodes: [3, 5], link-delay@4+5: [1ms, 2ms]}": "nodes=3, nodes=5 link-delay@4+5=1ms, " +
			"nodes=5 link-delay@4+5=2ms",

		"vary: {chunk-size@1: [1KiB, auto]}; baseline: {chunk-size@1: auto}": "chunk-size@1=1KiB, " +
			"chunk-size@1=1MiB (baseline)",

		"vary: {storage: [memory, wal], sync@3: [batched, never]}": "storage=memory, storage=wal sync@3=batched, " +
			"storage=wal sync@3=never",
	} {
		m, err := expandLines(source)
		require.NoError(t, err, source)
		var names []string
		for _, v := range m.Measured() {
			names = append(names, v.Name+map[bool]string{true: " (baseline)"}[v.Baseline])
		}
		assert.Equal(t, want, strings.Join(names, ", "), source)
	}
}

func TestSmallerClusterKeepsTheSettingsOfItsOwnNodes(t *testing.T) {
	for key, want := range map[string]string{
		"link-delay@4+5":   "map[]",
		"link-delay@3+4":   "map[link-delay@3:1ms]",
		"link-delay@1+2+3": "map[]", // no link separates them from the rest
		"client-delay@5":   "map[]",
		"disk-delay@1+5":   "map[disk-delay@1:1ms]",
	} {
		m, err := expandLines("vary: {nodes: [3, 5]}; fixed: {storage: wal, disk-delay-p99: 0, " + key + ": 1ms}")
		require.NoError(t, err, key)
		require.Len(t, m.Measured(), 2, key)
		assert.Empty(t, m.Skipped, key)
		assert.Equal(t, want, fmt.Sprint(m.Variants[0].spec.Cluster.PerNode), key)
		assert.Equal(t, map[string]string{key: "1ms"}, m.Variants[1].spec.Cluster.PerNode)
	}

	for _, source := range []string{
		"vary: {nodes: [3, 5]}; fixed: {link-delay@5+6: 1ms}",
		"include: [{nodes: 5, link-delay@6: 1ms}, {nodes: 7}]",
	} {
		_, err := expandLines(source)
		assert.ErrorContains(t, err, "refers to node 6, but nodes=5", source)
	}
}

func TestEachNodeDerivesItsOwnDefaults(t *testing.T) {
	m, err := expandLines("fixed: {max-message-size@3: 64KiB, inflight-bytes@1: 2MiB}")
	require.NoError(t, err)
	configs := m.Variants[0].spec.Designs()
	assert.Equal(t, "1MiB", configs[0].AppendSize.String())
	assert.Equal(t, "16MiB", configs[2].AppendSize.String())
	assert.Equal(t, "1MiB", configs[0].ChunkSize.String())
	assert.Equal(t, "64KiB", configs[2].ChunkSize.String())
}

func TestWritePathLeadsToTheNearestQuorum(t *testing.T) {
	const delay = 40 * time.Millisecond
	for nodes, want := range map[string]time.Duration{"4+5": 0, "1+2": delay, "3+4+5": delay} {
		m, err := expandLines(strings.ReplaceAll(
			"fixed: {nodes: 5, storage: wal, link-delay@N: 40ms, disk-delay@N: 40ms, disk-bandwidth@N: 5MB/s}", "N", nodes))
		require.NoError(t, err)
		path := arithmetic.WritePath(m.Variants[0].spec)
		assert.Equal(t, want, path.LinkDelay, nodes)
		assert.Equal(t, want, path.DiskDelay, nodes)
		assert.Equal(t, want > 0, path.DiskBandwidth > 0, nodes)
	}
}

func TestPerNodeLinksAndDisksAreConditions(t *testing.T) {
	m, err := expandWith(t, "wan", "link-delay=0", "storage=wal", "link-delay@3=1ms,2ms", "disk-delay@3=0,1ms")
	require.NoError(t, err)
	assert.False(t, m.experiment.Baseline.Has("link-delay@3"))
	assert.False(t, m.experiment.Baseline.Has("disk-delay@3"))
}
