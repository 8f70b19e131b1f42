package page_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
)

const fitsWindow = `document.documentElement.scrollWidth <= innerWidth`

// referencePage has flame graphs, a sequence diagram, charts and folds.
func referencePage(t *testing.T) string {
	t.Helper()
	r, err := all.Load(reporttest.ReferenceRun)
	require.NoError(t, err)
	return htmlOf(t, page.Full(r))
}

func htmlOf(t *testing.T, d doc.Document) string {
	t.Helper()
	var html strings.Builder
	require.NoError(t, d.WriteHTML(&html))
	return html.String()
}

func pageOf(t *testing.T, blocks ...doc.Block) string {
	t.Helper()
	return htmlOf(t, doc.Document{Sections: []doc.Section{{Blocks: blocks}}})
}

// wideTable compares variants that have long names.
func wideTable() doc.Table {
	table := doc.Table{Columns: slices.Concat(
		doc.TextColumns("variant"), doc.NumberColumns("small puts, ops/s"), doc.TextColumns(""),
		doc.NumberColumns("change", "95% CI"), doc.VerdictColumn("advice"),
		doc.NumberColumns("p50", "p99", "leader CPU per put"),
	)}
	table.AddRow("baseline", "18.5k", "", "inconclusive", "", "", "16.2 ms", "16.3 ms", "50.4 µs")
	table.AddRow("MaxCommittedSizePerReady=64MiB MaxSizePerMsg=2MiB snapshot-catchup-entries=40000",
		"25.7k", doc.Bar(1, 1, 20), "+39%", "[+17%, +65%]", "avoid", "12.1 ms", "12.3 ms", "90.1 µs")
	return table
}

// The page is at most five screens tall and never wider than the window, and only on a phone does a table scroll.
// A row expands when it is clicked, or when the URL's fragment names it.
func TestChromium(t *testing.T) {
	b := startBrowser(t)
	for name, r := range map[string]*report.Report{
		"topology": reporttest.TopologyReport(), "chunk-size": reporttest.ChunkSizeReport(),
	} {
		for _, width := range []int{desktop, 500} {
			b.open(reporttest.RenderHTML(t, r), width)
			if width == desktop {
				b.check(`document.documentElement.scrollHeight <= 5 * innerHeight`, name)
			}
			b.check(`const [details] = all("tr.more"); details.offsetHeight === 0`, "%s at %d is collapsed", name, width)
			b.check(`details.previousElementSibling.querySelector("summary").click(); details.offsetHeight > 300`,
				"%s at %d expands", name, width)
			b.check(fitsWindow, "%s at %d", name, width)
			b.check(`location.hash = "v02"; all("#v02")[0].closest("tr").nextElementSibling.offsetHeight > 300`,
				"%s at %d follows a link", name, width)
			b.check(`all("tr details").forEach(row => { row.open = true });
				all(".more > td > *").every(box => box.offsetWidth < innerWidth)`, "%s at %d has wide details", name, width)
			if width == desktop {
				b.check(`all(".scroll").every(box => box.scrollWidth <= box.clientWidth)`, "%s scrolls", name)
			}
		}
	}
}

// The name of a row, its change and its verdict appear once and need no scrolling, however wide the table is.
func TestChromiumShowsChangesAndVerdicts(t *testing.T) {
	b := startBrowser(t)
	for _, width := range []int{desktop, phone} {
		b.open(pageOf(t, wideTable()), width)
		b.eval(`const [box] = all(".scroll");
			const isInBox = e => e.getBoundingClientRect().right <= box.getBoundingClientRect().right;
			const shown = text => all("*", box).filter(e => e.textContent === text && e.offsetWidth > 0)`)
		for _, text := range []string{"baseline", "inconclusive", "+39%", "avoid"} {
			b.check(`shown("`+text+`").length === 1 && shown("`+text+`").every(isInBox)`, "%s at %d", text, width)
		}
		b.check(`all("tbody th").every(name => name.scrollWidth <= name.clientWidth)`, "a name overflows at %d", width)
		assert.Equal(t, width == desktop, b.eval(`all(".bar")[0].checkVisibility()`), "the bar at %d", width)
	}
}

// On a phone, a command is on the screen, breaks only between its flags, and is copied as one line.
func TestChromiumKeepsFlagsWhole(t *testing.T) {
	const flag = "--preset hashicorp-raft"
	command := "raftbench run " + strings.Repeat(flag+" ", 5) + "--out " + strings.Repeat("directory/", 8)
	b := startBrowser(t)
	for width := 320; width <= 420; width += 20 {
		b.open(pageOf(t,
			doc.Commands{Items: []doc.Command{{Purpose: "Explain", Line: command}}},
			doc.Conclusions{{Text: command, Command: command}},
			doc.Note{Severity: doc.Warning, Items: []string{command}},
			doc.Paragraph{Text: command},
		), width)
		b.check(fitsWindow, "at %d", width)
		linesOfFlags := b.eval(`const lines = [];
			while (find("` + flag + `")) {
				lines.push(new Set([...getSelection().getRangeAt(0).getClientRects()].map(r => r.top)).size);
			}
			lines.join("")`)
		assert.Equal(t, strings.Repeat("1", 5*5), linesOfFlags, "at %d", width)
		assert.Equal(t, command, b.eval(`getSelection().selectAllChildren(all("code")[0]); getSelection().toString()`))
	}
}

// The page starts with large numbers, and its flame graph zooms in and out although the page has no script.
func TestChromiumFlameGraph(t *testing.T) {
	b := startBrowser(t)
	b.open(referencePage(t), phone)
	b.check(`const [number] = all(".stats .value");
		number.offsetTop < all("main p")[0].offsetTop && parseFloat(getComputedStyle(number).fontSize) > 24`, "leads")

	b.eval(`const [root, ...boxes] = all("label", all(".frames")[0]);
		const share = frame => 100 * frame.offsetWidth / root.offsetWidth;
		const isToScale = () => boxes.every(frame => Math.abs(share(frame) - parseFloat(frame.title)) < 1);
		const narrow = boxes.findLast(frame => share(frame) < 2);
		const isLabeled = () => getComputedStyle(narrow.querySelector("b")).opacity === "1"`)
	b.check(`isToScale()`, "to scale")
	b.check(`new Set(boxes.map(frame => getComputedStyle(frame).backgroundColor)).size > 5`, "colored")
	b.check(`!isLabeled()`, "uncluttered")
	b.check(`narrow.click(); share(narrow) === 100 && isLabeled() && share(boxes[0]) === 0`, "zoomed")
	b.check(`getComputedStyle(narrow, "::after").content !== "none"`, "detailed")
	b.check(`root.click(); isToScale()`, "restored")
	b.check(fitsWindow)
}

// One arrow key visits every frame, and the other goes back through the top-level stacks without entering them.
func TestChromiumKeyboardReachesEveryFrame(t *testing.T) {
	root := chart.Frame{Label: "all", Samples: 3}
	for _, name := range []string{"a", "b", "c"} {
		callees := []chart.Frame{{Label: name + "1", Samples: 1}}
		root.Callees = append(root.Callees, chart.Frame{Label: name, Samples: 1, Callees: callees})
	}
	b := startBrowser(t)
	b.open(pageOf(t, doc.Charts{&chart.FlameGraph{Root: root}}), desktop)
	b.press("Tab")
	for _, tt := range []struct{ key, want string }{{"ArrowDown", "a a1 b b1 c c1"}, {"ArrowUp", "c b a all"}} {
		for want := range strings.FieldsSeq(tt.want) {
			b.press(tt.key)
			assert.Equal(t, want, b.eval(`all(":checked + b")[0].textContent`), tt.key)
			b.check(`all("label:has(:checked)")[0].offsetWidth === all("label")[0].offsetWidth`, "%s is zoomed", want)
		}
	}
}

// A page prints within browserTimeout, with everything that a screen shows only after a click or by scrolling.
func TestChromiumPrintsWholePages(t *testing.T) {
	b := startBrowser(t)
	b.call("Emulation.setEmulatedMedia", params{"media": "print"})
	for name, html := range map[string]string{
		"reference":  referencePage(t),
		"chunk-size": htmlOf(t, page.Full(reporttest.ChunkSizeReport())),
		"wide":       pageOf(t, doc.Fold{Blocks: []doc.Block{wideTable(), doc.Code(strings.Repeat("long ", 100))}}),
	} {
		b.open(html, paper)
		assert.NotEmpty(t, b.call("Page.printToPDF", params{})["data"], name)
		b.check(fitsWindow, name)
		for problem, elements := range map[string]string{
			"hidden": `all("details > *, .more, td:not(.expandable td), .frames label").filter(e => !e.checkVisibility())`,
			"cut off": `all(".scroll, pre, .frames").filter(e =>
				e.scrollWidth > e.clientWidth + 1 || e.scrollHeight > e.clientHeight + 1)`,
			"overlaps at the end of a page": `all("figure, .panel").filter(e => getComputedStyle(e).display === "grid")`,
		} {
			assert.Empty(t, b.eval(elements+`.map(e => e.textContent.slice(0, 40))`), "%s: %s", name, problem)
		}
	}
}

// On paper, the rows of a table are together, and the details of each follow below its name. A screen has one table.
func TestChromiumPrintsATableBeforeItsDetails(t *testing.T) {
	b := startBrowser(t)
	b.open(htmlOf(t, page.Full(reporttest.ChunkSizeReport())), paper)
	b.eval(`const shown = selector => all("[aria-labelledby=variants] " + selector).filter(e => e.checkVisibility());
		const rows = () => shown("tr:has(> td.number)").filter(row => row.lastElementChild.checkVisibility());
		const topOf = e => e.getBoundingClientRect().top`)
	onScreen := b.eval(`rows().map(row => row.textContent).join()`)
	b.check(`rows().length > 5 && rows().length === all(".more", all("[aria-labelledby=variants]")[0]).length`)

	b.call("Emulation.setEmulatedMedia", params{"media": "print"})
	assert.Equal(t, onScreen, b.eval(`rows().map(row => row.textContent).join()`))
	b.check(`topOf(rows().at(-1)) - topOf(rows()[0]) < innerHeight`, "the table fits on a page")
	b.check(`shown(".more").length === rows().length && topOf(shown(".more")[0]) > topOf(rows().at(-1))`, "details follow")
	b.check(`shown(".more").every((details, i) =>
		details.previousElementSibling.innerText.trim() === rows()[i].firstElementChild.innerText)`, "details are named")
	b.check(`!document.body.innerText.includes("Expand a row")`)
}
