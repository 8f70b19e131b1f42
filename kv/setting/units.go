package setting

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// Size is a number of bytes. See [ParseSize] for its syntax.
type Size int64

// Rate is a number of bytes per second, where 0 means unlimited. See [ParseRate] for its syntax.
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

// sizeUnits is in the order in which Size.String prefers them.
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
	{suffix: "B", bytes: 1},
}

// sizeSpellings maps the units of sizes, in lower case, to their bytes. A lone k, M or G is left out on purpose: it is
// binary for dd and fio, but decimal for Kubernetes.
var sizeSpellings = map[string]float64{
	"": 1, "b": 1, "byte": 1, "bytes": 1,
	"kb": 1e3, "mb": 1e6, "gb": 1e9,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30,
}

// ParseSize parses a decimal number with an optional unit, such as 512, 64KiB, 1.5 MiB, 4Mi or 200mb. The
// units are B, the binary units KiB, MiB and GiB (or Ki, Mi and Gi), and the decimal units kB, MB and GB, in
// upper or lower case. A multiple of a larger unit is rounded down to whole bytes.
//
// ParseSize returns an error if the size is malformed, negative or larger than 2^62 bytes. It also rejects a number of
// bytes with a fraction, because 1.024 may mean 1024.
func ParseSize(s string) (Size, error) {
	number := strings.TrimRightFunc(s, unicode.IsLetter)
	multiplier, isUnit := sizeSpellings[strings.ToLower(s[len(number):])]
	x, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	bytes := x * multiplier
	inRange := bytes >= 0 && bytes <= math.MaxInt64/2 // false for NaN
	isFractionOfByte := multiplier == 1 && strings.Contains(number, ".") && !strings.ContainsAny(number, "eE")
	if err != nil || !isUnit || !inRange || isFractionOfByte {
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

// These patterns match a number with the prefix of its unit, and then bits or bytes per second. Gb/s and GBps are
// left out on purpose: a slip of the shift key would change them by a factor of eight.
var (
	bitRatePattern  = regexp.MustCompile(`^(.*[\d.] *(?i:[kmg]i?)?)(?:(?i:bits?(?:/s|/sec)?)|bps)$`)
	byteRatePattern = regexp.MustCompile(`^(.*[\d.B]) *(?:/s|/sec)?$`)
)

// ParseRate parses a rate in bytes, such as 200MB/s or 1GiB, or in bits, such as 10Gbit/s, 1gbps or 941 Mbits/sec.
// It returns an error for a unit that may mean either, as that of 100mb/s does.
func ParseRate(s string) (Rate, error) {
	var size Size
	err := strconv.ErrSyntax
	if match := bitRatePattern.FindStringSubmatch(s); match != nil {
		size, err = ParseSize(match[1] + "B")
		size /= 8
	} else if match := byteRatePattern.FindStringSubmatch(s); match != nil {
		size, err = ParseSize(match[1])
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
func IsInBits(value string) bool {
	// Each value of each variant is checked, and the pattern is slow.
	hasUnit := strings.HasSuffix(value, "bps") || strings.Contains(strings.ToLower(value), "bit")
	return hasUnit && bitRatePattern.MatchString(value)
}

// InBytes converts a rate in bits per second to the form of [Rate.String], and returns any other value
// unchanged. Equal rates are then equal strings.
func InBytes(value string) string {
	if !IsInBits(value) {
		return value
	}
	if rate, err := ParseRate(value); err == nil {
		return rate.String()
	}
	return value
}
