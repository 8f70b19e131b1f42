// Package secret removes passwords and tokens from text that a run prints or records.
//
// Text must be redacted before it is cut, reflowed or quoted. Because a server may already have
// done one of these to a secret that it repeats, a [Set] also recognizes the usual escaped forms,
// single lines, and fragments.
package secret

import (
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Redacted stands for a secret in messages and in recorded command lines.
const Redacted = "REDACTED"

const (
	// FragmentSize is the length in bytes from which any part of a secret is recognized.
	FragmentSize = 16
	// minSize is the length in bytes below which a value occurs in messages by chance.
	minSize = 4
)

// Set holds secrets. The zero value is empty, and so is a nil *Set, to which nothing can be added.
// It is safe for concurrent use.
type Set struct {
	mu        sync.RWMutex
	short     []string        // the secrets that are shorter than a fragment
	fragments map[string]bool // all substrings of FragmentSize bytes of the others
}

// NewSet returns a set with the given secrets.
func NewSet(values ...string) *Set {
	s := new(Set)
	s.Add(values...)
	return s
}

// Add adds secrets. It ignores those of fewer than four bytes.
func (s *Set) Add(values ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, value := range values {
		if len(value) < minSize {
			continue
		}
		for _, form := range forms(value) {
			s.add(form)
		}
	}
}

// forms returns the ways in which a value may appear in a message.
func forms(value string) []string {
	unquote := func(quoted string) string { return quoted[1 : len(quoted)-1] }
	inJSON, _ := json.Marshal(value) //nolint:errchkjson // a string always has an encoding
	inQuery := url.QueryEscape(value)
	inPath := strings.NewReplacer("%2F", "/", "+", "%20").Replace(inQuery)
	onOneLine := strings.Join(strings.Fields(value), " ")
	all := []string{value, unquote(string(inJSON)), unquote(strconv.Quote(value)), inQuery, inPath, onOneLine}
	for line := range strings.Lines(value) {
		all = append(all, strings.TrimSpace(line))
	}
	return all
}

func (s *Set) add(form string) {
	if len(form) >= minSize && len(form) < FragmentSize && !slices.Contains(s.short, form) {
		s.short = append(s.short, form)
	}
	for i := range len(form) - FragmentSize + 1 {
		if s.fragments == nil {
			s.fragments = map[string]bool{}
		}
		s.fragments[form[i:i+FragmentSize]] = true
	}
}

// Redact returns text with [Redacted] in place of each stretch that belongs to secrets.
func (s *Set) Redact(text string) string {
	if s == nil {
		return text
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.short) == 0 && len(s.fragments) == 0 {
		return text
	}
	var redacted strings.Builder
	hiddenUntil := -1 // the end of the last match; matches may overlap
	for i := range len(text) {
		if size := s.matchSize(text[i:]); size > 0 {
			if i > hiddenUntil {
				redacted.WriteString(Redacted)
			}
			hiddenUntil = max(hiddenUntil, i+size)
		}
		if i >= hiddenUntil {
			redacted.WriteByte(text[i])
		}
	}
	return redacted.String()
}

// matchSize returns the length of the longest secret or fragment with which text starts, or 0.
func (s *Set) matchSize(text string) (size int) {
	if len(text) >= FragmentSize && s.fragments[text[:FragmentSize]] {
		return FragmentSize
	}
	for _, value := range s.short {
		if strings.HasPrefix(text, value) {
			size = max(size, len(value))
		}
	}
	return size
}

// RedactError returns an error that wraps err, and whose message is redacted.
func (s *Set) RedactError(err error) error { return WithMessage(err, s.Redact(err.Error())) }

// WithMessage returns an error that wraps err, but has another message.
func WithMessage(err error, message string) error {
	return &redactedError{message: message, cause: err}
}

type redactedError struct {
	message string
	cause   error
}

func (e *redactedError) Error() string { return e.message }
func (e *redactedError) Unwrap() error { return e.cause }
