package service

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// patterns holds the compiled regular expressions of a description, by their text. It does not
// change once the description has been validated.
type patterns map[string]*regexp.Regexp

// isRegexp reports whether a selector is a regular expression. A path may contain a query of gjson,
// which has the form #(...).
func isRegexp(selector string) bool {
	return strings.Contains(selector, "(") && !strings.Contains(selector, "#(")
}

// match reports whether text matches a regular expression. An empty one matches nothing.
func (p patterns) match(pattern Text, text string) bool {
	return !pattern.IsZero() && p[pattern.Value].MatchString(text)
}

// all returns everything that a selector picks out of a response.
func (p patterns) all(selector Text, response string) (values []string) {
	switch {
	case selector.IsZero():
	case isRegexp(selector.Value):
		for _, match := range p[selector.Value].FindAllStringSubmatch(response, -1) {
			values = append(values, match[1])
		}
	case isJSON(response):
		for _, value := range gjson.Get(response, selector.Value).Array() {
			values = append(values, value.String())
		}
	default:
		for line := range strings.Lines(response) {
			if value, ok := metricValue(line, selector.Value); ok {
				values = append(values, value)
			}
		}
	}
	return values
}

// metricValue returns the value in a line of the form `name{labels} value`, as Prometheus exposes
// it, or `name:value`, as Redis's INFO does.
func metricValue(line, name string) (string, bool) {
	rest, ok := strings.CutPrefix(line, name)
	if !ok || rest == "" {
		return "", false
	}
	switch rest[0] {
	case '{':
		rest = rest[strings.LastIndexByte(rest, '}')+1:]
	case ' ', ':':
		rest = rest[1:]
	default:
		return "", false
	}
	value, _ := cutWord(rest)
	return value, true
}

// first returns the first value that a selector picks, or "".
func (p patterns) first(selector Text, response string) string {
	if values := p.all(selector, response); len(values) > 0 {
		return values[0]
	}
	return ""
}

// sum adds up the positive numbers that a selector picks.
func (p patterns) sum(selector Text, response string) (total float64) {
	for _, value := range p.all(selector, response) {
		if number, err := strconv.ParseFloat(value, 64); err == nil && number > 0 {
			total += number
		}
	}
	return total
}
