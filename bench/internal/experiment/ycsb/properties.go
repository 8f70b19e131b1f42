package ycsb

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/agnivade/levenshtein"
)

// defaults lists the supported properties with the values that YCSB gives them, or "" if there is
// none.
var defaults = map[string]string{
	"workload":       coreWorkloadClass,
	"recordcount":    "",
	"operationcount": "",
	"threadcount":    "1",

	"maxexecutiontime": "0",
	"target":           "0",
	"batch.size":       "1", // only in go-ycsb

	"readproportion":            "0.95",
	"updateproportion":          "0.05",
	"insertproportion":          "0",
	"scanproportion":            "0",
	"readmodifywriteproportion": "0",

	"requestdistribution": "uniform",
	"insertorder":         "hashed",
	"insertstart":         "0",
	"insertcount":         "",
	"zeropadding":         "1",

	"fieldcount":              "10",
	"fieldlength":             "100",
	"minfieldlength":          "1",
	"fieldlengthdistribution": "constant",
	"readallfields":           "true",
	"writeallfields":          "false",
	"dataintegrity":           "false",

	"minscanlength":          "1",
	"maxscanlength":          "1000",
	"scanlengthdistribution": "uniform",
}

var knownNames = slices.Sorted(maps.Keys(defaults))

// property is one line of a property file.
type property struct {
	name  string
	value string
	line  int
}

// String returns the property with its line, as the subject of an error message.
func (p property) String() string { return fmt.Sprintf("line %d: %s=%s", p.line, p.name, p.value) }

// properties is a parsed property file. Its accessors fall back to the defaults. They record
// invalid values in problems, so that the caller can report them all at once.
type properties struct {
	byName map[string]property
	// others names the properties that are not in defaults. They concern a binding, YCSB's output or a
	// distribution that is rejected anyway. Their values may be passwords.
	others   map[string]bool
	problems map[string]string // at most one per property
}

var lineEnd = regexp.MustCompile(`\r\n?|\n`)

// continuation matches the end of a line that the next one continues.
var continuation = regexp.MustCompile(`(^|[^\\])(\\\\)*\\$`)

// parseProperties parses the format of java.util.Properties, without escapes, which no supported
// value needs. As in Java, the last of several lines with the same name counts.
func parseProperties(text string) *properties {
	p := &properties{byName: map[string]property{}, others: map[string]bool{}, problems: map[string]string{}}
	lines := lineEnd.Split(text, -1)
	for i := 0; i < len(lines); i++ {
		line := strings.TrimSpace(lines[i])
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		prop := property{line: i + 1}
		var start strings.Builder
		for continuation.MatchString(line) && i+1 < len(lines) {
			start.WriteString(line[:len(line)-1])
			i++
			line = strings.TrimSpace(lines[i])
		}
		line = start.String() + line
		prop.name = line
		if end := strings.IndexAny(line, "=: \t"); end >= 0 {
			prop.name = line[:end]
			prop.value = strings.TrimSpace(line[end:])
			if strings.IndexAny(prop.value, "=:") == 0 {
				prop.value = strings.TrimSpace(prop.value[1:])
			}
		}
		p.add(prop)
	}
	return p
}

// add adds a property. One that is unknown is a problem only if it looks like a misspelled known
// one, or adds an operation.
func (p *properties) add(prop property) {
	if _, supported := defaults[prop.name]; supported {
		p.byName[prop.name] = prop
		return
	}
	const (
		maxTypos      = 2
		minNameLength = 8 // of a known name that is not within maxTypos of unrelated ones
	)
	for _, known := range knownNames {
		// The names with a dot resemble the unrelated properties of bindings, such as batchsize.
		isDistinct := len(known) >= minNameLength && !strings.Contains(known, ".")
		if isDistinct && len(prop.name) <= len(known)+maxTypos &&
			levenshtein.ComputeDistance(strings.ToLower(prop.name), known) <= maxTypos {
			p.byName[prop.name] = prop
			p.reject(prop.name, "is unknown (did you mean "+known+"?)")
			return
		}
	}
	if weight, err := strconv.ParseFloat(prop.value, 64); strings.HasSuffix(prop.name, "proportion") &&
		(err != nil || weight != 0) {
		p.byName[prop.name] = prop
		p.reject(prop.name, "is not supported, because raftbench has no such operation; remove it")
		return
	}
	p.others[fmt.Sprintf("%.60s", prop.name)] = true
}

// err returns all problems in the order of their lines, or nil.
func (p *properties) err() error {
	byLine := func(a, b string) int { return cmp.Or(p.byName[a].line-p.byName[b].line, cmp.Compare(a, b)) }
	var errs []error
	for _, name := range slices.SortedFunc(maps.Keys(p.problems), byLine) {
		errs = append(errs, errors.New(p.problems[name]))
	}
	return errors.Join(errs...)
}

func (p *properties) has(name string) bool { return p.byName[name].line > 0 }

func (p *properties) text(name string) string {
	if p.has(name) {
		return p.byName[name].value
	}
	return defaults[name]
}

// origin describes those of the named properties that the file has. See Setting.Origin.
func (p *properties) origin(names ...string) string {
	var present []string
	for _, name := range names {
		if p.has(name) {
			present = append(present, p.byName[name].String())
		}
	}
	return strings.Join(present, ", ")
}

// reject records a problem with a property of the file. The problem completes a sentence that starts
// with name=value.
func (p *properties) reject(name, problem string) {
	if p.problems[name] == "" {
		p.problems[name] = fmt.Sprintf("%s %s", p.byName[name], problem)
	}
}

// oneOf returns the value of a property that must be one of the supported ones.
func (p *properties) oneOf(name string, supported ...string) string {
	value := p.text(name)
	if !slices.Contains(supported, value) {
		p.reject(name, "is not supported; use "+strings.Join(supported, " or "))
	}
	return value
}

// requireDefault rejects any value other than the default, for the given reason.
func (p *properties) requireDefault(name, reason string) {
	if !strings.EqualFold(p.text(name), defaults[name]) {
		p.reject(name, "is not supported, because "+reason+"; remove it")
	}
}

// integer returns the value of a property that must be an integer of at least minimum.
func (p *properties) integer(name string, minimum int64) int64 {
	n, err := strconv.ParseInt(p.text(name), 10, 32)
	if err != nil || n < minimum {
		p.reject(name, fmt.Sprintf("is not an integer from %d to %d", minimum, math.MaxInt32))
	}
	return n
}

// proportion returns the value of a property that is the relative weight of an operation.
func (p *properties) proportion(name string) float64 {
	x, err := strconv.ParseFloat(p.text(name), 64)
	if inRange := x >= 0 && x <= math.MaxInt32; err != nil || !inRange {
		p.reject(name, fmt.Sprintf("is not a number from 0 to %d", math.MaxInt32))
	}
	return x
}
