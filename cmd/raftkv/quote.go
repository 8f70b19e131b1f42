package main

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"
)

// The functions in this file see every byte of a backup. They agree with strconv.Quote and
// strconv.Unquote, which take several times as long for binary data, because they make calls for each byte.

// maxEscapeSize is the length of the longest escape sequence, such as \U0010ffff.
const maxEscapeSize = 10

var errBadQuoting = errors.New("begins with a quote, but is not a quoted Go string")

type byteEscape struct {
	text [4]byte
	size int // how much of text is used
}

// byteEscapes holds how each byte appears in a Go string, unless it is part of a multibyte character.
var byteEscapes = func() (table [256]byteEscape) {
	for c := range table {
		quoted := strconv.Quote(string([]byte{byte(c)}))
		table[c].size = copy(table[c].text[:], quoted[1:len(quoted)-1])
	}
	return table
}()

// hexValues holds the value of each digit that byteEscapes uses, and -1 for other bytes.
var hexValues = func() (table [256]int) {
	for c := range table {
		table[c] = bytes.IndexByte([]byte("0123456789abcdef"), byte(c))
	}
	return table
}()

// printableRunes caches strconv.IsPrint for the characters of two bytes, which are common in binary data.
var printableRunes = func() (table [0x800]bool) {
	for r := range table {
		table[r] = strconv.IsPrint(rune(r))
	}
	return table
}()

func isPrint(r rune) bool {
	if int(r) < len(printableRunes) {
		return printableRunes[r]
	}
	return strconv.IsPrint(r)
}

// quoteIfNeeded formats a key for a message, as scan would print it.
func quoteIfNeeded(key string) string { return string(appendField(nil, []byte(key))) }

// appendField appends a key or value to a line of text, in a way that parseField reverses. Printable
// UTF-8 is left as it is, unless it starts with a quote.
func appendField(line, field []byte) []byte {
	if !startsWithQuote(field) && indexUnprintable(field) < 0 {
		return append(line, field...)
	}
	// No character grows more than fourfold, so there is always room for a whole entry of byteEscapes.
	n := len(line)
	line = slices.Grow(line, 4*len(field)+2)[:n+4*len(field)+2]
	line[n] = '"'
	n++
	for i := 0; i < len(field); i++ {
		c := field[i]
		// A leading byte is 11xxxxxx, and the next is 10xxxxxx. Testing both at once saves mispredictions.
		if i+1 < len(field) && (uint16(c)<<8|uint16(field[i+1]))&0xc0c0 == 0xc080 {
			if r, size := utf8.DecodeRune(field[i:]); size > 1 {
				n = len(appendEscapedRune(line[:n], r))
				i += size - 1
				continue
			}
		}
		*(*[4]byte)(line[n:]) = byteEscapes[c].text
		n += byteEscapes[c].size
	}
	return append(line[:n], '"')
}

// appendEscapedRune appends a multibyte character as it appears in a Go string.
func appendEscapedRune(line []byte, r rune) []byte {
	if isPrint(r) {
		return utf8.AppendRune(line, r)
	}
	var buffer [maxEscapeSize + 2]byte
	quoted := strconv.AppendQuoteRuneToASCII(buffer[:0], r)
	return append(line, quoted[1:len(quoted)-1]...)
}

// parseField appends the key or value that text stands for. It rejects the bytes that appendField escapes,
// because they show that another program has converted the text. An error is a predicate, which the caller
// gives its subject.
func parseField(field, text []byte) ([]byte, error) {
	i := indexUnprintable(text)
	switch {
	case i >= 0 && !utf8.Valid(text):
		return nil, errors.New("is not UTF-8: convert the input back to UTF-8")
	case i >= 0:
		r, _ := utf8.DecodeRune(text[i:])
		return nil, fmt.Errorf("has the unescaped character %q", string(r))
	case !startsWithQuote(text):
		return append(field, text...), nil
	case len(text) < 2 || text[len(text)-1] != '"':
		return nil, errBadQuoting
	}
	return appendUnescaped(field, text[1:len(text)-1])
}

// appendUnescaped appends the bytes that the printable text between the quotes of a Go string stands for.
func appendUnescaped(field, text []byte) ([]byte, error) {
	for i := 0; i < len(text); {
		if c := text[i]; c != '\\' && c != '"' {
			field = append(field, c)
			i++
			continue
		}
		if i+3 < len(text) && string(text[i:i+2]) == `\x` {
			if c := hexValues[text[i+2]]<<4 | hexValues[text[i+3]]; c >= 0 {
				field = append(field, byte(c))
				i += 4
				continue
			}
		}
		escape := text[i:min(i+maxEscapeSize, len(text))]
		r, isMultibyte, rest, err := strconv.UnquoteChar(string(escape), '"')
		switch {
		case err != nil:
			return nil, errBadQuoting
		case isMultibyte:
			field = utf8.AppendRune(field, r)
		default:
			field = append(field, byte(r))
		}
		i += len(escape) - len(rest)
	}
	return field, nil
}

func startsWithQuote(b []byte) bool { return len(b) > 0 && b[0] == '"' }

// indexUnprintable returns the offset of the first character that is not printable UTF-8, or -1.
func indexUnprintable(b []byte) int {
	for i := 0; i < len(b); {
		if ' ' <= b[i] && b[i] <= '~' {
			i++
			continue
		}
		r, size := utf8.DecodeRune(b[i:])
		if size == 1 || !isPrint(r) {
			return i
		}
		i += size
	}
	return -1
}
