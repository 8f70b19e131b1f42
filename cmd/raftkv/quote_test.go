package main

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func isPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) })
}

// quoteWithStrconv is the naive twin of appendField.
func quoteWithStrconv(s string) string {
	if isPrintable(s) && !strings.HasPrefix(s, `"`) {
		return s
	}
	return strconv.Quote(s)
}

// checkQuoting uses s both as a value to print and as the text between two quotes of a backup.
func checkQuoting(t *testing.T, s string) {
	t.Helper()
	const before = "before"
	text := quoteWithStrconv(s)
	require.Equal(t, before+text, string(appendField([]byte(before), []byte(s))))
	got, err := parseField([]byte(before), []byte(text))
	require.NoError(t, err, "%q", text)
	require.Equal(t, before+s, string(got), "%q", text)

	for _, text := range []string{`"` + s, `"` + s + `"`} {
		want, wantErr := strconv.Unquote(text)
		got, err := parseField(nil, []byte(text))
		require.Equal(t, wantErr == nil && isPrintable(text), err == nil, "%q: %v", text, err)
		if err == nil {
			require.Equal(t, want, string(got), "%q", text)
		}
	}
}

func TestQuotingAgreesWithStrconv(t *testing.T) {
	pieces := []string{
		`"`, `'`, `\`, `\\`, `\"`, `\'`, `\n`, `\x`, `\xff`, `\xAb`, `\x0g`, `\u`, `\u00e9`, `\ud800`, `\U0001f642`,
		`\U00110000`, `\377`, `\400`, "x", "0", "f", " ", "~", "\x7f", "\t", "é", "\u00a0", "\ufffd", "\ufeff", "🙂",
		"\xc0\x80", "\xe2\x82", "\xed\xa0\x80", "\xf4\x90\x80\x80",
	}
	random := rand.New(rand.NewPCG(1, 0))
	for range 30_000 {
		var s []byte
		for range random.IntN(7) {
			switch random.IntN(6) {
			case 0:
				s = append(s, byte(random.Uint32()))
			case 1:
				s = utf8.AppendRune(s, random.Int32N(1<<(8+random.IntN(13))))
			default:
				s = append(s, pieces[random.IntN(len(pieces))]...)
			}
		}
		checkQuoting(t, string(s))
	}
}

// Any bytes survive quoting in the output of scan.
func FuzzQuoting(f *testing.F) {
	for _, seed := range []string{"", "a", "a b\t", "\"", `"x\ty"`, "\\", "\x00\xff", "ü\n"} {
		f.Add(seed)
	}
	f.Fuzz(checkQuoting)
}
