package results

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseSLO(t *testing.T) {
	for text, want := range map[string]string{
		"p99<10ms":             "p99<10ms",
		" p99.9 <= 1s":         "p99.9<1s",
		"p50-latency-ns<500us": "p50<500µs",
		"max<1m":               "max<1m0s",
	} {
		slo, err := ParseSLO(text)
		require.NoError(t, err, text)
		assert.Equal(t, want, slo.String())
	}
}

func TestParseSLOErrors(t *testing.T) {
	const (
		badSyntax = "expected PERCENTILE<DURATION, such as p99<10ms"
		badMetric = "the metric must be p50, p90, p99, p99.9 or max, " +
			"optionally for one operation type, such as put-p99 or small-p99"
		badLimit   = "the limit must be a duration between 1ns and 1m, such as 10ms"
		throughput = "throughput is what the search finds; limit a latency instead, such as p99<10ms"
	)
	for text, want := range map[string]string{
		"":             badSyntax,
		"p99":          badSyntax,
		"p99>10ms":     badSyntax,
		"p98<10ms":     badMetric,
		"p99<10":       badLimit,
		"p99<-1ms":     badLimit,
		"p99<0s":       badLimit,
		"p99<2m":       badLimit,
		"ops/s>10000":  throughput,
		"ops/s < 1000": throughput,
	} {
		_, err := ParseSLO(text)
		assert.ErrorAs(t, err, new(*UsageError), text)
		assert.EqualError(t, err, fmt.Sprintf("invalid SLO %q: %s", text, want))
	}
}

func TestRoundRate(t *testing.T) {
	for rate, want := range map[float64]float64{1234.5: 1230, 0.012345: 0.0123, 12.345: 12.3, 99950: 100000, 500: 500} {
		assert.Equal(t, want, RoundRate(rate))
	}
}
