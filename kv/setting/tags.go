package setting

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// settingsByType caches the result of unboundSettings. Parsing tags is slow, and expanding an
// experiment looks up settings thousands of times.
var settingsByType sync.Map // map[reflect.Type]*declarations

// declarations are the settings of a struct type, not yet bound to the fields of any value.
type declarations struct {
	list   []Setting
	byName map[string]*Setting // which includes their aliases
}

// unboundSettings returns the settings of a struct type. They are shared and must not be modified.
func unboundSettings(t reflect.Type) *declarations {
	if cached, ok := settingsByType.Load(t); ok {
		return cached.(*declarations)
	}

	var help map[string]string
	if config, ok := reflect.TypeAssert[interface{ Help() string }](reflect.Zero(t)); ok {
		help = parseHelp(config.Help())
	}
	var settings []Setting
	for i := range t.NumField() {
		s := parseTag(t.Field(i).Tag)
		if s.Name == "" {
			continue
		}
		s.fieldIndex = i
		if text, ok := help[s.Name]; ok {
			s.Usage, s.Source, _ = strings.Cut(strings.TrimSuffix(text, "]"), " [")
		}
		settings = append(settings, s)
	}
	if config, ok := reflect.TypeAssert[interface{ Choices() map[string][]Choice }](reflect.Zero(t)); ok {
		for name, choices := range config.Choices() {
			applyChoices(settings, name, choices)
		}
	}

	d := &declarations{list: settings, byName: map[string]*Setting{}}
	for i, s := range slices.Backward(settings) { // the first setting with a name takes precedence
		for _, name := range append([]string{s.Name}, s.Aliases...) {
			d.byName[name] = &settings[i]
		}
	}
	settingsByType.Store(t, d)
	return d
}

func parseTag(tag reflect.StructTag) Setting {
	role := Role(tag.Get("role"))
	return Setting{
		Name:             tag.Get("setting"),
		Aliases:          splitList(tag.Get("aliases")),
		Usage:            tag.Get("usage"),
		Source:           tag.Get("source"),
		Values:           splitList(tag.Get("values")),
		Group:            tag.Get("group"),
		Role:             role,
		IsIdentity:       role == RoleIdentity,
		AffectsGuarantee: role == RoleGuarantee,
		Scope:            Scope(tag.Get("scope")),
		UniformReason:    tag.Get("because"),
		When:             tag.Get("when"),
		AllowsAuto:       tag.Get("auto") != "",
		Evidence:         splitList(cmp.Or(tag.Get("evidence"), tag.Get("limit"))),
		Limit:            splitList(tag.Get("limit")),
		SavesOnlyCPU:     tag.Get("saves") == "cpu",
		synonymsTag:      tag.Get("synonyms"),
		defaultTag:       tag.Get("default"),
		minTag:           tag.Get("min"),
		maxTag:           tag.Get("max"),
		nonzeroTag:       tag.Get("nonzero"),
		needsTag:         tag.Get("needs"),
	}
}

// tagKeys are the keys that parseTag reads, and those of the common encodings.
var tagKeys = []string{
	"setting", "usage", "source", "values", "group", "role", "scope", "because", "when", "auto", "evidence", "limit",
	"saves", "aliases", "synonyms", "default", "min", "max", "nonzero", "needs", "json", "yaml", "toml",
}

// tagPair matches one key:"value" of a struct tag, whose keys package reflect cannot list.
var tagPair = regexp.MustCompile(`([^ :"]+):"(?:[^"\\]|\\.)*"`)

// ValidateTags returns an error if a field of config has an unknown tag, role or scope, or tags that
// contradict each other. Apart from the tags of this package, it allows json, yaml and toml.
func ValidateTags(config any) error {
	for field := range reflect.TypeOf(config).Elem().Fields() {
		if err := validateTag(field.Tag); err != nil {
			return fmt.Errorf("field %s: %w", field.Name, err)
		}
	}
	return nil
}

func validateTag(tag reflect.StructTag) error {
	if rest := strings.TrimSpace(tagPair.ReplaceAllString(string(tag), "")); rest != "" {
		return fmt.Errorf(`the tag %s is not of the form key:"value"`, rest)
	}
	for _, pair := range tagPair.FindAllStringSubmatch(string(tag), -1) {
		switch key := pair[1]; {
		case slices.Contains(roles, Role(key)):
			return fmt.Errorf("the tag %s is unknown; use role:%q", pair[0], key)
		case !slices.Contains(tagKeys, key):
			return fmt.Errorf("the tag %s is unknown; use one of %v", pair[0], tagKeys)
		}
	}

	s := parseTag(tag)
	switch {
	case s.Role != "" && !slices.Contains(roles, s.Role):
		return fmt.Errorf("role:%q is unknown; use one of %v", s.Role, roles)
	case s.Scope != "" && !slices.Contains(scopes, s.Scope):
		return fmt.Errorf("scope:%q is unknown; use one of %v", s.Scope, scopes)
	case tag.Get("saves") != "" && !s.SavesOnlyCPU:
		return fmt.Errorf(`saves:%q is unknown; use saves:"cpu"`, tag.Get("saves"))
	case (s.Scope == ScopeUniform) != (s.UniformReason != ""):
		return errors.New(`scope:"uniform" and the tag because, which gives its reason, require each other`)
	}
	for _, counter := range s.Limit {
		if !slices.Contains(s.Evidence, counter) {
			return fmt.Errorf("the evidence tag must include %s, which the limit tag names", counter)
		}
	}
	return nil
}

// splitList splits a comma-separated list. It returns nil for an empty one.
func splitList(list string) []string {
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

// parseHelp parses the result of a Help method, whose format the package comment describes. It
// returns the text of each setting on a single line, by name.
func parseHelp(list string) map[string]string {
	help := map[string]string{}
	var name string
	for line := range strings.Lines(list) {
		words := strings.Fields(line)
		if isContinuation := strings.HasPrefix(line, " "); !isContinuation {
			name = words[0]
			words = words[1:]
		}
		help[name] = strings.TrimSpace(help[name] + " " + strings.Join(words, " "))
	}
	return help
}
