package raftbench

import (
	"context"
	"encoding/json"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver/kube"
	"raftlab/bench/internal/lab/generator"
	"raftlab/internal/process"
)

// The generator accepts connections at the address that it prints. When it is interrupted it must
// not exit with code 0, which a Kubernetes Job would take for the end of the run.
func TestGeneratorCommand(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	stdout, stdoutWriter := io.Pipe()
	code := make(chan int)
	go func() {
		args := []string{"raftbench", "generator", "--addr", "127.0.0.1:0", "--token-sha256", kube.TokenDigest("mine")}
		code <- Run(ctx, args, stdoutWriter, io.Discard)
	}()

	var ready process.Ready
	require.NoError(t, json.NewDecoder(stdout).Decode(&ready))
	_, err := generator.Dial(ctx, ready.Addr, "theirs")
	require.ErrorContains(t, err, "only from the run that started it")
	client, err := generator.Dial(ctx, ready.Addr, "mine")
	require.NoError(t, err)

	interrupt()
	assert.Equal(t, exitInterrupted, <-code)
	assert.NoError(t, client.Close())
}
