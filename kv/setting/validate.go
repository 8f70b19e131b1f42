package setting

import (
	"encoding"
	"reflect"
	"slices"
	"strings"
)

// Validate calls [Setting.Validate] for each setting of config and returns the first error, which
// is an [*Error].
func Validate(config any) error {
	for _, s := range List(config) {
		if err := s.Validate(); err != nil {
			return err
		}
	}
	return nil
}

// ValidateFields is like [Validate], but first checks that the field of each setting is exported
// and has a supported type. Call it once for a struct that another program has declared, because
// the other functions of this package may panic on such fields. The error is an [*Error].
func ValidateFields(config any) error {
	for _, s := range List(config) {
		if !s.field.CanSet() {
			return Errorf(s.Name, "", "is an unexported field: export it")
		}
		if !s.hasSupportedType() {
			return Errorf(s.Name, "", "has type %v: use a number, string, bool, time.Duration or encoding.TextUnmarshaler",
				s.field.Type())
		}
	}
	return Validate(config)
}

func (s Setting) hasSupportedType() bool {
	_, isText := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.New(s.field.Type()))
	isNumber := s.field.CanInt() || s.field.CanUint() || s.field.CanFloat()
	kind := s.field.Kind()
	return isText || isNumber || kind == reflect.String || kind == reflect.Bool
}

// Validate checks the current value against the values, min and max tags, and rejects a negative
// number. The error is an [*Error].
func (s Setting) Validate() error {
	minimum, allowsZero := strings.CutPrefix(s.minTag, "0|")
	switch {
	case len(s.Values) > 0 && !slices.Contains(s.Values, s.String()):
		return Errorf(s.Name, s, "is not one of %s", strings.Join(s.Values, ", "))
	case s.numericValue() < 0:
		return Errorf(s.Name, s, "must not be negative")
	case allowsZero && s.field.IsZero():
		return nil
	case minimum != "" && s.numericValue() < s.parseLimit(minimum):
		return Errorf(s.Name, s, "must be at least %s", minimum)
	case s.maxTag != "" && s.numericValue() > s.parseLimit(s.maxTag):
		return Errorf(s.Name, s, "exceeds the maximum %s", s.maxTag)
	}
	return nil
}

// numericValue returns the current value, or 0 if the field is not a number.
func (s Setting) numericValue() float64 {
	switch {
	case s.field.CanInt():
		return float64(s.field.Int())
	case s.field.CanUint():
		return float64(s.field.Uint())
	case s.field.CanFloat():
		return s.field.Float()
	}
	return 0
}

// parseLimit parses a min or max tag like a value of the setting. It panics if the tag is invalid.
func (s Setting) parseLimit(text string) float64 {
	scratch := s
	scratch.field = reflect.New(s.field.Type()).Elem()
	if err := scratch.Set(text); err != nil {
		panic(err)
	}
	return scratch.numericValue()
}
