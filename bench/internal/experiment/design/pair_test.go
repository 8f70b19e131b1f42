package design_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
)

func TestDeclaredPairs(t *testing.T) {
	const variants = "conns=1 tls=off; conns=2 tls=on; conns=2 tls=off; conns=1 tls=on"
	for name, tt := range map[string]struct {
		pair design.Pair
		want []results.Pair
	}{
		"the sides differ in nothing else": {
			pair: design.Pair{Axis: "conns", From: "1", To: "2"},
			want: []results.Pair{{Baseline: "v01", Variant: "v03"}},
		},
		"both sides have a required value": {
			pair: design.Pair{Axis: "conns", From: "1", To: "2", Where: map[string]string{"tls": "on"}},
			want: []results.Pair{{Baseline: "v04", Variant: "v02"}},
		},
		"a side is missing": {pair: design.Pair{Axis: "conns", From: "1", To: "3"}},
	} {
		d := plan(design.Question{Pairs: []design.Pair{tt.pair}}, variants)
		assert.Equal(t, tt.want, d.Groups[0].Pairs, name)
	}
}

func TestCountChanges(t *testing.T) {
	for name, tt := range map[string]struct {
		group string // of which the first two are compared
		want  int
	}{
		"independent settings":         {group: "a=1 b=1; a=2 b=2; a=1 b=2; a=2 b=1", want: 2},
		"settings that vary together":  {group: "a=1 b=1; a=2 b=2", want: 1},
		"the first follows the second": {group: "a=1 b=1; a=2 b=2; a=2 b=3", want: 1},
		"the second follows the first": {group: "a=1 b=1; a=2 b=2; a=3 b=2", want: 1},
		"a strategy and its part": {
			group: "batching=greedy linger=0s; batching=linger linger=1ms; batching=linger linger=2ms; " +
				"batching=none linger=0s",
			want: 1,
		},
	} {
		variants, axes := parse(tt.group)
		var group []*results.Variant
		for _, v := range variants {
			group = append(group, v.Variant)
		}
		assert.Equal(t, tt.want, design.CountChanges(axes, group, group[0], group[1]), name)
		assert.Equal(t, tt.want, design.CountChanges(axes, group, group[1], group[0]), "%s, reversed", name)
	}
}
