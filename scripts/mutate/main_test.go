package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// enterModule changes to a new module with the given files, to which it adds the package clause.
func enterModule(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("go.mod", []byte("module fixture\n\ngo 1.26\n"), 0o600))
	for name, source := range files {
		require.NoError(t, os.WriteFile(name, []byte("package fixture\n"+source), 0o600))
	}
}

// testOf returns a test file whose only test passes if the condition is true.
func testOf(condition string) string {
	return `import "testing"; func TestFixture(t *testing.T) { if !(` + condition + `) { t.Fail() } }`
}

func TestSurvivors(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Setenv("MUTANT", "0") // it must not reach the runs without a mutant
	for _, tt := range []struct{ name, source, holds, want string }{
		{
			name:   "a test needs one clause, and only reaches the other",
			source: "func f(a, b bool) bool { return a && b }",
			holds:  "!f(false, true) && !f(false, false)",
			want:   "a.go:2:38: b\n1 of 2 mutants survived (50%)\n",
		},
		{
			name:   "nested clauses",
			source: "func f(a, b, c, d bool) bool { return a && b || c || d }",
			holds:  "!f(true, false, false, false) && f(false, false, false, true)",
			want:   "a.go:2:39: a && b\na.go:2:39: a\na.go:2:49: c\n3 of 5 mutants survived (60%)\n",
		},
		{
			name:   "a constant has no mutants, but a named Boolean type has",
			source: "const c = true || false; type flag bool; func f(a, b flag) flag { return a || b }",
			holds:  "f(c, false) && f(false, c)",
			want:   "0 of 2 mutants survived (0%)\n",
		},
		{
			name:   "a test that exits early does not pass",
			source: `import "os"; func f(a, b bool) bool { if a && b { os.Exit(0) }; return true }`,
			holds:  "f(true, false) && f(false, true)",
			want:   "0 of 2 mutants survived (0%)\n",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			enterModule(t, map[string]string{"a.go": tt.source, "a_test.go": testOf(tt.holds)})
			var out strings.Builder
			require.NoError(t, run(t.Context(), &out, []string{"."}, 0, 0))
			assert.Equal(t, tt.want, out.String())
		})
	}
}

func TestHangBeforeTestsIsCaught(t *testing.T) {
	testutil.SkipIfShort(t)
	original := hangTimeout
	t.Cleanup(func() { hangTimeout = original })
	hangTimeout = time.Millisecond
	enterModule(t, map[string]string{
		"a.go":      `import "time"; func init() { for false && true { time.Sleep(time.Hour) } }`,
		"a_test.go": testOf("true"),
	})
	var out strings.Builder
	require.NoError(t, run(t.Context(), &out, []string{"."}, 0, 0))
	assert.Equal(t, "a.go:2:43: true\n1 of 2 mutants survived (50%)\n", out.String())
}

func TestUnusableTests(t *testing.T) {
	testutil.SkipIfShort(t)
	const source = "func f(a, b bool) bool { return a && b }"
	for want, files := range map[string]map[string]string{
		"TestFixture fails without a mutant": {"a.go": source, "a_test.go": testOf("f(true, false)")},
		"undefined: g":                       {"a.go": source, "a_test.go": testOf("g()")},
		"has no tests":                       {"a.go": source},
	} {
		t.Run(want, func(t *testing.T) {
			enterModule(t, files)
			assert.ErrorContains(t, run(t.Context(), t.Output(), []string{"."}, 0, 0), want)
		})
	}
}

func TestBadArguments(t *testing.T) {
	enterModule(t, map[string]string{"a.go": "var a = true && false", "b.go": "", "a_test.go": ""})
	for want, paths := range map[string][]string{
		"no package is given":            nil,
		"cannot find package":            {"missing"},
		"a_test.go is not a source file": {"a.go", "a_test.go"},
		"name one directory":             {".", "other"},
		"has no && or ||":                {"./b.go"},
	} {
		assert.ErrorContains(t, run(t.Context(), t.Output(), paths, 0, 0), want)
	}
	assert.ErrorContains(t, run(t.Context(), t.Output(), []string{"."}, -1, 0), "a sample of -1 clauses")
}

func TestSample(t *testing.T) {
	find := func(condition string) []clause {
		clauses, err := findClauses("a.go", []byte("package p; var _ = "+condition))
		require.NoError(t, err)
		return clauses
	}
	clauses := find("a && b && c && d && e && f")
	assert.Len(t, sample(clauses, 2, 1), 2)
	assert.ElementsMatch(t, clauses, sample(clauses, 100, 1))
	assert.NotEqual(t, sample(clauses, 2, 1), sample(clauses, 2, 2), "the seed selects the sample")
	moved := find("f && e && d && c && b && a")
	assert.Equal(t, sample(clauses, 1, 1)[0].text, sample(moved, 1, 1)[0].text, "an edit leaves the sample as it is")
}
