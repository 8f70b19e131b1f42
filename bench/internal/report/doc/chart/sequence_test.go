package chart

import (
	"encoding/xml"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// busyPanel has n requests of 100 µs in one second, each with a message and a bar.
func busyPanel(n int) Panel {
	p := Panel{To: time.Second, Lifelines: make([]Lifeline, 2)}
	p.Focus = Interval{Kind: Kind{Name: "put"}, End: time.Second}
	for i := range n {
		start := time.Second * time.Duration(i) / time.Duration(n)
		of := func(name string) Interval {
			return Interval{Kind: Kind{Name: name}, Start: start, End: start + 100*time.Microsecond, Tooltip: "<" + name}
		}
		p.Requests = append(p.Requests, of("put"))
		p.Arrows = append(p.Arrows, Arrow{Interval: of("append"), To: 1})
		p.Lifelines[1].Bars = append(p.Lifelines[1].Bars, of("fsync"))
	}
	return p
}

func panelHTML(p Panel) string { return string((&Sequence{Panels: []Panel{p}}).HTML()) }

func TestSequenceDrawsEveryMarkInRange(t *testing.T) {
	p := busyPanel(20)
	p.To /= 2
	page := panelHTML(p)
	for _, name := range []string{"put", "append", "fsync"} {
		assert.Equal(t, 10, strings.Count(page, "<title>&lt;"+name), name)
		assert.Equal(t, 1, strings.Count(page, name+"</li>"), "key of %s", name)
	}
	assert.NotContains(t, page, "thinned out")
	assert.NotContains(t, page, "faded", "nothing stands out")
	assert.Contains(t, page, ">100 ms<")
}

func TestSequenceMergesTheMostNumerousKindAndSaysSo(t *testing.T) {
	p := busyPanel(2000)
	vote := Arrow{Interval: Interval{Kind: Kind{Name: "vote"}, Tooltip: "vote"}, To: 1}
	p.Arrows = append(p.Arrows, vote, vote)
	page := panelHTML(p)
	assert.LessOrEqual(t, strings.Count(page, `class="arrow`), maxArrows)
	assert.Equal(t, 2, strings.Count(page, "<title>vote"))
	assert.Contains(t, page, "thinned out")
	assert.Contains(t, page, "stroke-dasharray")
}

func TestSequenceSamplesConcurrentRequestsAndSaysSo(t *testing.T) {
	p := busyPanel(0)
	for range 255 {
		p.Requests = append(p.Requests, p.Focus)
	}
	page := panelHTML(p)
	assert.Contains(t, page, "thinned out")
	assert.Equal(t, maxRequestRows-1, strings.Count(page, `class="span request`))
}

func TestSequenceFadesAllButThePath(t *testing.T) {
	p := busyPanel(2000)
	own := &p.Arrows[1000]
	own.Kind.Marked, own.Tooltip = true, "own"
	p.Requests[0].Kind = Kind{Name: "get", Style: "c6"}
	p.Steps = []Step{{Label: "in transit", Duration: 7 * time.Millisecond, Spans: []Interval{own.Interval}}}
	page := panelHTML(p)

	faded, rest, ok := strings.Cut(page, "</g>")
	require.True(t, ok)
	assert.Contains(t, faded, "&lt;append")
	assert.Regexp(t, `class="arrow  marked"[^>]*><title>own<`, rest, "it is not merged with its neighbors")
	assert.Equal(t, 1, strings.Count(rest, `class="arrow`))
	assert.NotContains(t, rest, "&lt;fsync")
	assert.Contains(t, rest, `class="span request c6"`)
	assert.Equal(t, 1, strings.Count(page, "append</li>"))
	assert.Regexp(t, `>7 ms</text>\s*<text[^>]*>in transit<`, page)
}

func TestSequenceImageIsValidXML(t *testing.T) {
	var svg strings.Builder
	img := Image{Sequence: &Sequence{Panels: []Panel{busyPanel(2000), {}}}}
	require.NoError(t, img.WriteSVG(&svg))
	require.NoError(t, xml.Unmarshal([]byte(svg.String()), new(struct{})))
	assert.Contains(t, svg.String(), "thinned out")
	assert.Contains(t, svg.String(), ">fsync</text>")
	assert.NotContains(t, svg.String(), "NaN")
}
