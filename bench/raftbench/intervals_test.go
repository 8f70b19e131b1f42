package raftbench

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/load"
)

func TestIntervalRowShowsTheMaximumOfAnyRequests(t *testing.T) {
	iv := load.Interval{Length: time.Second}
	assert.Equal(t, []string{"1s", "0", "–", "–", "–", "0"}, strings.Fields(formatInterval(&iv)))
	iv.Operations = 2
	iv.Max = 300 * time.Millisecond
	assert.Equal(t, []string{"1s", "2", "–", "–", "300.00", "0"}, strings.Fields(formatInterval(&iv)))
}

func TestBriefPlainLoadHasEnoughIntervalsForCharts(t *testing.T) {
	for args, want := range map[string]string{
		"":                  "1s",
		"-d 5s":             "1s",
		"-d 4s":             "500ms",
		"-d 4s --rate 2000": "500ms",
		"-d 2s":             "200ms",
		"-d 500ms":          "100ms",
		"-d 100ms":          "50ms",
		experimentFile(t, "name: x\nmeasure: {duration: 2s, interval: 1s}\n"): "1s",
	} {
		m, _ := meaningOf(t, args)
		assert.Equal(t, want, m.measure.SeriesInterval().String(), args)
	}
}
