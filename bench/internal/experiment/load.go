package experiment

import (
	"embed"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
)

// PlainLoad is the name of the built-in experiment that is [Experiment.Plain].
const PlainLoad = "load"

//go:embed experiments/*.yaml
var builtInFiles embed.FS

// Names returns the names of the built-in experiments in alphabetical order.
func Names() []string {
	files, err := fs.Glob(builtInFiles, "experiments/*.yaml")
	if err != nil {
		panic(err) // the pattern is valid
	}
	var names []string
	for _, file := range files {
		names = append(names, strings.TrimSuffix(filepath.Base(file), ".yaml"))
	}
	return slices.Sorted(slices.Values(names))
}

// Load reads a built-in experiment or, if name contains a dot or a slash, a YAML file. Errors are of
// type *results.UsageError.
func Load(name string, targets *driver.Registry) (*Experiment, error) {
	names := Names()
	if slices.Contains(names, name) {
		source, err := builtInFiles.ReadFile("experiments/" + name + ".yaml")
		if err != nil {
			return nil, err
		}
		e, err := parseBuiltIn(source, name+".yaml", targets)
		if err != nil {
			return nil, err
		}
		e.Plain = name == PlainLoad
		return e, nil
	}
	if targets.Lookup(name) != nil {
		return nil, results.Usagef("%s is a target, not an experiment; measure it with --set target=%[1]s", name)
	}
	if !strings.ContainsAny(name, "./") {
		return nil, results.Usagef("unknown experiment %q%s; the built-in experiments are %s",
			name, cli.DidYouMean(name, names), strings.Join(names, ", "))
	}

	source, err := os.ReadFile(name) //nolint:gosec // the user chooses the file
	if err != nil {
		return nil, &results.UsageError{Err: err}
	}
	return Parse(source, name, targets)
}
