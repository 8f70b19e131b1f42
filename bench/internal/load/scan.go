package load

import (
	"errors"
	"fmt"
	"strconv"

	"raftlab/kv/setting"
)

// maxScanLength is the largest number of keys that a scan may ask for.
const maxScanLength = 1_000_000

// ScanLength is the range of the number of keys that a scan asks for. Its text form is N or MIN-MAX.
type ScanLength struct {
	// Min and Max are inclusive.
	Min, Max int
}

// String returns the text form of the range.
func (l ScanLength) String() string {
	if l.Min == l.Max {
		return strconv.Itoa(l.Min)
	}
	return fmt.Sprintf("%d-%d", l.Min, l.Max)
}

// Type returns the placeholder for the range in help texts.
func (ScanLength) Type() string { return "N|MIN-MAX" }

// MarshalText implements encoding.TextMarshaler.
func (l ScanLength) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. As package setting requires, the text of an
// error continues a sentence that starts with the range.
func (l *ScanLength) UnmarshalText(text []byte) error {
	minText, maxText := cutRange(string(text))
	shortest, minErr := setting.ParseCount(minText)
	longest, maxErr := setting.ParseCount(maxText)
	switch {
	case minErr != nil || maxErr != nil:
		return errors.New("is not a number of keys such as 50, or a range such as 1-100")
	case shortest > longest:
		return fmt.Errorf("ends before it starts; write %d-%d", longest, shortest)
	case shortest < 1:
		return errors.New("must be at least 1")
	case longest > maxScanLength:
		return fmt.Errorf("exceeds the maximum %d", maxScanLength)
	}
	*l = ScanLength{Min: shortest, Max: longest}
	return nil
}

// drawScanLength returns the number of keys that the client's next scan asks for.
func (w *workload) drawScanLength() int {
	length := w.cfg.ScanLength
	choices := length.Max - length.Min + 1
	if w.cfg.ScanLengthDistribution == Zipfian {
		return length.Min + int(w.scanZipf.draw(w.keyRand, int64(choices)))
	}
	return length.Min + w.keyRand.IntN(choices)
}
