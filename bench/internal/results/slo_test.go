package results

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseObjective(t *testing.T) {
	for text, want := range map[string]string{
		"p99<10ms": "p99<10ms", " p99.9 <= 1s": "p99.9<1s", "p50-latency-ns<500us": "p50<500µs", "max<1m": "max<1m0s",
	} {
		o, err := ParseSLO(text)
		require.NoError(t, err, "%q", text)
		require.Equal(t, want, o.String(), "%q: %v", text, o)
	}
	for text, want := range map[string]string{
		"":             `objective "" is not a latency, < and a duration, such as p99<10ms`,
		"p99":          `objective "p99" is not a latency, < and a duration, such as p99<10ms`,
		"p99>10ms":     `objective "p99>10ms" is not a latency, < and a duration, such as p99<10ms`,
		"p98<10ms":     `objective "p98<10ms" does not limit one of p50, p90, p99, p99.9 or max, of all operations or of one type, such as put-p99`,
		"p99<10":       `objective "p99<10" has a limit that is not a duration from 1ns to 1m, such as 10ms`,
		"p99<-1ms":     `objective "p99<-1ms" has a limit that is not a duration from 1ns to 1m, such as 10ms`,
		"p99<0s":       `objective "p99<0s" has a limit that is not a duration from 1ns to 1m, such as 10ms`,
		"p99<2m":       `objective "p99<2m" has a limit that is not a duration from 1ns to 1m, such as 10ms`,
		"ops/s>10000":  `objective "ops/s>10000" limits throughput, which is what is looked for; limit a latency, such as p99<10ms`,
		"ops/s < 1000": `objective "ops/s < 1000" limits throughput, which is what is looked for; limit a latency, such as p99<10ms`,
	} {
		_, err := ParseSLO(text)
		require.Error(t, err, "%q", text)
		require.Equal(t, want, err.Error(), "%q", text)
		require.True(t, errors.As(err, new(*UsageError)), "%q: %v, want %s", text, err, want)
	}
}

func TestRoundRate(t *testing.T) {
	for rate, want := range map[float64]float64{1234.5: 1230, 0.012345: 0.0123, 12.345: 12.3, 99950: 100000, 500: 500} {
		assert.Equal(t, want, RoundRate(rate), "%v", rate)
	}
}
