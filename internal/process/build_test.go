package process

import (
	"os"
	"regexp"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Changes since the last release may precede it in the changelog, under the heading "Unreleased".
func TestVersionMatchesChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	require.NoError(t, err)
	release := regexp.MustCompile(`(?m)^## (\S+) \(\d{4}-\d\d-\d\d\)$`).FindSubmatch(changelog)
	require.NotNil(t, release, `CHANGELOG.md has no heading such as "## 1.2.3 (2026-01-31)"`)
	assert.Equal(t, Version, string(release[1]))
}

func TestModuleMatchesGoMod(t *testing.T) {
	goMod, err := os.ReadFile("../../go.mod")
	require.NoError(t, err)
	assert.Contains(t, string(goMod), "module "+Module+"\n")
}

func TestResolveBuild(t *testing.T) {
	defer func(module string) { Module = module }(Module)
	Module = "example.com/renamed"
	downloaded := func(path, version string) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: path, Version: version, Sum: "h1:x"}}
	}
	vcs := []debug.BuildSetting{{Key: "vcs.revision", Value: "abc"}, {Key: "vcs.modified", Value: "true"}}
	built := &debug.BuildInfo{Main: debug.Module{Path: Module}, Settings: vcs}
	for _, test := range []struct {
		commit, dirty string
		info          *debug.BuildInfo
		want          string
		wantDirty     string
	}{
		{"def", "false", built, "def", "false"},
		{"def", "true", nil, "def-dirty", "true"},
		{"", "", built, "abc-dirty", "true"},
		{"", "", &debug.BuildInfo{Main: debug.Module{Path: "mybench"}, Settings: vcs}, "unknown", "unknown"},
		{"", "", nil, "unknown", "unknown"},
		{"", "", downloaded(Module, "v1.2.3"), "v1.2.3", "false"},
		{"", "", downloaded(Module, "v0.0.0-20260131120000-0123456789ab"), "0123456789ab", "false"},
		{"", "", downloaded(Module, "v1.2.4-0.20260131120000-0123456789ab"), "0123456789ab", "false"},
		{"", "", downloaded("example.com/mybench", "v1.2.3"), "unknown", "unknown"},
	} {
		v := resolveBuild(test.commit, test.dirty, test.info)
		require.Equal(t, test.want, v.Revision(), "stamped %q %q: %+v", test.commit, test.dirty, v)
		require.Equal(t, test.wantDirty, v.Dirty, "stamped %q %q: %+v", test.commit, test.dirty, v)
	}
}

func TestMatches(t *testing.T) {
	made := Build{Commit: "0123456789ab", Dirty: "false"}
	assert.True(t, made.Matches(Build{Commit: "0123456789abcdef", Dirty: "false"}), "go install records the full hash")
	assert.False(t, made.Matches(Build{Commit: "0123456789ab", Dirty: "true"}))
	assert.False(t, made.Matches(Build{Commit: "ba9876543210", Dirty: "false"}))
}

func TestLabel(t *testing.T) {
	for want, build := range map[string]Build{
		"1.2.3 (0123456789ab)":  {Version: "1.2.3", Commit: "0123456789abcdef", Dirty: "false"},
		"1.2.3 (0123456-dirty)": {Version: "1.2.3", Commit: "0123456", Dirty: "true"},
		"1.2.3":                 {Version: "1.2.3", Commit: "unknown", Dirty: "unknown"},
		"0123456":               {Commit: "0123456"},
		"":                      {Commit: "unknown"},
	} {
		assert.Equal(t, want, build.Label())
	}
}
