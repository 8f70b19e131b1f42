package setting

import "strings"

// UnmetRequirement describes what the setting needs in order to have an effect, such as
// "storage=wal". It returns "" if the requirement is met or if there is none.
//
// The requirement comes from the needs tag, which has one of two forms:
//
//	needs:"batching=greedy,linger"  the named setting must have one of these values
//	needs:"link-delay,link-loss"    at least one of the named settings must not be zero
//
// A named setting counts only if its own requirement is met, so requirements must not form a cycle.
// lookup finds the settings that the tag names, which may belong to other structs. It must find all
// of them.
func (s Setting) UnmetRequirement(lookup func(name string) (Setting, bool)) string {
	if s.needsTag == "" {
		return ""
	}

	if name, values, hasValues := strings.Cut(s.needsTag, "="); hasValues {
		other, _ := lookup(name)
		var alternatives []string
		for value := range strings.SplitSeq(values, ",") {
			if other.String() == value {
				return other.UnmetRequirement(lookup)
			}
			alternatives = append(alternatives, name+"="+value)
		}
		return formatAlternatives(alternatives)
	}

	names := strings.Split(s.needsTag, ",")
	for _, name := range names {
		if other, _ := lookup(name); !other.field.IsZero() && other.UnmetRequirement(lookup) == "" {
			return ""
		}
	}
	return formatAlternatives(names)
}

// formatAlternatives formats a non-empty list as "a, b or c".
func formatAlternatives(items []string) string {
	last := len(items) - 1
	if last == 0 {
		return items[0]
	}
	return strings.Join(items[:last], ", ") + " or " + items[last]
}
