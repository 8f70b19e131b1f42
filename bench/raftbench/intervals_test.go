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
