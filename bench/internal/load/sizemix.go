package load

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"raftlab/kv/setting"
)

// maxValueSize is the largest size in a SizeMix.
const maxValueSize setting.Size = 1 << 30

// SizeMix is a distribution of value sizes. Its text form is a size, a range, or a list of these
// with weights:
//
//	256
//	100-4KiB
//	100:90+1KiB-4KiB:9+1MiB:1
//
// The syntax has no commas, so that --vary can take a list of mixes. A SizeMix is never modified
// after it has been created, so copies may share it.
type SizeMix []SizeRange

// SizeRange is one part of a SizeMix.
type SizeRange struct {
	// Min and Max are the smallest and the largest size. All sizes in between are equally common.
	Min, Max setting.Size
	// Weight determines the part's share of the operations, relative to the other parts. It is positive.
	Weight float64
}

func (r SizeRange) mean() float64 { return float64(r.Min+r.Max) / 2 }

// at returns the size that lies at a fraction of the range, which must be at least 0 and below 1.
func (r SizeRange) at(fraction float64) int { return int(r.Min) + int(fraction*float64(r.Max-r.Min+1)) }

// FixedSize returns the mix that consists of one size.
func FixedSize(size setting.Size) SizeMix { return SizeMix{{Min: size, Max: size, Weight: 1}} }

// IsFixed reports whether all values have the same size.
func (m SizeMix) IsFixed() bool { return m.Min() == m.Max() }

// Min returns the smallest size, or 0 if the mix is empty.
func (m SizeMix) Min() setting.Size {
	smallest := m.Max()
	for _, part := range m {
		smallest = min(smallest, part.Min)
	}
	return smallest
}

// Max returns the largest size, or 0 if the mix is empty.
func (m SizeMix) Max() setting.Size {
	var largest setting.Size
	for _, part := range m {
		largest = max(largest, part.Max)
	}
	return largest
}

// Mean returns the mean size in bytes.
func (m SizeMix) Mean() float64 {
	total := m.totalWeight()
	mean := 0.0
	for _, part := range m {
		mean += part.Weight / total * part.mean()
	}
	return mean
}

// SplitLarge divides a mix of two parts into its small and its large values. ok is false unless one part
// is a single size that exceeds all sizes of the other.
func (m SizeMix) SplitLarge() (small SizeMix, large LargeValues, ok bool) {
	if len(m) != 2 {
		return nil, LargeValues{}, false
	}
	for i, part := range m {
		if other := m[1-i]; part.Min == part.Max && part.Min > other.Max {
			other.Weight = 1
			return SizeMix{other}, LargeValues{Size: int(part.Max), Ratio: part.Weight / m.totalWeight()}, true
		}
	}
	return nil, LargeValues{}, false
}

func (m SizeMix) totalWeight() float64 {
	total := 0.0
	for _, part := range m {
		total += part.Weight
	}
	return total
}

// String returns the text form of the mix.
func (m SizeMix) String() string {
	var parts []string
	for _, part := range m {
		text := part.Min.String()
		if part.Max != part.Min {
			text += "-" + part.Max.String()
		}
		if len(m) > 1 {
			text += ":" + strconv.FormatFloat(part.Weight, 'f', -1, 64)
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "+")
}

// Type returns the placeholder for a mix in help texts.
func (SizeMix) Type() string { return "SIZE" }

// MarshalText implements encoding.TextMarshaler.
func (m SizeMix) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

var errNotASizeMix = errors.New("is not a size such as 512, 64KiB or 4MiB, a range such as 100-4KiB, " +
	"or a weighted mix such as 100:9+4KiB:1")

// UnmarshalText implements encoding.TextUnmarshaler. As package setting requires, the text of an
// error continues a sentence that starts with the mix.
func (m *SizeMix) UnmarshalText(text []byte) error {
	parts := strings.Split(string(text), "+")
	var mix SizeMix
	for _, partText := range parts {
		sizes, weight, hasWeight := strings.Cut(partText, ":")
		part, err := parseSizeRange(sizes)
		switch {
		case err != nil:
			return err
		case hasWeight && len(parts) == 1:
			return errors.New("has a weight but only one part; join the parts with +, as in 100:9+4KiB:1")
		case len(parts) > 1:
			part.Weight, err = strconv.ParseFloat(weight, 64)
			if isValid := part.Weight > 0 && part.Weight <= math.MaxInt32; err != nil || !isValid {
				return fmt.Errorf("needs a weight above 0 and up to %d after %s, as in 100:9+4KiB:1", math.MaxInt32, sizes)
			}
		}
		mix = append(mix, part)
	}
	*m = mix
	return nil
}

// parseSizeRange parses SIZE or MIN-MAX, and gives it a weight of 1.
func parseSizeRange(text string) (SizeRange, error) {
	minText, maxText := cutRange(text)
	smallest, minErr := setting.ParseSize(minText)
	largest, maxErr := setting.ParseSize(maxText)
	switch {
	case minErr != nil || maxErr != nil:
		return SizeRange{}, errNotASizeMix
	case smallest > largest:
		return SizeRange{}, fmt.Errorf("has a range that ends before it starts; write %s-%s", largest, smallest)
	case largest > maxValueSize:
		return SizeRange{}, fmt.Errorf("exceeds the maximum %s", maxValueSize)
	}
	return SizeRange{Min: smallest, Max: largest, Weight: 1}, nil
}

// cutRange splits MIN-MAX. For a single value, it returns that value twice.
func cutRange(text string) (minText, maxText string) {
	minText, maxText, isRange := strings.Cut(text, "-")
	if !isRange {
		return text, text
	}
	return minText, maxText
}
