package page_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
)

// A run in which every string tries to inject code yields a page without active content.
func TestInjection(t *testing.T) {
	const attack = `"><script>alert(1)</script><img src=x onerror=alert(2)>'` +
		"`{{.}}</style></svg></title>javascript:alert(3)"
	r := reporttest.ChunkSizeReport()
	run := r.Run
	run.ID = attack
	run.Experiment.Name = attack
	run.Experiment.Question = attack
	run.Experiment.Source = attack
	run.Experiment.Axes = append(run.Experiment.Axes, attack)
	run.Request = request.Request{Program: attack}.WithSetting(attack, attack)
	run.Environment.CPU = attack
	run.Skipped = []results.Skipped{{Params: map[string]string{attack: attack}, Reason: attack}}
	for i := range run.Trials {
		trial := &run.Trials[i]
		trial.Problem = attack
		trial.Violations = []string{attack}
		trial.ErrorsByCode = map[string]uint64{attack: 1}
		trial.Processes[attack] = results.Process{CPUS: 1}
		trial.Events = []results.Event{{Description: attack, Action: eventscript.Action(attack)}}
		trial.Profiles = []string{"javascript:alert(4)", "//example.com/x", attack, attack + "/cpu.pb.gz"}
	}
	r.Summary.Warnings = []warning.Warning{warning.TargetNote.New("note", attack)}
	for i := range r.Summary.Variants {
		v := &r.Summary.Variants[i]
		v.Variant.Params[attack] = fmt.Sprint(attack, i%2)
		v.Variant.Params["chunking"] += attack
		v.Variant.Name = attack
		v.Key = param.Key{{Name: attack, Value: attack}}
		v.Name = attack
		r.ComparisonOf(v.Variant.ID).Verdict = attack
		v.Error = attack
	}
	for i := range r.Answer.Results {
		result := &r.Answer.Results[i]
		result.Conditions = map[string]string{attack: attack}
		result.Attribution = &answer.Attribution{Slower: "v01", Faster: "v02", Stage: "write/" + attack}
	}

	page := reporttest.RenderHTML(t, r)
	assert.Empty(t, reporttest.ActiveContent(t, page))
	assert.Contains(t, page, "&lt;script&gt;alert(1)", "the strings must be escaped, not dropped")
}

// The page is self-contained, has no broken references, and is accessible to screen readers.
func TestHTML(t *testing.T) {
	reference, err := all.Load(reporttest.ReferenceRun) // has histograms
	require.NoError(t, err)
	for name, r := range map[string]*report.Report{
		"topology": reporttest.TopologyReport(), "chunk-size": reporttest.ChunkSizeReport(), "reference": reference,
	} {
		t.Run(name, func(t *testing.T) {
			page := reporttest.RenderHTML(t, r)
			assert.Empty(t, reporttest.ActiveContent(t, page))

			var ids, references []string
			detailRows := 0
			for _, n := range reporttest.Elements(t, page) {
				if id := reporttest.Attribute(n, "id"); id != "" {
					assert.NotContains(t, ids, id, "duplicate id")
					ids = append(ids, id)
				}
				references = append(references, strings.Fields(reporttest.Attribute(n, "aria-labelledby"))...)
				switch {
				case n.Data == "svg" && reporttest.Attribute(n, "aria-hidden") != "true":
					assert.Equal(t, "img", reporttest.Attribute(n, "role"), "a visible svg must be an image with a title")
				case n.Data == "th":
					assert.NotEmpty(t, reporttest.Attribute(n, "scope"), "a th needs a scope")
				case n.Data == "tr" && reporttest.Attribute(n, "class") == "more":
					detailRows++
				case n.Data == "path":
					assert.NotRegexp(t, "NaN|Inf", reporttest.Attribute(n, "d"))
				}
			}
			assert.Subset(t, ids, references)
			assert.Equal(t, len(r.Run.Variants), detailRows)
		})
	}
}

// The page of one load has no table of variants and no baseline, and points from its numbers to its
// warnings.
func TestPageOfPlainLoad(t *testing.T) {
	r, err := all.Load(reporttest.ReferenceRun)
	require.NoError(t, err)
	trial := *r.Run.TrialsOf("v01", results.TrialMeasured)[0]
	trial.LeaderProfile = r.Run.TrialsOf("v01", results.TrialProfile)[0].LeaderProfile
	r.Run.Trials = []results.Trial{trial}
	r.Run.Variants = r.Run.Variants[:1]
	runtest.Plan(r.Run, design.Question{Kind: results.RunLoad})
	r.Run.Warnings.Add(warning.TargetNote.New("note", "noisy"))
	all.Analyze(r)

	throughput := r.Findings.Stats[0].Value
	assert.Contains(t, reporttest.Unwrap(reporttest.RenderText(t, r)), "Throughput "+throughput+" ops/s")
	page, _, _ := strings.Cut(reporttest.RenderHTML(t, r), `id="checks"`)
	for _, want := range []string{
		throughput + " <small>ops/s", `href="#checks"`, "Throughput over time", "Flame graph of the leader<",
	} {
		assert.Contains(t, page, want)
	}
	assert.NotRegexp(t, `baseline|class="variants"`, page)
}

// openInBrowser opens a page in headless Chromium and returns the DOM after its scripts have run.
func openInBrowser(t *testing.T, document, windowSize string) string {
	t.Helper()
	browser := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			browser = path
			break
		}
	}
	if browser == "" {
		t.Skip("Chromium is not on the PATH")
	}

	file := filepath.Join(t.TempDir(), page.HTMLFile)
	require.NoError(t, os.WriteFile(file, []byte(document), 0o600))
	cmd := exec.CommandContext(t.Context(), browser,
		"--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--enable-logging=stderr",
		"--user-data-dir="+t.TempDir(), "--window-size="+windowSize, "--dump-dom", "file://"+file)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	dom, err := cmd.Output()
	require.NoError(t, err, "%s: %s", browser, &stderr)
	assert.NotContains(t, stderr.String(), "CONSOLE")
	return string(dom)
}

// In a browser, the page is at most five screens tall and never wider than the window, and no table
// needs scrolling. A row expands when it is clicked, or when the URL's fragment names it.
func TestChromium(t *testing.T) {
	testutil.SkipIfShort(t)
	const probe = `<script>addEventListener("load", () => {
  const found = document.body.dataset;
  const details = document.querySelector("tr.more");
  found.height = document.documentElement.scrollHeight;
  found.collapsed = details.offsetHeight === 0;
  details.previousElementSibling.querySelector("summary").click();
  found.expanded = details.offsetHeight > 300;
  found.overflows = document.documentElement.scrollWidth > innerWidth;
  location.hash = "v02";
  found.linked = document.getElementById("v02").closest("tr").nextElementSibling.offsetHeight > 300;
  document.querySelectorAll("tr details").forEach(row => { row.open = true });
  found.scrolls = [...document.querySelectorAll(".scroll")].some(box => box.scrollWidth > box.clientWidth);
});</script>`
	const desktop = "1400,900"
	for name, r := range map[string]*report.Report{
		"topology": reporttest.TopologyReport(), "chunk-size": reporttest.ChunkSizeReport(),
	} {
		page := strings.Replace(reporttest.RenderHTML(t, r), "<body>", "<body>"+probe, 1)
		for _, window := range []string{desktop, "500,900"} {
			body := regexp.MustCompile(`<body[^>]*>`).FindString(openInBrowser(t, page, window))
			for _, want := range []string{
				`data-collapsed="true"`, `data-expanded="true"`, `data-linked="true"`,
				`data-overflows="false"`, `data-scrolls="false"`,
			} {
				assert.Contains(t, body, want, "%s at %s", name, window)
			}
			if window == desktop {
				height, err := strconv.Atoi(regexp.MustCompile(`data-height="(\d+)"`).FindStringSubmatch(body)[1])
				require.NoError(t, err)
				assert.LessOrEqual(t, height, 5*900, name)
			}
		}
	}
}

// In a browser, the verdict of a row appears once and needs no scrolling, however wide its table is.
func TestChromiumShowsVerdicts(t *testing.T) {
	testutil.SkipIfShort(t)
	const probe = `<script>addEventListener("load", () => {
  const box = document.querySelector(".scroll");
  const shown = [...box.querySelectorAll("*")].filter(e => e.textContent === "avoid" && e.offsetWidth > 0);
  document.body.dataset.visible = shown.length === 1 &&
    shown[0].getBoundingClientRect().right <= box.getBoundingClientRect().right;
});</script>`
	table := doc.Table{Columns: slices.Concat(
		doc.TextColumns("variant"), doc.NumberColumns("a", "b", "c", "d", "e"), doc.VerdictColumn("advice"),
	)}
	table.AddRow(slices.Concat([]string{"none"}, slices.Repeat([]string{"[-45%, -23%]"}, 5), []string{"avoid"})...)
	page := reporttest.Render(t, doc.Document{Intro: []doc.Block{table}}.WriteHTML)
	for _, window := range []string{"1400,900", "500,900"} {
		dom := openInBrowser(t, strings.Replace(page, "<body>", "<body>"+probe, 1), window)
		assert.Equal(t, `<body data-visible="true">`, regexp.MustCompile(`<body[^>]*>`).FindString(dom), window)
	}
}

// In a browser, the page starts with large numbers, and its flame graph zooms in and out although
// the page has no script.
func TestChromiumFlameGraph(t *testing.T) {
	testutil.SkipIfShort(t)
	const probe = `<script>addEventListener("load", () => {
  const found = document.body.dataset;
  const number = document.querySelector(".stats .value");
  found.leads = number.offsetTop < document.querySelector("main p").offsetTop &&
    parseFloat(getComputedStyle(number).fontSize) > 24;
  const [root, ...frames] = document.querySelector(".frames").querySelectorAll("label");
  const share = frame => 100 * frame.offsetWidth / root.offsetWidth;
  const isToScale = () => frames.every(frame => Math.abs(share(frame) - parseFloat(frame.title)) < 1);
  found.scaled = isToScale();
  found.colored = new Set(frames.map(frame => getComputedStyle(frame).backgroundColor)).size > 5;
  const narrow = frames.findLast(frame => share(frame) < 2);
  const isLabeled = () => getComputedStyle(narrow.querySelector("b")).opacity === "1";
  found.uncluttered = !isLabeled();
  narrow.click();
  found.zoomed = share(narrow) === 100 && isLabeled() && share(frames[0]) === 0;
  found.detailed = getComputedStyle(narrow, "::after").content !== "none";
  root.click();
  found.restored = isToScale();
  found.fits = document.documentElement.scrollWidth <= innerWidth;
});</script>`
	r, err := all.Load(reporttest.ReferenceRun)
	require.NoError(t, err)
	page := strings.Replace(reporttest.RenderHTML(t, r), "<body>", "<body>"+probe, 1)
	body := regexp.MustCompile(`<body[^>]*>`).FindString(openInBrowser(t, page, "500,900"))
	for check := range strings.FieldsSeq("leads scaled colored uncluttered zoomed detailed restored fits") {
		assert.Contains(t, body, "data-"+check+`="true"`)
	}
}
