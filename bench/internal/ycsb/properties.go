package ycsb

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// defaults lists the supported properties with the values that YCSB gives them, or "" if there is
// none.
var defaults = map[string]string{
	"workload":       coreWorkloadClass,
	"recordcount":    "",
	"operationcount": "",
	"threadcount":    "",

	"readproportion":            "0.95",
	"updateproportion":          "0.05",
	"insertproportion":          "0",
	"scanproportion":            "0",
	"readmodifywriteproportion": "0",

	"requestdistribution": "uniform",
	"insertorder":         "hashed",
	"insertstart":         "0",
	"zeropadding":         "1",

	"fieldcount":              "10",
	"fieldlength":             "100",
	"minfieldlength":          "1",
	"fieldlengthdistribution": "constant",
	"readallfields":           "true",
	"writeallfields":          "true", // YCSB's default is false, but a put replaces the whole value
	"dataintegrity":           "false",

	"minscanlength":          "1",
	"maxscanlength":          "1000",
	"scanlengthdistribution": "uniform",
}

// property is one line of a property file.
type property struct {
	name  string
	value string
	line  int
}

// String returns the property with its line, as the subject of an error message.
func (p property) String() string { return fmt.Sprintf("line %d: %s=%s", p.line, p.name, p.value) }

// properties is a parsed property file. Its accessors fall back to the defaults. They record the first
// invalid value in err, so that the caller has to check only once.
type properties struct {
	byName map[string]property
	err    error
}

// parseProperties parses the format of java.util.Properties, without escapes and continuation lines,
// which no supported value needs. As in Java, the last of several lines with the same name counts.
func parseProperties(text string) (*properties, error) {
	p := &properties{byName: map[string]property{}}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		prop := property{name: line, line: i + 1}
		if end := strings.IndexAny(line, "=: \t"); end >= 0 {
			prop.name = line[:end]
			prop.value = strings.TrimSpace(line[end:])
			if strings.IndexAny(prop.value, "=:") == 0 {
				prop.value = strings.TrimSpace(prop.value[1:])
			}
		}
		if _, supported := defaults[prop.name]; !supported {
			return nil, fmt.Errorf("line %d: property %.60q is not supported; remove it, or use one of %s",
				prop.line, prop.name, strings.Join(slices.Sorted(maps.Keys(defaults)), ", "))
		}
		p.byName[prop.name] = prop
	}
	return p, nil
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
	if p.err == nil {
		p.err = fmt.Errorf("%s %s", p.byName[name], problem)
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
