package raftbench

import (
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment"
	"raftlab/kv/setting"
)

// Every name=value in the guides to the settings names a setting and a value that it accepts.
func TestDocumentedValuesAreAccepted(t *testing.T) {
	assignmentPattern := regexp.MustCompile("`(?:--set )?([a-z][a-z-]*)=([^` ]+)`")
	settings := experiment.DefaultSettings(withLibraries())
	all := settings.All()
	for _, path := range []string{"docs/tuning.md", "docs/benchmarks.md", "docs/accuracy.md", "docs/libraries.md"} {
		matches := assignmentPattern.FindAllStringSubmatch(readDocument(t, path), -1)
		assert.NotEmpty(t, matches, "the pattern finds nothing in %s", path)
		for _, match := range matches {
			name, value := match[1], match[2]
			i := slices.IndexFunc(all, func(s setting.Setting) bool { return s.Name == name })
			if assert.GreaterOrEqual(t, i, 0, "%s: there is no setting %s", path, name) {
				assert.NoError(t, all[i].Set(value), "%s: %s=%s", path, name, value)
			}
		}
	}
}

// HdrHistogram's log processor needs a tag that is in the log.
func TestDocumentedHistogramTagExists(t *testing.T) {
	commandPattern := regexp.MustCompile(`-i profiles/latest/(\S+) -tag (\S+)`)
	match := commandPattern.FindStringSubmatch(readDocument(t, "docs/benchmarks.md"))
	if assert.NotNil(t, match, "the command for the log processor") {
		assert.Contains(t, readDocument(t, "profiles/reference/"+match[1]), "\nTag="+match[2]+",")
	}
}
