package raftbench

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
)

func TestFractionsAcceptPercent(t *testing.T) {
	for name, needs := range map[string]string{
		"link-loss":             "--link-delay 1ms ",
		"link-loss@2":           "--link-delay 1ms ",
		"read-ratio":            "--op mixed ",
		"scan-ratio":            "--op mixed ",
		"insert-ratio":          "--op mixed ",
		"rmw-ratio":             "--op mixed ",
		"large-value-ratio":     "--large-value-size 1KiB ",
		"value-compressibility": "",
	} {
		for _, args := range []string{"--set " + name + "=0.7%", "--preset " + experimentFile(t, name+": 0.7%\n")} {
			assert.Equal(t, "0.007", firstVariant(t, experiment.PlainLoad, needs+args).Config[name], args)
		}
	}
	code, _, stderr := raftbench(t.Context(), "run", "--rate", "5%")
	assert.Equal(t, exitUsage, code)
	assert.Contains(t, stderr, `rate="5%" is not a number`)
}

func TestBandwidthsKeepTheirUnit(t *testing.T) {
	for args, want := range map[string]string{
		"--nic-bandwidth 1Gbit/s":                      "nic-bandwidth=1Gbit/s",
		"--nic-bandwidth 125MB/s":                      "nic-bandwidth=125MB/s",
		"--link-bandwidth 2.5Gbps":                     "link-bandwidth=2500Mbit/s",
		"--set link-bandwidth@3=1Gbps":                 "link-bandwidth@3=1Gbit/s",
		"--preset three-zones":                         "nic-bandwidth=10Gbit/s",
		"--preset three-zones --nic-bandwidth 125MB/s": "nic-bandwidth=125MB/s",
		"--link-bandwidth 1Gbit/s,50MB/s":              "link-bandwidth=1Gbit/s",
	} {
		key, value, _ := strings.Cut(want, "=")
		assert.Equal(t, value, firstVariant(t, experiment.PlainLoad, args).Config[key], args)
	}
}

func TestBandwidthsInDifferentUnitsAreEqual(t *testing.T) {
	_, _, stderr := raftbench(t.Context(), "run", "--link-bandwidth", "1Gbit/s,125MB/s")
	assert.Contains(t, stderr, "link-bandwidth=125MB/s is the same as link-bandwidth=1Gbit/s")

	m, _ := meaningOf(t, experimentFile(t,
		"name: x\nvary: {link-bandwidth: [1Gbit/s, 50MB/s]}\nbaseline: {link-bandwidth: 125MB/s}\n"))
	require.Empty(t, m.problem)
	assert.True(t, m.run.Variants[0].Baseline)
}
