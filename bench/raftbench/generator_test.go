package raftbench

import (
	"context"
	"encoding/json"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/remote"
	"raftlab/internal/cli"
	"raftlab/internal/process"
)

// The command says where it serves, and answers there. An interrupted one says so: a Job on
// Kubernetes would take exit code 0 for the end of the run.
func TestGeneratorCommand(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	stdout, w := io.Pipe()
	code := make(chan int)
	go func() { code <- Run(ctx, []string{"raftbench", "generator", "--addr", "127.0.0.1:0"}, w, io.Discard) }()
	var ready process.Ready
	require.NoError(t, json.NewDecoder(stdout).Decode(&ready))
	r, err := remote.Dial(ctx, ready.Addr)
	require.NoError(t, err)
	interrupt()
	got := <-code
	assert.EqualValues(t, cli.ExitInterrupted, got, "exit code %d", got)
	assert.NoError(t, r.Close())
}
