package raftbench

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A secret in --endpoints ends the run before anything is recorded, and no message repeats it.
func TestSecretInEndpoints(t *testing.T) {
	const secret = "hunter2"
	for _, endpoints := range []string{
		secret + "@127.0.0.1:1",
		"nats://user:" + secret + "@127.0.0.1:1",
		"user:" + secret + ",rest@127.0.0.1:1",
		"user:" + secret + `"rest@127.0.0.1:1`, // not even a valid list
	} {
		dir := filepath.Join(t.TempDir(), "run")
		code, stdout, stderr := commandLine(t.Context(), "run", "quick", "--endpoints", endpoints, "--out", dir)
		assert.Equal(t, exitUsage, code)
		assert.Contains(t, stderr, "endpoints")
		assert.NotContains(t, stdout+stderr, secret)
		assert.NoDirExists(t, dir)
	}
}
