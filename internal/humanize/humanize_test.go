package humanize

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestFormats(t *testing.T) {
	for _, tt := range []struct{ got, want string }{
		{got: Plural(1, "core"), want: "1 core"},
		{got: Plural(0, "core"), want: "0 cores"},
		{got: Count(0), want: "0"},
		{got: Count(3.14159), want: "3.14"},
		{got: Count(100), want: "100"},
		{got: Count(812), want: "812"},
		{got: Count(999.6), want: "1k"},
		{got: Count(12345), want: "12.3k"},
		{got: Count(999600), want: "1M"},
		{got: Count(1.4e6), want: "1.4M"},
		{got: Latency(0.0), want: "0 ns"},
		{got: Latency(950.0), want: "950 ns"},
		{got: Latency(812 * time.Microsecond), want: "812 µs"},
		{got: Latency(999.9e3), want: "1 ms"},
		{got: Latency(1.25e6), want: "1.25 ms"},
		{got: Latency(2.5e9), want: "2.5 s"},
		{got: Percent(0.004), want: "0.4%"},
		{got: Percent(0.634), want: "63%"},
		{got: Percent(0.95), want: "95%"},
		{got: Percent(1), want: "100%"},
		{got: Delta(0.004), want: "-99.6%"},
		{got: Delta(0), want: "-100%"},
		{got: Bytes(3 << 20), want: "3 MiB"},
		{got: Bandwidth(125e6), want: "125 MB/s"},
		{got: Seconds(0.4), want: "0.4 s"},
		{got: Seconds(120), want: "2m"},
		{got: Seconds(131), want: "2m11s"},
		{got: List([]string{"a"}), want: "a"},
		{got: List([]string{"a", "b", "c"}), want: "a, b and c"},
		{got: ShortList([]string{"a", "b", "c"}, 1), want: "a and 2 more"},
	} {
		assert.Equal(t, tt.want, tt.got)
	}
}

func TestRound(t *testing.T) {
	for rate, want := range map[float64]float64{1234.5: 1230, 0.012345: 0.0123, 12.345: 12.3, 99950: 100000, 500: 500} {
		assert.Equal(t, want, Round(rate))
	}
}
