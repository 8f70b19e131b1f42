package warning

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// declaredKinds returns the constants of type Kind by their names.
func declaredKinds(t *testing.T) map[string]Kind {
	t.Helper()
	source, err := os.ReadFile("kinds.go")
	require.NoError(t, err)
	kinds := map[string]Kind{}
	for _, match := range regexp.MustCompile(`(\w+) +Kind = "(.+)"`).FindAllStringSubmatch(string(source), -1) {
		kinds[match[1]] = Kind(match[2])
	}
	return kinds
}

func TestEveryKindHasOneWording(t *testing.T) {
	kinds := declaredKinds(t)
	assert.Len(t, wordings, len(kinds))
	for name, kind := range kinds {
		assert.NotEqual(t, -1, kind.rank(), "%s has no wording", name)
		assert.NotEmpty(t, kind.wording().fact, name)
		assert.NotPanics(t, func() { _ = kind.New().String() + kind.New().Brief() }, name)
	}
}

// The compiler cannot check the names of the values, and many warnings are too rare for other tests.
func TestCallsPassTheValuesOfTheirWording(t *testing.T) {
	kinds := declaredKinds(t)
	calls := 0
	check := func(node ast.Node) bool {
		name, args := asCallOfNew(node)
		kind, isKind := kinds[name]
		if !isKind {
			return true
		}
		calls++
		w := kind.wording()
		text := w.fact + w.remedy + w.brief
		assert.Zero(t, len(args)%2, "%s gets a name without a value", name)
		var passed []string
		for i := 0; i < len(args); i += 2 {
			value := strings.Trim(args[i].(*ast.BasicLit).Value, `"`)
			assert.Regexp(t, `\.`+value+`\b`, text, "%s does not use a value", name)
			passed = append(passed, value)
		}
		for _, required := range regexp.MustCompile(`{{\.(\w+)}}`).FindAllStringSubmatch(text, -1) {
			assert.Contains(t, passed, required[1], "%s lacks a value", name)
		}
		return true
	}
	require.NoError(t, filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err == nil {
			ast.Inspect(file, check)
		}
		return err
	}))
	assert.Greater(t, calls, len(kinds)/2, "the search has missed most of the code that warns")
}

// asCallOfNew returns the parts of a node of the form pkg.name.New(args), and otherwise nothing.
func asCallOfNew(node ast.Node) (name string, args []ast.Expr) {
	if call, ok := node.(*ast.CallExpr); ok {
		if method, ok := call.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "New" {
			if receiver, ok := method.X.(*ast.SelectorExpr); ok {
				return receiver.Sel.Name, call.Args
			}
		}
	}
	return "", nil
}

func TestWarningSeparatesFactFromRemedy(t *testing.T) {
	w := KeysLeft.New("error", "denied; {{.keys}}", "prefix", "p/", "keys", 3, "command", "del p/")
	w.Subject = "op=put"
	const fact = "keys of this run are left in the store (denied; {{.keys}})"
	assert.Equal(t, fact, w.Fact())
	const remedy = "delete all keys that begin with p/ (at most 3), for example with `del p/`"
	assert.Equal(t, "op=put: "+fact+"; "+remedy, w.String())
}

func TestWarningOfUnknownKindIsShown(t *testing.T) {
	assert.Equal(t, "hot-disk celsius=90", Kind("hot-disk").New("celsius", 90).String())
}

func TestAddOrdersWarningsAndDropsDuplicates(t *testing.T) {
	note := func(text string) Warning { return TargetNote.New("note", text) }
	var warnings List
	warnings.Add(RaceBuild.New(), note("b"))
	warnings.Add(note("a"), note("b"), RaceBuild.New(), note("b").About("v01"))
	assert.Equal(t, List{note("b"), note("a"), note("b").About("v01"), RaceBuild.New()}, warnings)
}
