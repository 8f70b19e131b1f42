package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestFrozenWALReportsTheAgeOfItsWrite(t *testing.T) {
	var a appendMonitor
	start := time.Unix(1700000000, 0)
	a.start(1, start)
	assert.Equal(t, 2*fadeTime, a.latency(start.Add(2*fadeTime)))
}

func TestQuorumLatencyLastsUntilTheCommit(t *testing.T) {
	var a appendMonitor
	start := time.Unix(1700000000, 0)
	a.start(1, start)
	a.finish()
	a.completeWrite(start)
	a.commit(0, start)
	a.commit(1, start.Add(quorumLatencyWeight*time.Second))
	assert.Equal(t, time.Second, a.quorumLatency, "the first sample, by its weight")
}
