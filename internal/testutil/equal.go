package testutil

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/testing/protocmp"
)

// Equal compares messages of protobuf, or what contains some. A failure shows the fields that differ.
func Equal(t testing.TB, want, got any, what ...any) {
	t.Helper()
	assert.Empty(t, cmp.Diff(want, got, protocmp.Transform()), what...)
}
