package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/raft/v3/raftpb"
)

// sizedLog is a read-only log whose entries have the given sizes, beginning at index 1.
type sizedLog struct {
	Log

	sizes []int
}

func (sizedLog) FirstIndex() (uint64, error)  { return 1, nil }
func (l sizedLog) LastIndex() (uint64, error) { return uint64(len(l.sizes)), nil }

func (l sizedLog) Entries(lo, hi, _ uint64) ([]*raftpb.Entry, error) {
	var entries []*raftpb.Entry
	for _, size := range l.sizes[lo-1 : hi-1] {
		entries = append(entries, &raftpb.Entry{Data: make([]byte, size)})
	}
	return entries, nil
}

// In each case, the target has received the first of four entries during the last of the spent attempts.
func TestTransferContinuesOnlyIfTheRemainingAttemptsSuffice(t *testing.T) {
	const target = 2
	even := []int{10, 10, 10, 10}
	for name, tt := range map[string]struct {
		sizes []int
		spent int // of five attempts
		flow  followerFlow
		want  bool
	}{
		"three attempts for three entries": {sizes: even, spent: 2, want: true},
		"two attempts for three entries":   {sizes: even, spent: 3, want: false},
		"fast enough only in bytes":        {sizes: []int{30, 10, 10, 10}, spent: 4, want: true},
		"fast enough only in entries":      {sizes: []int{1, 10, 10, 10}, spent: 2, want: true},
		"an earlier pace was sufficient": {
			sizes: even, spent: 3, flow: followerFlow{ackedBytes: [maxTransferAttempts]uint64{10, 15}}, want: true,
		},
		"the oldest append in flight counts": {
			sizes: even, spent: 4, flow: followerFlow{inFlight: []sentAppend{{lastIndex: 2}}}, want: true,
		},
	} {
		c := &core{log: sizedLog{sizes: tt.sizes}}
		c.flow.followers = map[uint64]*followerFlow{target: &tt.flow}
		transfer := &pendingTransfer{to: target, attempts: tt.spent, maxAttempts: 5, backlog: c.backlogAfter(0)}
		assert.Equal(t, tt.want, c.mayCatchUp(transfer, 1), name)
	}
}
