package node

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// slowClient notes when its answer was last seen to move, at each piece that it takes.
type slowClient struct {
	*httptest.ResponseRecorder

	answer *reservation
	moves  map[time.Time]bool
}

func (c *slowClient) Write(piece []byte) (int, error) {
	c.moves[c.answer.lastProgress] = true
	return c.ResponseRecorder.Write(piece)
}

// An answer keeps only the room that it needs. Over HTTP, a client that is slow to take one large value is seen to
// read on.
func TestReservationTracksHTTPProgress(t *testing.T) {
	a := newResponseBudget(0)
	x, err := a.acquire(t.Context(), 64<<20)
	require.NoError(t, err)
	message := &kvv1.BatchResponse{Results: []*kvv1.Result{{Value: make([]byte, 20*responseChunkSize)}}}
	size := int64(proto.Size(message))
	client := &slowClient{ResponseRecorder: httptest.NewRecorder(), answer: x, moves: map[time.Time]bool{}}
	resp := x.attach(message, size)
	assert.Equal(t, size, a.reservedBytes)
	writeResponse(client, httptest.NewRequestWithContext(t.Context(), "POST", "/", nil), resp, nil)
	assert.Greater(t, len(client.moves), 20)
	assert.Zero(t, a.reservedBytes)
}
