package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"html"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func render(t *testing.T, f func(io.Writer) error) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, f(&b))
	return b.String()
}

func (d *Report) text(w io.Writer) error { return WriteText(w, d) }

var (
	hidden = regexp.MustCompile(`(?s)<(style|svg|details|head)\b.*?</(style|svg|details|head)>`)
	tags   = regexp.MustCompile(`<[^>]*>`)
	ends   = regexp.MustCompile(`</(p|tr|h[1-3]|li|div)>`)
)

// readable returns the words of a page above its table of variants.
func readable(page string) string {
	page, _, _ = strings.Cut(page, `<h2 id="variants"`)
	lines := strings.Split(ends.ReplaceAllString(hidden.ReplaceAllString(page, " "), "\n"), "\n")
	for i, line := range lines {
		lines[i] = strings.Join(strings.Fields(html.UnescapeString(tags.ReplaceAllString(line, " "))), " ")
	}
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), "\n") + "\n"
}

// A ratio that isn't that of the medians beside it is explained.
func TestPairing(t *testing.T) {
	d, err := Load("../../../profiles/reference") // 12.2k, 6.18k and 52 % less
	require.NoError(t, err)
	assert.Contains(t, render(t, d.text), "Differences are measured within each repetition")
	assert.Empty(t, chunkLike().pairing(), "its medians have the same ratios")
}

// TestGolden: the answer of each kind of question reads the same in the terminal, on the page and in JSON.
func TestGolden(t *testing.T) {
	asked := map[analysis.ExperimentKind]*Report{}
	for _, d := range []*Report{loaded(), chunkLike(), ranked(), systemsLike(), searched(), failedOver()} {
		asked[d.Summary.Kind] = d
	}
	require.Len(t, asked, 6, "each kind of question has a run")
	asked["how high without a rate"] = stalled()
	for question, d := range asked {
		answer := d.answers()[0].Sentence
		text, page, code := render(t, d.text), readable(render(t, d.WriteHTML)), render(t, func(w io.Writer) error { return WriteJSON(w, []*Report{d}) })
		for form, s := range map[string]string{"text": text, "page": page, "JSON": code} {
			assert.Contains(t, strings.Join(strings.Fields(s), " "), answer, "the %s of %s", form, question)
		}
		for line := range strings.Lines(text) {
			if strings.HasPrefix(line, "    ") { // of a table or below an answer
				assert.LessOrEqual(t, utf8.RuneCountInString(line), textWidth+1, line)
			}
		}
		code, _, _ = strings.Cut(code, `"variants": [`) // whose figures are in the page
		got := text + "\n--- page\n" + page + "\n--- JSON\n" + code
		path := filepath.Join("testdata", strings.ReplaceAll(string(question), " ", "-")+".txt")
		if *update {
			require.NoError(t, os.WriteFile(path, []byte(got), 0o600))
		}
		want, err := os.ReadFile(path)
		require.NoError(t, err)
		if diff := cmp.Diff(string(want), got); diff != "" {
			t.Errorf("differs from %s; read the diff, then run with -update (-want +got):\n%s", path, diff)
		}
	}
}

// A run that was cut short is a report that says so. Its folder is a word of a shell.
func TestIncomplete(t *testing.T) {
	d := chunkLike()
	planned := d.Run.TrialsPlanned
	d.Run.Complete, d.Run.Trials, d.Run.TrialsCompleted = false, d.Run.Trials[:30], 30
	short := chunkLike()
	short.Run.Complete, short.Run.Trials = false, short.Run.Trials[:8] // one block says nothing about noise
	short.Summary = analysis.Summarize(short.Run)
	assert.Regexp(t, fmt.Sprintf("the whole answer .* --repetitions %d\n", short.Run.Experiment.Repetitions), render(t, short.text))
	raw, err := json.Marshal(d.Run)
	require.NoError(t, err)
	dir := filepath.Join(t.TempDir(), "run #1")
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, results.RunFile), raw, 0o600)); err != nil {
		t.Fatal(err)
	}
	if d, err = Load(dir); err != nil {
		t.Fatal(err)
	}
	page := "view, or '" + filepath.Join(dir, HTMLFile) + "'\n"
	text := render(t, d.text)
	assert.NotContains(t, text, page, "the text names a page that is missing:\n%s", text)
	require.NoError(t, d.Save())
	if text := render(t, d.text); !strings.Contains(text, page) {
		t.Errorf("the text doesn't name the page:\n%s", text)
	}
	if b, err := os.ReadFile(filepath.Join(dir, HTMLFile)); err != nil || !strings.Contains(string(b), fmt.Sprintf("30 of %d", planned)) {
		t.Errorf("the page does not say that the run is incomplete, %v", err)
	}
}

// A run that ended before its first trial, or that has no axes, is still a report.
func TestEmptyRuns(t *testing.T) {
	one := results.Variant{ID: "v01", Name: "default", Role: results.RoleMeasured}
	for name, d := range map[string]*Report{
		"nothing":     {Run: &results.Run{}},
		"one variant": {Run: &results.Run{Variants: []results.Variant{one}}, Summary: analysis.Summary{Variants: []analysis.VariantSummary{{Variant: one}}}},
		"one that fails": {
			Run:     &results.Run{Variants: []results.Variant{one}},
			Summary: analysis.Summary{Variants: []analysis.VariantSummary{{Variant: one}}, Results: []analysis.Result{{Best: "gone"}}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, f := range []func(io.Writer) error{d.text, d.WriteHTML} {
				out := render(t, f)
				require.NotContains(t, out, "NaN", "a figure that is none:\n%s", out)
				require.NotContains(t, out, "Inf", "a figure that is none:\n%s", out)
			}
		})
	}
}

// Warnings name settings rather than IDs, and ? is explained only below one.
func TestTextExplainsItself(t *testing.T) {
	d := chunkLike()
	for i := range d.Run.Trials {
		d.Run.Trials[i].Operations = 1e6
	}
	d.Summary = analysis.Summarize(d.Run)
	out := render(t, d.text)
	require.NotContains(t, out, "too few operations", "explains what it lacks:\n%s", out)
	d.Run.Trials[0].Warn("a leader was elected in the window")
	d.Summary = analysis.Summarize(d.Run)
	out = render(t, d.text)
	assert.Contains(t, strings.Join(strings.Fields(out), " "), "chunking=raft/chunk-size=1MiB, repetition 1: a leader was elected")
	assert.NotContains(t, out, "v01")
}

func TestTextIsSafeToPrint(t *testing.T) {
	d := chunkLike()
	d.Run.Experiment.Question = "clear \x1b[2J and \u009b31m \r\n lines"
	d.Run.Variants[0].Params["chunking"] = "a|b\x07`*<script>"
	out := render(t, d.text)
	assert.False(t, strings.ContainsAny(out, "\x1b\x07\u009b\r"), "control characters reach the terminal")
}

func TestCommand(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"raftbench", "run", "quick"}, "raftbench run quick --seed 9"},
		{[]string{"raftbench", "run", "--seed", "8"}, "raftbench run --seed 9"},
		{[]string{"raftbench", "run", "quick", "--target", "http"}, "raftbench run quick --target http --seed 9"},
		{[]string{"raftbench", "run", "--out", "dir", "--out=dir", "quick"}, "raftbench run quick --seed 9"},
		{[]string{"raftbench", "run", "my file.yaml", "--set=a='b'"}, `raftbench run 'my file.yaml' '--set=a='\''b'\''' --seed 9`},
	} {
		d := &Report{Run: &results.Run{Command: c.args, Experiment: results.ExperimentInfo{Name: "quick"}}}
		assert.Equal(t, c.want, d.command("--seed", "9"))
	}
}

// The best settings of several runs are one file that compiles. It says of each whether it was
// compared.
func TestGoOfSeveralRuns(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
	quick, chunk := quickLike(), chunkLike()
	for i := range chunk.Run.Variants { // so that the runs differ in code, too
		chunk.Run.Variants[i].Config["tick"] = "20ms"
	}
	chunk.Summary.Results[0].Kind = analysis.Inconclusive
	code := render(t, func(w io.Writer) error { return WriteGo(w, []*Report{quick, chunk}) })
	path := filepath.Join(t.TempDir(), "settings.go")
	require.NoError(t, os.WriteFile(path, []byte(code), 0o600))
	out, err := exec.CommandContext(t.Context(), "go", "vet", path).CombinedOutput()
	assert.NoError(t, err, "%v: %s", err, out)
	for _, want := range []string{"\npackage settings\n", "- tick 100ms: ", "- tick 20ms: ", "var Best2 = ", ", compared: ", ", not decided\n"} {
		assert.Contains(t, code, want, "it lacks %q", want)
	}
	if t.Failed() {
		t.Log(code)
	}
}

// With several runs, as make bench prints them, each doubt names its question, and the same warning comes once.
func TestTextOfSeveralRuns(t *testing.T) {
	quick, chunk := quickLike(), chunkLike()
	quick.Summary.Warnings = []analysis.Warning{{Text: "the machine was busy"}, {Text: "v02 was not steady"}}
	chunk.Summary.Warnings = quick.Summary.Warnings[:1]
	out := render(t, func(w io.Writer) error { return WriteText(w, quick, chunk) })
	for _, want := range []string{"\n  !  Question 1: the machine was busy\n", "\n  !  Question 1: v02 was not steady\n", "\n  ok Question 2: "} {
		assert.Equal(t, 1, strings.Count(out, want), "not once %q:\n%s", want, out)
	}
}

// The commit is that of raftkv or, on another system, of raftbench.
func TestShortCommit(t *testing.T) {
	for servers, want := range map[string]string{
		"": "0123456", "etcd 3.6.5": "0123456", "89abcdef-dirty go1.26, etcd 3.6.5": "89abcdef, changed", "unknown go1.26": "unknown",
	} {
		assert.Equal(t, want, shortCommit(results.Environment{Commit: "0123456", ServerInfo: servers}), servers)
	}
}

// An answer without conditions of its own, beside others, has a name.
func TestOtherwise(t *testing.T) {
	d := &Report{Run: &results.Run{Experiment: results.ExperimentInfo{Axes: []string{"attempt-timeout"}}}}
	d.Summary.Results = []analysis.Result{{Sentence: "a"}, {Sentence: "b", Conditions: map[string]string{"attempt-timeout": "200ms"}}}
	assert.Equal(t, []answer{{Conditions: []string{"otherwise"}, Sentence: "a"}, {Conditions: []string{"attempt-timeout 200ms"}, Sentence: "b"}}, d.answers())
}

// TestCaveats: the first lines tell whether the load generator was a limit.
func TestCaveats(t *testing.T) {
	d := quickLike()
	assert.Equal(t, "No disk takes part. The load generator takes up to 28 % of the CPU.", caveats(d))
	d.Run.BackgroundCPU = 0.15
	d.Summary = analysis.Summarize(d.Run)
	d.Run.Variants[0].Config["storage"] = "wal" // a ceiling, which has none
	assert.Equal(t, "No disk takes part. All cores were busy, and the load generator took up to 28 % of that: on machines of their own, nodes do more.", caveats(d))
	d.Run.BackgroundCPU = 0.9
	assert.Contains(t, caveats(d), "All cores were busy, and other programs took 90 % of that: on a quiet machine, nodes do more.")
	for _, v := range d.Run.MeasuredVariants() {
		v.Config["rate"] = "500"
	}
	assert.Contains(t, caveats(d), "The load generator takes up to", "a clock sets the rates")
	maps.Copy(d.Run.MeasuredVariants()[0].Config, map[string]string{"storage": "wal", "sync": "never"})
	assert.NotContains(t, caveats(d), "disk", "true of some variants only")
}

// No passed check of consistency may stand below a violation and deny it.
func TestViolationIsNotDenied(t *testing.T) {
	for _, verified := range []int{100, 40} {
		d := ranked()
		trial := &d.Run.Trials[0]
		trial.AckedKeys = 100
		trial.VerifiedKeys = verified
		trial.Histories = &results.HistoryCheck{Keys: 4, Operations: 50}
		for _, format := range []func(io.Writer) error{d.text, d.WriteHTML} {
			trial.Violations = nil
			assert.Regexp(t, `(?s)read back.*linearizable`, render(t, format))
			trial.Violations = []string{"key 1 is missing"}
			out := render(t, format)
			assert.Contains(t, out, "key 1 is missing")
			assert.NotRegexp(t, `read back|linearizable`, out)
		}
	}
}

// An A/A control with a wide interval has checked nothing, even beside a narrow one. Wide comparisons are no ties.
func TestWideIntervalsAreInconclusive(t *testing.T) {
	const passed = "same settings: no difference was found"
	words := func(d *Report) string { return strings.Join(strings.Fields(render(t, d.text)), " ") }
	shake := func(d *Report, variant string) *Report {
		for i, trial := range d.Run.TrialsOf(variant, results.TrialMeasured) {
			trial.OpsPerS *= []float64{0.6, 1.1, 0.7, 1.2}[i%4]
		}
		d.Summary = analysis.Summarize(d.Run)
		return d
	}
	assert.Contains(t, words(chunkLike()), passed)
	text := words(shake(chunkLike(), "v10"))
	assert.NotContains(t, text, passed)
	assert.Contains(t, text, "! the A/A control is inconclusive")

	assert.Contains(t, words(shake(ranked(), "v04")), "Inconclusive: ")
	assert.Regexp(t, `hashicorp [\d.k]+ \(\?\)`, words(shake(systemsLike(), "v04")))
	assert.Contains(t, render(t, shake(chunkLike(), "v02").WriteHTML), "</span>inconclusive <small>")
}
