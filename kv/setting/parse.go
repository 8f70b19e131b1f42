package setting

import (
	"encoding"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

var commaInNumber = regexp.MustCompile(`\d,\d`)

// Set parses value and stores it in the setting's field. It checks the syntax and, for a string,
// the allowed values, but not the limits; use [Setting.Validate] for those.
//
// If value is invalid, Set returns an [*Error], and the content of the field is unspecified.
func (s Setting) Set(value string) error {
	problem, err := s.parse(value)
	if err == nil {
		return nil
	}
	if commaInNumber.MatchString(value) {
		problem += "; a number has no comma, as in 1024 or 0.5"
	}
	return Errorf(s.Name, strconv.Quote(value), "%s", problem)
}

// parse stores value in the field. If it fails, problem explains the error in the form of
// Error.Problem.
func (s Setting) parse(value string) (problem string, err error) {
	switch field := s.field.Addr().Interface().(type) {
	case *Size:
		*field, err = ParseSize(value)
		return "is not a size such as 512, 64KiB or 4MiB", err
	case *Rate:
		*field, err = ParseRate(value)
		return "is not a rate in bytes, such as 200MB/s or 1GiB/s, or in bits, such as 10Gbit/s or 10Gbps", err
	case *time.Duration:
		*field, err = ParseDuration(value)
		return "is not a duration such as 5ms or 1s", err
	case *Probability:
		p, err := ParseFraction(value)
		if p < 0 || p > 1 {
			err = strconv.ErrRange
		}
		*field = Probability(p)
		return "is not a probability from 0 to 1, such as 0.05 or 5%", err
	case encoding.TextUnmarshaler:
		if err := field.UnmarshalText([]byte(value)); err != nil {
			return err.Error(), err
		}
		return "", nil
	}
	return s.parseBasic(value)
}

// parseBasic is parse for a field whose underlying type is a number, a bool or a string.
func (s Setting) parseBasic(value string) (problem string, err error) {
	field := s.field
	switch {
	case field.CanInt():
		n, err := strconv.ParseInt(expandSuffix(value), 10, field.Type().Bits())
		field.SetInt(n)
		if err == nil {
			return "", nil
		}
		if _, durationErr := ParseDuration(value); durationErr == nil {
			// The user has probably taken a count, such as a number of ticks, for a duration.
			return "must be an integer without a unit: " + s.Usage, err
		}
		return "is not an integer", err
	case field.CanUint():
		bits := field.Type().Bits()
		n, err := strconv.ParseUint(expandSuffix(value), 10, bits)
		field.SetUint(n)
		return fmt.Sprintf("is not an integer from 0 to %d", uint64(math.MaxUint64)>>(64-bits)), err
	case field.CanFloat() && s.maxTag == "1":
		x, err := ParseFraction(value)
		field.SetFloat(x)
		return "is not a fraction such as 0.05 or 5%", err
	case field.CanFloat():
		x, err := parseFinite(expandSuffix(value))
		field.SetFloat(x)
		return "is not a number", err
	case field.Kind() == reflect.Bool:
		b, err := strconv.ParseBool(value)
		field.SetBool(b)
		return "is not true or false", err
	}

	field.SetString(value)
	if len(s.Values) > 0 && !slices.Contains(s.Values, value) {
		return "is not one of " + strings.Join(s.Values, ", "), strconv.ErrSyntax
	}
	return "", nil
}

// parseFinite parses a number that is neither infinite nor NaN.
func parseFinite(value string) (float64, error) {
	x, err := strconv.ParseFloat(value, 64)
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return x, strconv.ErrRange
	}
	return x, err
}
