package setting

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestSizesAsPeopleTypeThem(t *testing.T) {
	for text, want := range map[string]Size{
		"4mb": 4e6, "4Mb": 4e6, "4 kb": 4000, "4Mi": 4 << 20, "4mib": 4 << 20, "1.5 GIB": 3 << 29, "64ki": 64 << 10,
		"512b": 512, "512 bytes": 512, "1e3": 1000,
	} {
		got, err := ParseSize(text)
		assert.NoError(t, err, text)
		assert.Equal(t, want, got, text)
	}
	for _, text := range []string{"4k", "4M", "4i", "4Mbit", "4MB/s", "1,024", "1 024", "4 M B"} {
		_, err := ParseSize(text)
		assert.Error(t, err, text)
	}
}

func TestRatesAsPeopleTypeThem(t *testing.T) {
	for text, want := range map[string]Rate{
		"1gbps": 125e6, "1 Gbps": 125e6, "941 Mbits/sec": 941e6 / 8, "9.41 Gbits/sec": 9.41e9 / 8, "100mbit": 100e6 / 8,
		"1GBit/s": 125e6, "8Mibit/s": 1 << 20, "100 MB/sec": 100e6, "100mB/s": 100e6,
	} {
		got, err := ParseRate(text)
		assert.NoError(t, err, text)
		assert.Equal(t, want, got, text)
	}
	// The MBytes of iperf3 are binary, and the 100M of Kubernetes are bits.
	for _, text := range []string{
		"100mb/s", "100Mb/s", "100mb", "100b/s", "100MBps", "1GBPS", "100M", "100Mi", "100Mi/s", "112 MBytes/sec",
	} {
		_, err := ParseRate(text)
		assert.Error(t, err, text)
	}
}

func TestDurationsAsPeopleTypeThem(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "10ms": 10 * time.Millisecond, "10 ms": 10 * time.Millisecond, "0.5 ms": 500 * time.Microsecond,
		"50 µs": 50 * time.Microsecond, "30sec": 30 * time.Second, "1 min 30 s": 90 * time.Second, "1m30s": 90 * time.Second,
	} {
		got, err := ParseDuration(text)
		assert.NoError(t, err, text)
		assert.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "10", "ms", "1 000 ms", "1,5 s", "1 m s", "10M", "2 days"} {
		_, err := ParseDuration(text)
		assert.Error(t, err, text)
	}
}

func TestFractionOfAByteIsRejected(t *testing.T) {
	for _, text := range []string{"1.024", "1.000", "2.5B"} {
		_, err := ParseSize(text)
		assert.Error(t, err, text)
	}
}
