package setting

import (
	"math"
	"reflect"
	"strings"
	"time"
)

// Relaxed returns the value that is less restrictive than the current one by a factor, in the syntax of
// [Setting.Set]: a duration or a probability is divided by it, and any other number is multiplied. The
// result stays within the setting's limits. Relaxed returns "" if there is no such other value. Zero usually means
// "off" or "unlimited", so the result for it is the nonzero tag, if any, and only with a factor above 1. Relaxed does
// not modify the setting.
func (s Setting) Relaxed(factor float64) string {
	float := reflect.TypeFor[float64]()
	switch {
	case s.field.IsZero() && factor > 1:
		return s.nonzeroTag
	case s.field.IsZero(), !s.field.CanConvert(float):
		return ""
	}
	switch s.field.Interface().(type) {
	case time.Duration, Probability:
		factor = 1 / factor
	}
	value := s.field.Convert(float).Float() * factor
	if !s.field.CanFloat() {
		value = math.Ceil(value)
	}

	relaxed := s
	relaxed.field = reflect.New(s.field.Type()).Elem()
	relaxed.field.Set(reflect.ValueOf(value).Convert(s.field.Type()))
	if relaxed.Validate() != nil {
		limit := s.maxTag
		if factor < 1 {
			limit = strings.TrimPrefix(s.minTag, "0|")
		}
		if relaxed.Set(limit) != nil {
			return ""
		}
	}
	if relaxed.field.Equal(s.field) {
		return ""
	}
	return relaxed.String()
}

// IsDuration reports whether the value is a [time.Duration].
func (s Setting) IsDuration() bool { return s.field.Type() == reflect.TypeFor[time.Duration]() }
