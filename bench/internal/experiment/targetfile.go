package experiment

import (
	"fmt"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/targetfile"
)

// Target files are registered only when a flag or an experiment names them, so that their settings
// do not appear in other runs.
var (
	// builtInTargetFiles are the names of the files that are compiled in, registered or not.
	builtInTargetFiles = targetfile.Names()
	// targetFiles holds the files that have been registered, by the name of their target.
	targetFiles = map[string]*targetfile.File{}
	// targetNames has the name of the target for each path, as the user wrote it.
	targetNames = map[string]string{}
)

// UseTarget registers the target file that a value of the target setting refers to: a path, or the
// name of a built-in file that no system of this program has. It does nothing for any other value,
// and runs none of the file's commands. Errors are of type *results.UsageError.
//
// It must be called before the settings of the target are used, and is not safe for concurrent use.
func UseTarget(value string) error { return useTarget(value, "") }

// useTarget is like UseTarget, but a relative path starts at dir.
func useTarget(value, dir string) error {
	path := value
	isPath := targetfile.IsPath(value)
	switch {
	case isPath && dir != "" && !filepath.IsAbs(value):
		path = dir + string(filepath.Separator) + value // Join could turn the path into a name
	case isPath:
	case driver.Lookup(value) != nil, !slices.Contains(builtInTargetFiles, value):
		return nil
	}

	file, err := targetfile.Load(path)
	if err != nil {
		return err
	}
	if known := TargetFile(file.Name); known == nil || known.Path != file.Path {
		if err := registerFile(file); err != nil {
			return err
		}
	}
	targetNames[value] = file.Name
	return nil
}

func registerFile(file *targetfile.File) error {
	if driver.Lookup(file.Name) != nil {
		return results.Usagef(`%s: there already is a target %q; give this one another name with the key "name"`,
			file.Path, file.Name)
	}
	var others []string
	for _, field := range new(DefaultSettings()).All() {
		if isReservedSetting(field.Name) {
			others = append(others, field.Name)
		}
	}
	if err := file.CheckSettings(isReservedSetting, others); err != nil {
		return err
	}
	if err := RegisterSystem(file.System()); err != nil {
		return &results.UsageError{Where: file.Path, Err: err}
	}
	targetFiles[file.Name] = file
	return nil
}

// TargetFile returns the file that describes a registered target, or nil if there is none.
func TargetFile(name string) *targetfile.File {
	if driver.LookupSystem(name) == nil {
		return nil
	}
	return targetFiles[name]
}

// TargetFiles describes the files of the targets that the variants use.
func (m *Matrix) TargetFiles() []results.TargetFile {
	var files []results.TargetFile
	for i := range m.Variants {
		if file := TargetFile(m.Variants[i].Settings.Target); file != nil && !slices.Contains(files, file.Info()) {
			files = append(files, file.Info())
		}
	}
	return files
}

// useTargetsIn registers the target files that an experiment names, wherever it does, because their
// settings may come first. Relative paths start at dir. The decoder reports malformed YAML later.
func useTargetsIn(source []byte, dir string) error {
	var root yaml.Node
	if yaml.Unmarshal(source, &root) != nil {
		return nil //nolint:nilerr // see above
	}
	return useTargetsUnder(&root, dir)
}

func useTargetsUnder(n *yaml.Node, dir string) error {
	for i, child := range n.Content {
		var values stringList
		isTarget := n.Kind == yaml.MappingNode && i%2 == 1 && n.Content[i-1].Value == "target"
		if isTarget && child.Decode(&values) == nil {
			for _, value := range values {
				if err := useTarget(value, dir); err != nil {
					return fmt.Errorf("line %d: %w", child.Line, err)
				}
			}
		}
		if err := useTargetsUnder(child, dir); err != nil {
			return err
		}
	}
	return nil
}
