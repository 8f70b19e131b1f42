package main

import (
	"bufio"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"raftlab/kv"
)

const (
	// scanTrailerPrefix starts the last line of scan's output. It can't be confused with a key, because
	// lines with a key contain a tab.
	scanTrailerPrefix = "# keys: "
	// maxLineSize has room for an item whose bytes are all escaped, as in \xff, and for its quotes and separators.
	maxLineSize = 4*kv.MaxItemSize + 16
)

// scanTrailer returns the last line of scan's output, given the checksum of the preceding lines.
func scanTrailer(keys int, sum hash.Hash32) string {
	return fmt.Sprintf(scanTrailerPrefix+"%d, crc32: %08x", keys, sum.Sum32())
}

// readBackup passes each key and value in the output of one or more scans to put, which may keep them.
// Unless partial is set, it fails if a trailer is missing or wrong.
//
// scan quotes each carriage return and prints no empty lines, so those of an editor can be ignored.
func readBackup(in io.Reader, partial bool, put func(key, value []byte) error) error {
	limited := &io.LimitedReader{R: in}
	lines := bufio.NewReader(limited)
	// The number of keys and their checksum since the previous trailer.
	keys := 0
	sum := crc32.NewIEEE()
	endsInTrailer := false
	for n, isLast := 1, false; !isLast; n++ {
		limited.N = maxLineSize
		line, err := lines.ReadString('\n')
		line = strings.TrimRight(line, "\r\n")
		isLast = errors.Is(err, io.EOF)
		switch {
		case err != nil && !isLast:
			return err
		case isLast && limited.N == 0:
			return fmt.Errorf("line %d is not output of scan: it exceeds %d MiB", n, maxLineSize>>20)
		case strings.Trim(line, " ") == "":
		case strings.HasPrefix(line, scanTrailerPrefix) && !strings.Contains(line, "\t"):
			if want := scanTrailer(keys, sum); line != want && !partial {
				return fmt.Errorf("line %d is %.60q, but the preceding lines require %q: "+
					"some are missing or were modified (--partial loads them as they are)", n, line, want)
			}
			keys = 0
			sum.Reset()
			endsInTrailer = true
		default:
			key, value, err := parseItem(line)
			if isLast && !strings.Contains(line, "\r") { // with CR as the line end, all input is one line
				return fmt.Errorf("line %d is incomplete, because it has no line break: "+
					"if the input is truncated, remove that line and use --partial", n)
			}
			if err != nil {
				return fmt.Errorf("line %d is not output of scan: %w", n, err)
			}
			if err := put(key, value); err != nil {
				return err
			}
			keys++
			_, _ = fmt.Fprintln(sum, line) // never fails
			endsInTrailer = false
		}
	}
	if !endsInTrailer && !partial {
		return errors.New("scan's trailer with the number of keys is missing: " +
			"the input is truncated (--partial loads what is there)")
	}
	return nil
}

// parseItem returns the key and the value in a line of scan's output, if a node would accept them.
func parseItem(line string) (key, value []byte, err error) {
	keyText, valueText, hasTab := strings.Cut(line, "\t")
	if !hasTab {
		return nil, nil, fmt.Errorf("want a key, a tab and a value, but it begins with %.40q", line)
	}
	if key, err = unquoteIfNeeded(keyText); err != nil {
		return nil, nil, fmt.Errorf("its key %w", err)
	}
	if value, err = unquoteIfNeeded(valueText); err != nil {
		return nil, nil, fmt.Errorf("its value %w", err)
	}
	if len(key) == 0 || len(key) > kv.MaxKeySize {
		return nil, nil, fmt.Errorf("its key has %d bytes, but must have 1 to %d", len(key), kv.MaxKeySize)
	}
	if size := len(key) + len(value); size > kv.MaxItemSize {
		return nil, nil, fmt.Errorf("its key and value of %d bytes exceed the limit of %d", size, kv.MaxItemSize)
	}
	return key, value, nil
}

// quoteIfNeeded formats a key or value for a line of text, in a way that unquoteIfNeeded reverses.
// Printable UTF-8 is left as it is, unless it starts with a quote.
func quoteIfNeeded(b []byte) string {
	s := string(b)
	if !utf8.ValidString(s) || strings.HasPrefix(s, `"`) || indexUnprintable(s) >= 0 {
		return strconv.Quote(s)
	}
	return s
}

// unquoteIfNeeded rejects the bytes that quoteIfNeeded escapes, because they show that another program
// has converted the text. An error is a predicate, which the caller gives its subject.
func unquoteIfNeeded(s string) ([]byte, error) {
	if !utf8.ValidString(s) {
		return nil, errors.New("is not UTF-8: convert the input back to UTF-8")
	}
	if i := indexUnprintable(s); i >= 0 {
		return nil, fmt.Errorf("has the unescaped character %.1q", s[i:])
	}
	if !strings.HasPrefix(s, `"`) {
		return []byte(s), nil
	}
	text, err := strconv.Unquote(s)
	if err != nil {
		return nil, errors.New("begins with a quote, but is not a quoted Go string")
	}
	return []byte(text), nil
}

// indexUnprintable returns the offset of the first character that is not printable, or -1. It sees every
// byte of a backup, so it makes no call for printable ASCII.
func indexUnprintable(s string) int {
	for i, r := range s {
		if (r < ' ' || r > '~') && !strconv.IsPrint(r) {
			return i
		}
	}
	return -1
}
