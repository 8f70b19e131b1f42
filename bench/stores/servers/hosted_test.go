package main

import (
	"go/build"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A user must be able to copy either directory, with its tests, into a module of their own.
func TestExamplesUseOnlyThePublicAPI(t *testing.T) {
	public := []string{"raftlab/bench/raftbench", "raftlab/bench/target", "raftlab/kv/setting", "raftlab/transport"}
	for _, dir := range []string{"hashicorp", "etcdraft"} {
		pkg, err := build.ImportDir("../"+dir, 0)
		require.NoError(t, err)
		assert.Empty(t, pkg.XTestImports, "an external test would import the original")
		for _, path := range append(pkg.Imports, pkg.TestImports...) {
			if strings.HasPrefix(path, "raftlab/") {
				assert.Contains(t, public, path, dir)
			}
		}
	}
}
