package setting

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A key is the name of a setting, optionally followed by the IDs of the nodes to which it applies, as
// in link-delay@4+5.

// SortedKeys returns the keys of a map in the order of their settings' names, so that disk-delay@3 precedes
// disk-delay-p99@3, which depends on it.
func SortedKeys[V any](values map[string]V) []string {
	return slices.SortedFunc(maps.Keys(values), func(a, b string) int {
		return cmp.Or(cmp.Compare(NameOf(a), NameOf(b)), cmp.Compare(a, b))
	})
}

// NameOf returns the name of the setting in a key: link-delay for link-delay@4+5 and for link-delay.
func NameOf(key string) string {
	name, _, _ := strings.Cut(key, "@")
	return name
}

// IsPerNode reports whether a key applies to only some nodes, as link-delay@4+5 does.
func IsPerNode(key string) bool { return strings.Contains(key, "@") }

// ParseNodes returns the IDs of the nodes in a key such as link-delay@4+5. They must be in ascending
// order, so that equal keys are equal strings. The error is an [*Error].
func ParseNodes(key string) ([]uint64, error) {
	name, list, _ := strings.Cut(key, "@")
	var ids []uint64
	for text := range strings.SplitSeq(list, "+") {
		id, err := strconv.ParseUint(text, 10, 64)
		if err != nil || strings.HasPrefix(text, "0") {
			return nil, Errorf(key, "", "must name nodes by their IDs, as in %s@3 or %[1]s@2+3; node 1 leads at first", name)
		}
		if len(ids) > 0 && id <= ids[len(ids)-1] {
			return nil, Errorf(key, "", "must name each node once and in ascending order, as in %s@2+3", name)
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// NamesNode reports whether a key such as link-delay@4+5 is valid and names the node with the given ID.
func NamesNode(key string, id uint64) bool {
	ids, err := ParseNodes(key)
	return err == nil && slices.Contains(ids, id)
}

// KeyFor returns the key that determines the named setting on a node. That is the key of values that
// names the node, of which there must be at most one, or else the name itself.
func KeyFor(values map[string]string, name string, id uint64) string {
	prefix := name + "@"
	for key := range values {
		if strings.HasPrefix(key, prefix) && NamesNode(key, id) {
			return key
		}
	}
	return name
}
