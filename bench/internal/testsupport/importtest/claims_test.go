package importtest

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/xslices"
)

// The package comments say who knows what. This file enforces each such claim. Packages are named by their
// path below bench/internal, and "/..." includes those below them.

const internalRoot = "raftlab/bench/internal/"

var (
	estimators = []string{"analysis", "analysis/audit", "analysis/cputime", "analysis/drift"}
	record     = []string{"results", "results/rundir", "results/warning"}
	inputs     = []string{"os", "os/exec", "io", "io/fs", "net", "net/http", "results/rundir"}
)

// importClaims lists what packages must not import.
var importClaims = []struct {
	claim      string
	packages   []string
	forbidden  []string
	indirectly bool // not through other packages either
}{
	{
		claim:      "a report cannot estimate, judge or measure",
		packages:   []string{"report/..."},
		forbidden:  append([]string{"analysis/judge", "lab/...", "study/..."}, estimators...),
		indirectly: true,
	},
	{
		claim:     "the pages about several runs have them analyzed, and compare nothing themselves",
		packages:  []string{"command/overview", "command/resultspage/...", "command/view"},
		forbidden: append([]string{"analysis/judge", "lab/...", "results/cpuprofile"}, estimators...),
	},
	{
		claim:     "some parts of a report have no run to look at",
		packages:  []string{"report/phrase", "report/sequence"},
		forbidden: []string{"report"},
	},
	{
		claim:     "the choice of the requests in a diagram depends only on the recordings",
		packages:  []string{"report/sequence"},
		forbidden: slices.Concat([]string{"analysis/answer", "analysis/judge"}, estimators, record),
	},
	{
		claim:     "the summary of the CPU profiles reads none itself",
		packages:  []string{"analysis/cputime"},
		forbidden: []string{"results/cpuprofile"},
	},
	{
		claim:      "a document knows nothing about runs",
		packages:   []string{"report/doc/..."},
		forbidden:  []string{"analysis/...", "results/..."},
		indirectly: true,
	},
	{
		claim:      "the answer consists of plain values",
		packages:   []string{"analysis/answer/..."},
		forbidden:  append([]string{"analysis/judge", "report/...", "results/cpuprofile"}, estimators...),
		indirectly: true,
	},
	{
		claim:      "the analysis neither groups variants nor gives advice",
		packages:   estimators,
		forbidden:  []string{"analysis/judge", "experiment/...", "report/...", "study/..."},
		indirectly: true,
	},
	{
		claim:     "the judge words nothing",
		packages:  []string{"analysis/judge"},
		forbidden: []string{"raftlab/internal/humanize", "report/..."},
	},
	{
		claim:     "the way from a recorded run to its answer has no I/O",
		packages:  []string{"analysis/...", "experiment/design", "results", "results/param", "results/warning"},
		forbidden: inputs,
	},
	{
		claim:     "the arithmetic is pure, and knows a variant only by its spec",
		packages:  []string{"experiment/arithmetic", "experiment/feasibility", "experiment/variant"},
		forbidden: append([]string{"experiment"}, inputs...),
	},
	{
		claim:      "the record and the design need no analysis",
		packages:   []string{"experiment/design", "results/..."},
		forbidden:  []string{"analysis/...", "lab/..."},
		indirectly: true,
	},
	{
		claim:      "the lab measures, and never knows why",
		packages:   []string{"lab/..."},
		forbidden:  []string{"analysis/...", "report/...", "study/..."},
		indirectly: true,
	},
	{
		claim:     "the lab reaches every target through its driver",
		packages:  []string{"lab/..."},
		forbidden: []string{"driver/builtin"},
	},
	{
		claim:      "planning an experiment needs no study",
		packages:   []string{"driver/...", "experiment/...", "load", "results/request"},
		forbidden:  []string{"study/..."},
		indirectly: true,
	},
	{
		claim:     "resolving a request starts nothing",
		packages:  []string{"command/resolve"},
		forbidden: []string{"lab/...", "os/exec", "raftlab/internal/subprocess"},
	},
}

// matches reports whether any of the patterns covers a package.
func matches(patterns []string, pkg string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		parent, includesChildren := strings.CutSuffix(pattern, "/...")
		return pkg == parent || includesChildren && strings.HasPrefix(pkg, parent+"/")
	})
}

func TestImportsFollowThePackageComments(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list",
		"-f", `{{.ImportPath}}:{{join .Imports " "}}:{{join .Deps " "}}`, internalRoot+"...").CombinedOutput()
	require.NoError(t, err, "%s", out)
	direct, indirect := map[string][]string{}, map[string][]string{}
	var known []string
	for line := range strings.Lines(strings.ReplaceAll(string(out), internalRoot, "")) {
		fields := strings.Split(line, ":")
		direct[fields[0]] = strings.Fields(fields[1])
		indirect[fields[0]] = strings.Fields(fields[2])
		known = append(append(known, fields[0]), indirect[fields[0]]...)
	}

	for pkg := range direct {
		if matches([]string{"analysis/..."}, pkg) && !matches([]string{"analysis/answer/...", "analysis/judge"}, pkg) {
			assert.Contains(t, estimators, pkg, "the claims about the estimators would miss a package")
		}
	}

	for _, c := range importClaims {
		for _, pattern := range slices.Concat(c.packages, c.forbidden) {
			exists := slices.ContainsFunc(known, func(pkg string) bool { return matches([]string{pattern}, pkg) })
			assert.True(t, exists, "%s: there is no package %s", c.claim, pattern)
		}
		imports := direct
		if c.indirectly {
			imports = indirect
		}
		for pkg, all := range imports {
			for _, imported := range all {
				isBroken := matches(c.packages, pkg) && matches(c.forbidden, imported)
				assert.False(t, isBroken, "%s, but %s imports %s", c.claim, pkg, imported)
			}
		}
	}
}

// sourceClaims lists what only some packages may write, because all of them can import what it takes.
var sourceClaims = []struct {
	claim   string
	pattern string
	within  []string // the packages that the claim is about, or nil for all
	allowed []string
	except  string // a match that is harmless
}{
	{
		claim:   "what presents an answer calls no estimator",
		pattern: `\bstats\.[A-Z]\w*\(`,
		within:  []string{"analysis/answer/...", "command/overview", "command/resultspage/...", "command/view", "report/..."},
		except:  "stats.UpperMedian(", // of the lengths of the trials
	},
	{
		claim:   "phrases have no run to look at",
		pattern: `results\.(Run|Trial)\b`,
		within:  []string{"report/phrase"},
	},
	{
		claim:   "only the design groups variants",
		pattern: `results\.(Design|Group)\{`,
		allowed: []string{"experiment/design"},
	},
	{
		claim:   "only the judge gives advice and chooses the deciding pair",
		pattern: `answer\.Judgment\{|\.(Advice|Judgment|Pair|Remedy) = |\.Best = \S+`,
		allowed: []string{"analysis/judge"},
		except:  `.Best = ""`, // JSON omits a Best that is no advice
	},
	{
		claim:   "only the plan and the choice of the study depend on the kind of a run",
		pattern: `results\.Run(Load|Comparison|RateCurve|Gate|Explanation)\b`,
		allowed: []string{
			"experiment/design", "experiment", "command/resolve", "study/all", "study/ratecurve",
			"report/diff", // it plans the comparison of two saved runs
		},
	},
	{
		claim:   "settings are read through package param, and not by a literal",
		pattern: `\b(Config|Params|Conditions)\["|\.(Setting|ValueOf|ValuesOf|DiffersIn|Field|Key)\("`,
	},
}

func TestSourcesFollowThePackageComments(t *testing.T) {
	root := os.DirFS("../..")
	sources := map[string][]byte{}
	err := fs.WalkDir(root, ".", func(name string, _ fs.DirEntry, err error) error {
		isTest := strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "testsupport/")
		if err == nil && strings.HasSuffix(name, ".go") && !isTest {
			sources[name], err = fs.ReadFile(root, name)
		}
		return err
	})
	require.NoError(t, err)
	require.Contains(t, sources, "analysis/judge/pair.go")

	for _, c := range sourceClaims {
		pattern := regexp.MustCompile(c.pattern)
		isUsed := len(c.allowed) == 0
		for name, source := range sources {
			found := xslices.Without(pattern.FindAllString(string(source), -1), c.except)
			switch pkg := path.Dir(name); {
			case matches(c.allowed, pkg):
				isUsed = isUsed || len(found) > 0
			case c.within == nil || matches(c.within, pkg):
				assert.Empty(t, found, "%s, but see %s", c.claim, name)
			}
		}
		assert.True(t, isUsed, "%s: the pattern is out of date", c.claim)
	}
}
