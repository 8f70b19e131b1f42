package experiment

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"raftlab/internal/textfile"
)

// maxMappingKeys is several times the number of settings. The decoder compares each key of a mapping with all
// others.
const maxMappingKeys = 500

// parseYAML returns the only document of source that is not empty, once it is known to be safe to decode. kind says
// what the file should be, such as "preset".
func parseYAML(source []byte, kind string) (*yaml.Node, error) {
	var root *yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(source)); ; {
		var doc yaml.Node
		switch err := decoder.Decode(&doc); {
		case errors.Is(err, io.EOF) && root == nil:
			return nil, fmt.Errorf("the %s is empty", kind)
		case errors.Is(err, io.EOF):
			_, err := expandedSizes{}.check(root)
			return root, err
		case err != nil:
			return nil, explainSyntaxError(err, source)
		case isNull(doc.Content[0]): // as after a final ---
		case root != nil:
			return nil, fmt.Errorf("found a second YAML document; use one file for each %s", kind)
		default:
			root = doc.Content[0]
		}
	}
}

// explainSyntaxError adds a likely cause that the decoder does not name, and that a reader may not see.
func explainSyntaxError(err error, source []byte) error {
	for i, line := range strings.Split(string(source), "\n") {
		text, _, _ := strings.Cut(strings.TrimLeft(line, " "), "#")
		switch {
		case strings.HasPrefix(text, "\t"):
			return fmt.Errorf("%w; line %d is indented with a tab, but YAML requires spaces", err, i+1)
		case strings.Contains(text, ":\u00a0"), strings.HasPrefix(text, "\u00a0"):
			return fmt.Errorf("%w; line %d has a no-break space, but YAML requires a plain one", err, i+1)
		case strings.HasPrefix(text, "```"):
			return fmt.Errorf("%w; remove the Markdown fence in line %d", err, i+1)
		}
	}
	return err
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// expandedSizes holds the results of check for the nodes that have an anchor.
type expandedSizes map[*yaml.Node]int

// check rejects what the decoder would silently drop, or take too long for. It returns a lower bound of the bytes
// that the node would have without aliases.
func (sizes expandedSizes) check(n *yaml.Node) (int, error) {
	if n.Kind == yaml.AliasNode {
		size, isComplete := sizes[n.Alias]
		if !isComplete {
			return 0, fmt.Errorf("line %d: the alias *%s is a part of the value that it stands for", n.Line, n.Value)
		}
		return size, nil
	}
	if n.Kind == yaml.MappingNode {
		if err := checkMapping(n); err != nil {
			return 0, err
		}
	}

	total := 1 + len(n.Value)
	for i, child := range n.Content {
		size, err := sizes.check(child)
		total += size
		switch {
		case err != nil:
			return 0, err
		case total > textfile.MaxSize:
			return 0, fmt.Errorf("line %d: with its aliases expanded, the file exceeds the maximum size of %d MiB",
				child.Line, textfile.MaxSize>>20)
		case n.Kind == yaml.SequenceNode && isNull(child):
			return 0, fmt.Errorf("line %d: item %d of the list is empty; give it a value, or remove it", child.Line, i+1)
		}
	}
	if n.Anchor != "" {
		sizes[n] = total
	}
	return total, nil
}

// checkMapping checks the keys of a mapping. The decoder would format an error for each pair of equal ones.
func checkMapping(n *yaml.Node) error {
	if keys := len(n.Content) / 2; keys > maxMappingKeys {
		return fmt.Errorf("line %d: the mapping has %d keys, but the maximum is %d", n.Line, keys, maxMappingKeys)
	}
	lines := map[string]int{}
	for i := 0; i < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		if line, ok := lines[key.Value]; ok {
			return fmt.Errorf("line %d: %q is already in line %d; give each key only once", key.Line, key.Value, line)
		}
		lines[key.Value] = key.Line
		if i > 0 && isNull(value) && strings.IndexFunc(key.Value, unicode.IsDigit) == 0 { // as in {rate: 1,500}
			return fmt.Errorf("line %d: the comma in %s,%s starts a new key; "+
				"write a number without a comma, and a list in brackets", key.Line, n.Content[i-1].Value, key.Value)
		}
	}
	return nil
}
