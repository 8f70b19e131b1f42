package service

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"strings"

	"raftlab/bench/internal/driver/placeholder"
	"raftlab/bench/internal/secret"
)

// scope resolves the placeholders that are the same for all operations of a client.
type scope struct {
	options  *Options
	settings any
	endpoint string
	local    map[string]string // takes precedence
	secrets  *secret.Set
}

// with returns a scope that resolves the given names in addition.
func (s scope) with(local map[string]string) scope {
	s.local = local
	return s
}

func (s scope) lookup(name string) (string, bool) {
	if value, ok := s.local[name]; ok {
		return value, true
	}
	if s.options.Lookup != nil {
		if value, ok := s.options.Lookup(s.settings, s.endpoint, name); ok {
			return value, true
		}
	}
	if value, ok := lookupSetting(s.settings, name); ok {
		return value, true
	}
	value, ok := os.LookupEnv(name)
	s.secrets.Add(value)
	return value, ok
}

// expand replaces all placeholders except the holes, which each operation fills in. If escape is
// not nil, it is applied to each replacement.
func (s scope) expand(text string, escape func(string) string) (expanded string, err error) {
	expanded = placeholder.Replace(text, func(p placeholder.Placeholder) string {
		if _, isHole := holes[p.Name]; isHole {
			return p.Text
		}
		value, ok := s.lookup(p.Name)
		switch {
		case value == "" && p.HasDefault:
			value = p.Default
		case !ok && placeholder.IsVariable(p.Name):
			err = fmt.Errorf("the environment variable %s is not set", p.Name)
		case !ok:
			err = fmt.Errorf("%s has no value", p.Text)
		case hasHoles(value): // each operation would fill them in
			err = fmt.Errorf("the value of %s must not contain a placeholder such as ${key}", p.Text)
		}
		if escape != nil {
			return escape(value)
		}
		return value
	})
	return expanded, err
}

// escapeJSON escapes text for use within a JSON string.
func escapeJSON(text string) string {
	quoted, _ := json.Marshal(text) //nolint:errchkjson // a string always has an encoding
	return string(quoted[1 : len(quoted)-1])
}

// escapeURL escapes text for use in a path or a query. It keeps slashes, so that a placeholder can
// stand for several segments of a path.
func escapeURL(text string) string {
	return strings.NewReplacer("%2F", "/", "+", "%20").Replace(url.QueryEscape(text))
}
