package testutil

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/testing/protocmp"
)

// Equal asserts that two protobuf messages, or values that contain some, are equal. A failure shows
// the fields that differ.
func Equal(t testing.TB, want, got any, what ...any) {
	t.Helper()
	assert.Empty(t, cmp.Diff(want, got, protocmp.Transform()), what...)
}
