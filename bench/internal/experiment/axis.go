package experiment

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
	"raftlab/kv/setting"
)

// maxVariants limits an experiment. Even with the shortest trials, that many take hours.
const maxVariants = 2000

// Axis is a setting that varies: one dimension of a cross product.
type Axis struct {
	// Key is the name of the setting.
	Key string
	// Values are distinct and in canonical form.
	Values []string
}

// newAxis checks a list of values as the user has written it, and canonicalizes them.
func (e *Experiment) newAxis(
	canonicalize func(key, value string) (string, error), key string, values []string,
) (Axis, error) {
	axis := Axis{Key: key}
	if len(values) > maxVariants {
		return axis, fmt.Errorf("%s has %d values, but the maximum is %d variants", key, len(values), maxVariants)
	}
	if len(values) > 1 {
		if err := e.checkCommas(key, values); err != nil {
			return axis, err
		}
	}
	isListed := map[string]bool{}
	for _, value := range values {
		value, err := canonicalize(key, value)
		if err != nil {
			return axis, err
		}
		if isListed[value] {
			return axis, fmt.Errorf("%s=%s is listed twice", key, value)
		}
		isListed[value] = true
		axis.Values = append(axis.Values, value)
	}
	return axis, nil
}

// These match the items of a list that are more likely one number. 1,500 alone does not tell.
var (
	// Nobody writes a leading zero, as in 1,024 or 0,05.
	splitNumber = regexp.MustCompile(`[^,]*\d(,\d{3})*,0\d+(,\d{3}\b)*[^,]*`)
	// Nobody means a bandwidth of a few bytes per second either, as in 1,500MB/s or 2,5Gbit/s.
	splitBandwidth = regexp.MustCompile(splitNumber.String() + `|(^|,)[1-9]\d{0,2},\d[^,]*`)

	thousandsGroups = regexp.MustCompile(`[1-9]\d*(,\d{3})+([^\d,]|$)`)
	leadingZeros    = regexp.MustCompile(`,0+(\d)`)
)

// checkCommas rejects a list in which a comma may be a slip, or a part of a number.
func (e *Experiment) checkCommas(key string, values []string) error {
	list := strings.Join(values, ",")
	if i := slices.Index(values, ""); i >= 0 {
		return fmt.Errorf("item %d of %s=%s is empty; give it a value, or remove it", i+1, key, list)
	}

	pattern := splitNumber
	switch field, isSetting := new(DefaultSettings(e.targets)).lookup(key); {
	case isSetting && field.GoType().Kind() == reflect.String: // a path may have any digits
		return nil
	case isSetting && field.GoType() == reflect.TypeFor[setting.Rate]():
		pattern = splitBandwidth
	}
	items := strings.TrimPrefix(pattern.FindString(list), ",")
	if items == "" {
		return nil
	}
	number := strings.Replace(items, ",", ".", 1)
	if thousandsGroups.MatchString(items) {
		number = strings.ReplaceAll(items, ",", "")
	}
	separate := strings.Split(leadingZeros.ReplaceAllString(items, ",$1"), ",")
	return fmt.Errorf("%s=%s may mean the one value %s, or the values %s; write a number without a comma, "+
		"and each value of a list with its unit and without leading zeros", key, items, number, humanize.List(separate))
}

// CheckSize returns a *results.UsageError if overrides have given the experiment too many variants to expand.
func (e *Experiment) CheckSize() error {
	count := 0.0
	for _, axes := range e.Alternatives {
		count += countCombinations(axes)
	}
	return checkVariantCount(count)
}

// checkVariantCount takes a floating-point number, because an integer product could wrap around.
func checkVariantCount(count float64) error {
	if count <= maxVariants {
		return nil
	}
	return results.Usagef("the lists of values combine to %.9g variants, but the maximum is %d; "+
		"shorten them, or split the run", count, maxVariants)
}

// countCombinations returns the length of the crossProduct of some axes.
func countCombinations(axes []Axis) float64 {
	count := 1.0
	for _, axis := range axes {
		count *= float64(len(axis.Values))
	}
	return count
}

// crossProduct returns every combination of the values of the axes. The first axis varies slowest.
func crossProduct(axes []Axis) []Fields {
	combinations := []Fields{nil}
	for _, axis := range axes {
		var extended []Fields
		for _, fields := range combinations {
			for _, value := range axis.Values {
				extended = append(extended, append(slices.Clone(fields), Field{Key: axis.Key, Value: value}))
			}
		}
		combinations = extended
	}
	return combinations
}
