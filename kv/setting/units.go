package setting

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// Size is a number of bytes. See [ParseSize] for its syntax.
type Size int64

// Rate is a number of bytes per second, where 0 means unlimited. It is written like a [Size] with
// an optional "/s", as in 200MB/s, or in bits, as in 10Gbit/s or 10Gbps.
type Rate int64

// Probability is a number from 0 (never) to 1 (always). See [ParseFraction] for its syntax.
type Probability float64

// ParseFraction parses a finite number such as 0.05, or a percentage such as 5%. Both forms give exactly
// the same result. It does not check that the result lies between 0 and 1.
func ParseFraction(s string) (float64, error) {
	number, isPercent := strings.CutSuffix(s, "%")
	x, err := parseFinite(strings.TrimSpace(number))
	if err != nil || !isPercent {
		return x, err
	}
	// A division would turn 0.7% into 0.006999999999999999.
	return parseFinite(strconv.FormatFloat(x, 'f', -1, 64) + "e-2")
}

// sizeUnits is in the order in which Size.String prefers them. "B" must be last, because it is a
// suffix of the others.
var sizeUnits = []struct {
	suffix string
	bytes  int64
}{
	{suffix: "GiB", bytes: 1 << 30},
	{suffix: "MiB", bytes: 1 << 20},
	{suffix: "KiB", bytes: 1 << 10},
	{suffix: "GB", bytes: 1e9},
	{suffix: "MB", bytes: 1e6},
	{suffix: "KB", bytes: 1e3},
	{suffix: "kB", bytes: 1e3},
	{suffix: "B", bytes: 1},
}

// ParseSize parses a decimal number with an optional unit, such as 512, 64KiB, 1.5MiB or 200MB. The
// units are B, the binary units KiB, MiB and GiB, and the decimal units kB (or KB), MB and GB. A
// fraction of a byte is rounded down.
//
// ParseSize returns an error if the size is malformed, negative or larger than 2^62 bytes.
func ParseSize(s string) (Size, error) {
	number := s
	multiplier := int64(1)
	for _, unit := range sizeUnits {
		if rest, ok := strings.CutSuffix(s, unit.suffix); ok {
			number = strings.TrimSpace(rest)
			multiplier = unit.bytes
			break
		}
	}

	x, err := strconv.ParseFloat(number, 64)
	bytes := x * float64(multiplier)
	inRange := bytes >= 0 && bytes <= math.MaxInt64/2 // false for NaN
	if err != nil || !inRange {
		return 0, fmt.Errorf("%q is not a size such as 512, 64KiB or 4MiB", s)
	}
	return Size(bytes), nil
}

// String formats the size exactly, in the largest binary unit that divides it or else in the
// largest decimal unit that does. If there is none, it returns the number of bytes without a unit.
func (s Size) String() string {
	n := int64(s)
	for _, unit := range sizeUnits {
		if n != 0 && unit.bytes > 1 && n%unit.bytes == 0 {
			return strconv.FormatInt(n/unit.bytes, 10) + unit.suffix
		}
	}
	return strconv.FormatInt(n, 10)
}

// bitRatePattern matches a number, a decimal prefix and a unit of bits per second. Gb/s and GBps are
// left out on purpose: a slip of the shift key would change them by a factor of eight.
var bitRatePattern = regexp.MustCompile(`^(.*[\d.] *[kKMG]?)(?:bit/s|bit|bps)$`)

// ParseRate parses a size that is optionally followed by "/s", or a number of bits per second.
func ParseRate(s string) (Rate, error) {
	size, err := ParseSize(strings.TrimSuffix(s, "/s"))
	if match := bitRatePattern.FindStringSubmatch(s); match != nil {
		size, err = ParseSize(match[1] + "B")
		size /= 8
	}
	if size == 0 && strings.ContainsAny(s, "123456789") {
		return 0, strconv.ErrRange // it must not become unlimited
	}
	return Rate(size), err
}

// String formats the rate exactly, in the largest unit of a [Size] that divides it, followed by "/s".
// It returns "0" if the rate is unlimited.
func (r Rate) String() string {
	if r == 0 {
		return "0"
	}
	suffix := ""
	bytes := int64(1)
	for _, unit := range sizeUnits {
		if unit.bytes > bytes && int64(r)%unit.bytes == 0 {
			suffix = unit.suffix
			bytes = unit.bytes
		}
	}
	return strconv.FormatInt(int64(r)/bytes, 10) + suffix + "/s"
}

// BitString formats the rate exactly, in the largest decimal unit of bits per second that divides it, as in
// 10Gbit/s. It returns "0" if the rate is unlimited. The rate must be below 2^60.
func (r Rate) BitString() string {
	if r == 0 {
		return "0"
	}
	digits := strconv.FormatInt(8*int64(r), 10)
	prefix := ""
	for _, larger := range []string{"k", "M", "G"} {
		if rest, ok := strings.CutSuffix(digits, "000"); ok {
			digits, prefix = rest, larger
		}
	}
	return digits + prefix + "bit/s"
}

// IsInBits reports whether a value is written as a rate in bits per second.
func IsInBits(value string) bool { return bitRatePattern.MatchString(value) }

// InBytes converts a rate in bits per second to the form of [Rate.String], and returns any other value
// unchanged. Equal rates are then equal strings.
func InBytes(value string) string {
	if rate, err := ParseRate(value); err == nil && IsInBits(value) {
		return rate.String()
	}
	return value
}
