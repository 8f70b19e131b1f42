package setting

import (
	"slices"
	"strings"
)

// Choice declares one value of a setting whose values come from a table; see the package comment.
type Choice struct {
	// Name is the value.
	Name string
	// Help completes a sentence that begins with the name.
	Help string
	// Uses names the settings of the same struct that have an effect only with this choice, or with
	// another one that names them too.
	Uses []string
}

// applyChoices derives the values and the help of the named setting from its choices, and the
// requirements of the settings that they use.
func applyChoices(settings []Setting, name string, choices []Choice) {
	for i := range settings {
		s := &settings[i]
		var clauses, users []string
		for _, c := range choices {
			if s.Name == name {
				s.Values = append(s.Values, c.Name)
				clauses = append(clauses, c.Name+" "+c.Help)
			}
			if slices.Contains(c.Uses, s.Name) {
				users = append(users, c.Name)
			}
		}
		if len(clauses) > 0 {
			s.Usage += ": " + strings.Join(clauses, "; ")
		}
		if len(users) > 0 {
			s.needsTag = name + "=" + strings.Join(users, ",")
		}
	}
}

// Needs returns what the setting requires to have an effect, in the syntax of the needs tag, whether
// that tag or a [Choice] declares it. It is empty if there is no requirement.
func (s Setting) Needs() string { return s.needsTag }
