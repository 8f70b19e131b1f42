package node

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/storage/storagetest"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestActivity(t *testing.T) {
	n := startCluster(t, 1, func(o *Options) {
		withWAL(nodeDir, 64<<20)(o)
		o.fs = storagetest.New()
	})[0]
	ctx := testutil.Context(t)
	assert.Nil(t, n.fetchStatus(ctx, t).GetActivity(), "it is reported only on request")

	_, err := n.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("key")})
	require.NoError(t, err)
	runtime.GC()
	require.Eventually(t, func() bool {
		n.replica.SaveSnapshot()
		saved := n.activity(n.created).GetSnapshotsSaved()
		return len(saved) > 0 && !saved[0].GetUnfinished()
	}, time.Minute, time.Millisecond)

	all := n.activity(time.Unix(0, 1))
	assert.GreaterOrEqual(t, all.GetFromUnixNanos(), n.created.UnixNano())
	assert.NotEmpty(t, all.GetFsyncs())
	assert.NotEmpty(t, all.GetGarbageCollections())
	later := n.activity(time.Now().Add(time.Hour))
	assert.Empty(t, later.GetGarbageCollections())
}
