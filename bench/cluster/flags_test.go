package cluster_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/cluster"
	"raftlab/kv/node"
)

// A build of release 0.3.0 exits if it gets the flag.
func TestDerivedInflightBytesIsNoFlag(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.AppendSize = 48 << 20
	assert.NotContains(t, strings.Join(cluster.ServerFlags(cfg.Effective()), " "), "inflight-bytes")
	cfg.InflightBytes = 64 << 20
	assert.Contains(t, cluster.ServerFlags(cfg.Effective()), "--inflight-bytes=64MiB")
}
