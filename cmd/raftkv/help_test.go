package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// Help lists every setting once, the common ones first.
func TestServeHelp(t *testing.T) {
	var out strings.Builder
	code := run(t.Context(), []string{"serve", "--help"}, os.Stdin, &out, io.Discard)
	require.EqualValues(t, exitOK, code, "exit %d", code)
	c := node.DefaultConfig()
	for _, k := range setting.List(&c) {
		n := strings.Count(out.String(), "      --"+k.Name+" ")
		assert.Equal(t, 1, n, "--%s stands there %d times", k.Name, n)
	}
	first, _, _ := strings.Cut(out.String(), "\nOther flags:")
	n := strings.Count(first, "      --")
	require.Equal(t, 10, n, "the first group has %d flags:\n%s", n, first)
	require.Contains(t, first, "--data-dir", "the first group has %d flags:\n%s", n, first)
}
