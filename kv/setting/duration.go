package setting

import (
	"regexp"
	"strings"
	"time"
)

// timeUnit matches the last digit of a number, the unit of time that follows it, and the spaces around the unit.
var timeUnit = regexp.MustCompile(`[\d.] *\pL[\pL ]*`)

// timeUnits maps other spellings of units to those of [time.ParseDuration].
var timeUnits = map[string]string{
	"usec": "us", "msec": "ms",
	"sec": "s", "secs": "s", "second": "s", "seconds": "s",
	"min": "m", "mins": "m", "minute": "m", "minutes": "m",
	"hour": "h", "hours": "h",
}

// ParseDuration is like [time.ParseDuration], but also accepts spaces around a unit and the usual names of units, as
// in "10 ms", "30sec" or "1 min 30 s".
func ParseDuration(s string) (time.Duration, error) {
	return time.ParseDuration(timeUnit.ReplaceAllStringFunc(s, func(match string) string {
		digit, unit := match[:1], strings.TrimSpace(match[1:])
		if short, ok := timeUnits[unit]; ok {
			unit = short
		}
		return digit + unit
	}))
}
