package answer_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
)

func TestCurveFindsItsPoints(t *testing.T) {
	c := answer.Curve{Points: []answer.CurvePoint{{Variant: "a"}, {Variant: "b"}}}
	assert.Same(t, &c.Points[0], c.Point("a"))
	assert.Same(t, &c.Points[1], c.Point("b"))
	assert.Nil(t, c.Point("c"))
	assert.True(t, c.Covers([]string{"b", "a"}))
	assert.False(t, c.Covers([]string{"a", "c"}))
}
