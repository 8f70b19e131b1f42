package setting

import (
	"regexp"
	"strconv"
	"strings"
)

// abbreviatedNumber matches the integer part, the fraction and the suffix of a number such as 1.5M.
var abbreviatedNumber = regexp.MustCompile(`^([+-]?\d+)(?:\.(\d+))?([kKMG])$`)

// suffixExponents holds the power of ten for which each suffix stands.
var suffixExponents = map[string]int{"k": 3, "K": 3, "M": 6, "G": 9}

// ParseCount parses an integer as a setting does: it may have the decimal suffix k (or K), M or G, as
// in 10k or 1.5M. The errors are those of [strconv.Atoi].
func ParseCount(s string) (int, error) { return strconv.Atoi(expandSuffix(s)) }

// expandSuffix writes out a number such as 1.5M, and returns any other text unchanged. It moves the
// decimal point, because a floating-point product need not be exact.
func expandSuffix(s string) string {
	match := abbreviatedNumber.FindStringSubmatch(s)
	if match == nil {
		return s
	}
	exponent := suffixExponents[match[3]]
	digits := match[2] + strings.Repeat("0", exponent)
	fraction := strings.TrimRight(digits[exponent:], "0")
	return strings.TrimSuffix(match[1]+digits[:exponent]+"."+fraction, ".")
}
