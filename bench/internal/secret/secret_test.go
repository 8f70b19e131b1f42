package secret

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRedact(t *testing.T) {
	const token = "abcdefghijklmnopqrstuvwxyz0123456789"
	s := NewSet(token, "horse", "seahorse", "sebra", `a "b"&c`, "first line\n  second\n", "abc")
	for text, want := range map[string]string{
		"bad token " + token + "!":       "bad token REDACTED!",
		"cut: " + token[:20] + "...":     "cut: REDACTED...",
		"..." + token[20:]:               "...REDACTED",
		"a seahorse, a horse":            "a REDACTED, a REDACTED",
		"overlap: horsebra.":             "overlap: REDACTED.",
		`{"json": "a \"b\"\u0026c"}`:     `{"json": "REDACTED"}`,
		`go="a \"b\"&c"`:                 `go="REDACTED"`,
		"/a%20%22b%22%26c?a+%22b%22%26c": "/REDACTED?REDACTED",
		"log: first line | log: second":  "log: REDACTED | log: REDACTED",
		"abc is too short to hide":       "abc is too short to hide",
	} {
		assert.Equal(t, want, s.Redact(text), text)
	}
}
