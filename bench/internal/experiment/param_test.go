package experiment

import (
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/kv/setting"
)

// Package param does not link a node, so it declares the settings that it reads a second time. A wrong name,
// type or value there would silently read as zero.
func TestParamMatchesTheSettings(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "../results/param/settings.go", nil, 0)
	require.NoError(t, err)
	actual := map[string]setting.Setting{}
	for _, s := range new(DefaultSettings(NewRegistry())).All() {
		actual[s.Name] = s
	}
	kinds := map[string][]reflect.Kind{
		"word":   {reflect.String},
		"count":  {reflect.Int, reflect.Int64},
		"number": {reflect.Float64},
	}
	types := map[string]reflect.Type{
		"duration":  reflect.TypeFor[time.Duration](),
		"size":      reflect.TypeFor[setting.Size](),
		"bandwidth": reflect.TypeFor[setting.Rate](),
		"sizes":     reflect.TypeFor[load.SizeMix](),
		"script":    reflect.TypeFor[eventscript.Script](),
	}

	declared := map[string]setting.Setting{} // by the name of the variable
	for node := range ast.Preorder(file) {
		spec, isVariable := node.(*ast.ValueSpec)
		if !isVariable || len(spec.Values) == 0 {
			continue
		}
		variable, call := spec.Names[0].Name, spec.Values[0].(*ast.CallExpr)
		argument, err := strconv.Unquote(call.Args[0].(*ast.BasicLit).Value)
		require.NoError(t, err)

		switch function := call.Fun.(type) {
		case *ast.Ident: // as in LinkDelay = duration("link-delay")
			require.Contains(t, actual, argument, variable)
			s := actual[argument]
			declared[variable] = s
			if kind, ok := kinds[function.Name]; ok {
				assert.Contains(t, kind, s.GoType().Kind(), variable)
			} else {
				assert.Equal(t, types[function.Name], s.GoType(), variable)
			}
		case *ast.SelectorExpr: // as in StorageWAL = Storage.With("wal")
			s := declared[function.X.(*ast.Ident).Name]
			require.NoError(t, s.Set(argument), variable)
			assert.NoError(t, s.Validate(), variable)
			assert.Equal(t, argument, s.String(), variable)
		}
	}
	require.Contains(t, declared, "LinkDelay")
}
