package raftbench

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

func TestEachReasonToSkipIsGivenOnce(t *testing.T) {
	lines := summarizeSkipped([]results.Skipped{
		{Params: map[string]string{"nodes": "1"}, Reason: "too few"},
		{Params: map[string]string{"nodes": "99"}, Reason: "too many"},
		{Params: map[string]string{"nodes": "2"}, Reason: "too few"},
		{Params: map[string]string{"keys": "1"}, Reason: "too few"},
	})
	assert.Equal(t, []string{"2 variants, such as nodes=1: too few", "nodes=99: too many", "keys=1: too few"}, lines)
}
