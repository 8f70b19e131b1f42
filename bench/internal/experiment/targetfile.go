package experiment

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
)

// TargetFiles describes the files of the targets that the variants use.
func (m *Matrix) TargetFiles() []results.TargetFile {
	var files []results.TargetFile
	for i := range m.Variants {
		if file := m.Variants[i].Settings.Driver().File; file != nil && !slices.Contains(files, file.Info()) {
			files = append(files, file.Info())
		}
	}
	return files
}

// useTargetsIn registers the target files that an experiment names, wherever it does, because their
// settings may come first. Relative paths start at dir. The decoder reports malformed YAML later.
func useTargetsIn(targets *driver.Registry, source []byte, dir string) error {
	var root yaml.Node
	if yaml.Unmarshal(source, &root) != nil {
		return nil //nolint:nilerr // see above
	}
	return useTargetsUnder(targets, &root, dir)
}

func useTargetsUnder(targets *driver.Registry, n *yaml.Node, dir string) error {
	for i, child := range n.Content {
		var values stringList
		isTarget := n.Kind == yaml.MappingNode && i%2 == 1 && n.Content[i-1].Value == "target"
		if isTarget && child.Decode(&values) == nil {
			for _, value := range values {
				if err := targets.Use(value, dir); err != nil {
					return fmt.Errorf("line %d: %w", child.Line, err)
				}
			}
		}
		if err := useTargetsUnder(targets, child, dir); err != nil {
			return err
		}
	}
	return nil
}
