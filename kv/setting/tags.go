package setting

import (
	"reflect"
	"strings"
	"sync"
)

// settingsByType caches the result of unboundSettings. Parsing tags is slow, and expanding an
// experiment looks up settings thousands of times.
var settingsByType sync.Map // map[reflect.Type][]Setting

// unboundSettings returns the settings of a struct type, not yet bound to the fields of any value.
// The slice is shared and must not be modified.
func unboundSettings(t reflect.Type) []Setting {
	if cached, ok := settingsByType.Load(t); ok {
		return cached.([]Setting)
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

	settingsByType.Store(t, settings)
	return settings
}

func parseTag(tag reflect.StructTag) Setting {
	return Setting{
		Name:             tag.Get("setting"),
		Usage:            tag.Get("usage"),
		Source:           tag.Get("source"),
		Values:           splitList(tag.Get("values")),
		IsIdentity:       tag.Get("kind") == "identity",
		AffectsGuarantee: tag.Get("guarantee") == "true",
		AllowsAuto:       tag.Get("auto") != "",
		Evidence:         splitList(tag.Get("evidence")),
		aliasesTag:       tag.Get("aliases"),
		defaultTag:       tag.Get("default"),
		minTag:           tag.Get("min"),
		maxTag:           tag.Get("max"),
		needsTag:         tag.Get("needs"),
	}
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
