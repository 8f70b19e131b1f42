package experiment

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A file of release 0.2.0 may still turn off the setting that was removed, but not turn it on.
func TestRemovedSettingInFile(t *testing.T) {
	for _, source := range []string{
		"fixed: {peer-fast-path: off}\nvary: {lanes: [split, shared]}\nsubject: [lanes, peer-fast-path]",
		"vary: {lanes: [split, shared], peer-fast-path: [off]}",
		"each: {lanes: shared, peer-fast-path: off}",
		"include: [{peer-fast-path: off}, {lanes: shared}]\nbaseline: {lanes: split, peer-fast-path: off}",
	} {
		source = "name: x\n" + source
		e, err := Parse([]byte(source), "x.yaml", targets)
		require.NoError(t, err, source)
		assert.Equal(t, []string{"lanes"}, e.axisKeys(), source)

		_, err = Parse([]byte(strings.ReplaceAll(source, "off", "on")), "x.yaml", targets)
		assert.Regexp(t, `line \d: peer-fast-path=on is no longer supported`, err, source)
	}
}

func TestRemovedSettingInFlags(t *testing.T) {
	e, err := Parse([]byte("name: x"), "x.yaml", targets)
	require.NoError(t, err)
	require.NoError(t, e.Set("peer-fast-path", "off"))
	assert.Empty(t, e.Fixed)
	assert.ErrorContains(t, e.Set("peer-fast-path", "auto"), "peer-fast-path=auto is no longer supported")
	assert.ErrorContains(t, e.SetVary("peer-fast-path", []string{"off", "on"}), "is no longer a setting")
}
