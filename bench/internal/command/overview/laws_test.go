package overview

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"html"
	"math"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/diff"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/recording"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/compare"
	"raftlab/bench/internal/testsupport/labtest"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/internal/testutil"
	"raftlab/internal/xslices"
)

// Every output of a run has the same pair and the same verdict. The law takes the answer from results.json,
// and reads all other outputs as a user would. It is in this package because the overview is one of them.
func TestOutputsHaveOneAnswer(t *testing.T) {
	const measure = "\nmeasure: {repetitions: 4, slices: long}"
	experiments := []struct {
		name, source, part string
		rareSeeds          []uint64 // which reach cases that the usual ones miss
	}{
		{name: "values", source: "vary: {conns: [1, 2, 3, 4]}\nbaseline: {conns: 2}" + measure},
		{name: "two settings", source: "vary: {conns: [1, 2], gogc: [100, 200]}" + measure},
		{name: "two loads", source: "vary: {clients: [8, 9], conns: [1, 2, 3]}" + measure},
		{name: "six loads", source: "vary: {clients: [4, 5, 6, 7, 8, 9], conns: [1, 2]}" + measure},
		{
			name: "a mix", source: "fixed: {large-value-size: 64KiB, rate: 500}\nvary: {conns: [1, 2, 3]}" + measure,
			rareSeeds: []uint64{1191569801},
		},
		{name: "guarantees", source: "vary: {nodes: [3, 5, 7]}" + measure},
		{name: "descriptive", source: "vary: {conns: [1, 2, 3]}\ndescriptive: true\npairs: [{conns: [2, 3]}]" + measure},
		{name: "batching", source: "batching-short", part: batchingID, rareSeeds: []uint64{2071478071}},
		{name: "appends", source: "append-size-short", part: "append-size", rareSeeds: []uint64{71430091}},
		{name: "chunking", source: "chunking-short", part: chunkingID, rareSeeds: []uint64{3175198641}},
		{name: "limits", source: "message-limit-short", part: messageLimitID},
		{name: "chunk sizes", source: "chunk-size-short", part: chunkSizeID, rareSeeds: []uint64{3065850856}},
		{name: "mixed sizes", source: "mixed-sizes-short", part: "mixed-sizes"},
	}
	seeds := testutil.SeedsFrom(0, 8)
	if testing.Short() {
		seeds = seeds[:1]
	}
	for _, e := range experiments {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			testutil.ForSeeds(t, slices.Concat(seeds, e.rareSeeds), 200, func(t *testing.T, seed uint64) {
				t.Parallel()
				o := readOutputs(t, recordRandomRun(t, e.source, seed))
				o.checkAnswer(t)
				o.checkConclusions(t)
				o.checkTables(t)
				o.checkCSV(t)
				o.checkDiagramAndProfiles(t)
				if e.part != "" {
					o.checkOverview(t, e.part)
				}
				if e.name == "two loads" || e.name == "a mix" {
					checkCompare(t, o.report, readOutputs(t, recordRandomRun(t, e.source, seed+1)).report)
				}
			})
		})
	}
}

// behavior is how the trials of a variant turn out.
type behavior struct {
	opsPerS, tailMs, noise float64
	fails                  bool
}

// recordRandomRun carries out an experiment in a lab whose variants win, lose, scatter and fail at random, and
// returns its directory. The baseline fails under every third seed.
func recordRandomRun(t *testing.T, source string, seed uint64) string {
	t.Helper()
	runner := labtest.NewRunner(t, compare.Study{}, source)
	random := rand.New(rand.NewPCG(seed, 1))
	draw := func(values ...float64) float64 { return values[random.IntN(len(values))] }
	behaviors := map[string]behavior{} // an A/A control behaves like its original
	for _, v := range runner.Matrix.Measured() {
		behaviors[fmt.Sprint(v.Params)] = behavior{
			opsPerS: draw(2000, 7000, 9500, 10000, 10000, 10000, 15000),
			tailMs:  draw(10, 10, 10, 10, 4, 40),
			noise:   draw(0.003, 0.003, 0.003, 0.15),
			fails:   seed%3 == 2 && v.ID == runner.Matrix.Design.Groups[0].Baseline || random.IntN(30) == 0,
		}
	}

	l := labtest.Lab{Dir: t.TempDir(), Complete: func(j lab.Job, trial *results.Trial) {
		b := behaviors[fmt.Sprint(j.Variant.Params)]
		scatter := func(x float64) float64 { return x * math.Exp(b.noise*random.NormFloat64()) }
		trial.OpsPerS = scatter(b.opsPerS)
		trial.BytesPerS = trial.OpsPerS * j.Variant.Spec().Load.SmallSizes().Mean()
		trial.Operations = uint64(trial.OpsPerS)
		trial.Response = map[string]results.Latency{}
		for _, op := range append(j.Variant.ReportedOperations(), results.AllOperations) {
			p99 := scatter(b.tailMs * 1e6)
			trial.Response[op] = results.Latency{Count: trial.Operations, MeanNs: 1e6, P50Ns: 1e6, P99Ns: int64(p99)}
		}
		if runner.Experiment.Measure.Repetitions < 4 { // the experiment relies on short slices
			trial.ShortSlices = &results.ShortSlices{Group: j.Repetition, Count: 20, LogVariance: b.noise * b.noise}
		}
		if j.RecordingBudget > 0 {
			trial.Recording = j.Variant.ID + ".json.gz"
		}
		if b.fails {
			trial.Downgrade(results.OutcomeFailed, "broken")
		}
	}}
	l.Run(t, runner)

	messages := &recording.Recording{
		End: time.Second, Nodes: []uint64{1}, Requests: []recording.Request{{Class: "put", End: time.Millisecond}},
	}
	for _, v := range runner.Matrix.Measured() {
		require.NoError(t, rundir.WriteFile(filepath.Join(l.Dir, v.ID+".json.gz"), messages.Write))
	}
	return l.Dir
}

// statedResult is a result as results.json has it.
type statedResult struct {
	answer.Result

	Conclusion string
}

// outputs holds what a recorded run says. Its texts have single spaces between all words.
type outputs struct {
	report               *report.Report
	results              []statedResult
	overall              *statedResult
	terminal, page, text string // text is the page without its markup
}

var markup = regexp.MustCompile(`<[^>]*>`)

func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

func readOutputs(t *testing.T, dir string) *outputs {
	t.Helper()
	r, err := all.Load(dir)
	require.NoError(t, err)
	return outputsOf(t, r)
}

func outputsOf(t *testing.T, r *report.Report) *outputs {
	t.Helper()
	var encoded, document strings.Builder
	require.NoError(t, export.WriteJSON(&encoded, []*report.Report{r}))
	document.WriteString(reporttest.RenderHTML(t, r))
	var decoded struct {
		Results []statedResult
		Overall *statedResult
	}
	require.NoError(t, json.Unmarshal([]byte(encoded.String()), &decoded))
	return &outputs{
		report:   r,
		results:  decoded.Results,
		overall:  decoded.Overall,
		terminal: unwrapped(page.Digest(r).Text()),
		page:     document.String(),
		text:     unwrapped(html.UnescapeString(markup.ReplaceAllString(document.String(), " "))),
	}
}

// stated returns all results, including the overall one.
func (o *outputs) stated() []statedResult {
	if o.overall != nil {
		return append([]statedResult{*o.overall}, o.results...)
	}
	return o.results
}

// checkAnswer checks that the rows, the advice and the pair of each result support each other.
func (o *outputs) checkAnswer(t *testing.T) {
	t.Helper()
	nodesOf := func(id string) int { return param.Nodes.Of(o.report.Run.Variant(id).Config) }
	for _, result := range o.results {
		works := func(id string) bool { return o.report.Variant(id).Worked() }
		if i := slices.IndexFunc(result.Variants(), works); i >= 0 {
			assert.Equal(t, result.Rows[i].Variant, result.Baseline, "the first variant that works")
		}
		for _, c := range result.Comparisons() {
			assert.Equal(t, result.Baseline, c.Baseline)
			loser := c.Variant
			if c.Speedup() > 1 {
				loser = c.Baseline
			}
			switch {
			case nodesOf(c.Variant) != nodesOf(c.Baseline):
				assert.False(t, result.Avoids(loser), "speed does not decide between guarantees: %+v", c)
			case c.Matters() && result.Kind != answer.Described && result.Kind != answer.TradeOff:
				assert.True(t, result.Avoids(loser) || len(c.Secondary()) > 0, "only a tail makes up for %+v", c)
			}
		}
		if good := result.With(answer.Use); len(good) > 0 && result.Measured > 1 {
			assert.True(t, result.Recommends(result.Pair.Variant) || result.Recommends(result.Pair.Baseline))
			assert.True(t, result.Recommends(result.Baseline) || result.Pair.Baseline == result.Baseline)
		}
	}
	if o.overall == nil {
		return
	}
	for _, result := range o.results {
		for _, row := range result.Rows {
			switch overall := o.overallRow(row.Variant); {
			case result.Kind == answer.NoData:
			case overall.Advice == answer.Use && row.Variant == result.Baseline && row.Reason == answer.ReasonImprecise:
				for _, rival := range o.report.ResultOf(row.Variant).Row(row.Variant).MayLoseTo {
					assert.Equal(t, answer.Avoid, o.overallRow(rival).Advice, "%s may beat the baseline", rival)
				}
			case overall.Advice == answer.Use:
				assert.Equal(t, answer.Use, row.Advice, "%s must be good under every load", row.Variant)
			case row.Advice == answer.Avoid:
				assert.True(t, overall.Advice != answer.Undecided || overall.Reason == answer.ReasonTradeOff, row.Variant)
			}
		}
	}
}

var (
	useClause   = regexp.MustCompile(`(?:^|loads: )(?:Use|Keep) ([^;.:]+)`)
	avoidClause = regexp.MustCompile(`^(?:Over \d+ loads: )?Avoid ([^;.(]*[^;.( ])`)
	separator   = regexp.MustCompile(`, | and `)
)

// isNamed reports whether a name in a sentence can stand for a variant. It may lack settings and their names.
func (o *outputs) isNamed(id, name string) bool {
	key := o.report.Variant(id).KeyInGroup
	isPart := func(word string) bool {
		return slices.ContainsFunc(key, func(f param.Field) bool { return word == f.Flag() || word == f.FlagValue() })
	}
	return name == answer.TheBaseline && id == o.report.ResultOf(id).Baseline || xslices.All(strings.Fields(name), isPart)
}

// checkConclusions checks the choice and the figure of each conclusion.
func (o *outputs) checkConclusions(t *testing.T) {
	t.Helper()
	for i, result := range o.stated() {
		text := result.Conclusion
		if result.Kind != answer.SingleVariant {
			assert.Contains(t, o.text, text)
		}
		if o.overall == nil && len(o.results) <= report.MaxDetailedResults || i == 0 {
			assert.Contains(t, o.terminal, text)
		}

		o.checkFigures(t, &result)

		choice := o.choiceOf(&result)
		if when := o.report.ExceptionOf(&result.Result); when != "" {
			require.Contains(t, text, " if "+when)
			text = strings.Replace(text, " if "+when, "", 1)
			if rule := o.choiceOf(&o.results[0]); choice == "" || rule != "" && o.report.Run.IsSameChoice(choice, rule) {
				assert.NotRegexp(t, useClause, text, "an exception does not repeat its rule")
				continue
			}
		}
		require.Equal(t, choice != "", useClause.MatchString(text), text)
		require.Equal(t, choice == "" && result.Kind == answer.AvoidLosers, avoidClause.MatchString(text), text)
		if match := useClause.FindStringSubmatch(text); match != nil {
			assert.True(t, o.isNamed(choice, match[1]), "%s in %q", match[1], text)
		}
		if match := avoidClause.FindStringSubmatch(text); match != nil {
			isLoser := func(row answer.Row) bool { return o.isNamed(row.Variant, separator.Split(match[1], -1)[0]) }
			assert.True(t, slices.ContainsFunc(result.With(answer.Avoid), isLoser), text)
		}
		if pair := result.Pair; pair != nil && pair.Matters() && (choice == "" || result.IsPaired(choice)) {
			assert.True(t, quotes(text, pair), "%q lacks %+v", text, pair.Ratio)
		}
	}
}

// choiceOf returns the variant that a conclusion must name: the default unless something beats it, or else the best.
func (o *outputs) choiceOf(result *statedResult) string {
	baseline := result.Row(result.Baseline)
	isOpenDefault := baseline.Reason == answer.ReasonImprecise && o.report.Run.Variant(result.Baseline).Baseline
	best := result.Row(result.Best).Comparison
	isBeaten := best != nil && (best.Verdict == stats.Better || best.ClearGain() != nil)
	switch {
	case baseline.Advice == answer.Use, isOpenDefault && result.Kind == answer.AvoidLosers,
		isOpenDefault && result.Kind == answer.UseGood && !isBeaten:
		return result.Baseline
	case len(result.With(answer.Use)) > 0:
		return result.Best
	}
	return ""
}

// quotedChange matches the size of a change in a sentence, with its direction.
var quotedChange = regexp.MustCompile(`( or |may be up to )?([\d.]+[%x]) (lower|higher|as high|the )`)

// checkFigures checks that the table has each change that a conclusion quotes, with the same sign.
func (o *outputs) checkFigures(t *testing.T, result *statedResult) {
	t.Helper()
	signs := map[string]string{"lower": "-", "higher": "+"}
	for _, match := range quotedChange.FindAllStringSubmatch(result.Conclusion, -1) {
		if isInterval := match[1] != ""; !isInterval && match[2] != "0%" {
			assert.Contains(t, fmt.Sprint(rowsOf(tables.Variants(o.report))), signs[match[3]]+match[2], result.Conclusion)
		}
	}
}

func rowsOf(all []doc.Table) (rows [][]string) {
	for _, table := range all {
		rows = append(rows, table.Rows...)
	}
	return rows
}

// overallRow returns the row of the combined result for a variant of any of its loads.
func (o *outputs) overallRow(id string) answer.Row {
	for _, row := range o.overall.Rows {
		if row.Variant == id || o.overall.Loads > 0 && o.report.Run.IsSameChoice(row.Variant, id) {
			return row
		}
	}
	return answer.Row{Variant: id}
}

// quotes reports whether a text has the size of a significant change, with the right direction.
func quotes(text string, c *answer.Comparison) bool {
	relation, _ := phrase.Relation(c)
	return slices.ContainsFunc([]string{relation, "(" + phrase.Delta(c.Ratio), "has " + phrase.Magnitude(c)},
		func(figure string) bool { return strings.Contains(text, figure) })
}

// rowPattern matches what the row of a variant must say of a comparison that has an interval.
func rowPattern(result *answer.Result, c *answer.Comparison) string {
	figure := phrase.Join(" ", "inconclusive", phrase.DeltaBounds(c.Ratio))
	if c.Significant() {
		figure = phrase.Join(" ", phrase.Delta(c.Ratio), phrase.DeltaBounds(c.Ratio))
	} else if c.Ratio.Equivalent() {
		figure = phrase.Equivalence(c.Ratio)
	}
	advice := map[answer.Advice]string{answer.Use: ".* (use|as good)", answer.Avoid: ".* avoid"}
	return regexp.QuoteMeta(figure) + advice[result.Row(c.Variant).Advice]
}

// checkTables checks the change and the advice in each row, in the terminal and on the page.
func (o *outputs) checkTables(t *testing.T) {
	t.Helper()
	lines := regexp.MustCompile(` +`).ReplaceAllString(page.Digest(o.report).Text(), " ")
	choices := 0
	for _, result := range o.results {
		if o.choiceOf(&result) != "" {
			choices++
		}
		for _, c := range result.Comparisons() {
			if !c.Ratio.HasInterval() {
				continue
			}
			assert.Regexp(t, rowPattern(&result.Result, &c), lines, c.Variant)
			_, row, _ := strings.Cut(o.page, `id="`+c.Variant+`"`)
			row, _, _ = strings.Cut(row, "</tr>")
			row = unwrapped(html.UnescapeString(markup.ReplaceAllString(row, " ")))
			assert.Regexp(t, rowPattern(&result.Result, &c), row, c.Variant)
		}
	}
	assert.Equal(t, choices, strings.Count(o.page, `<tr class="is-better"`), "no other row says to use it")
}

// checkCompare checks the outputs of compare, without and with a limit, as if the runs did not depend on the machine.
func checkCompare(t *testing.T, a, b *report.Report) {
	t.Helper()
	side := func(r *report.Report) diff.Side { return diff.Side{Dir: r.Dir, Reports: []*report.Report{r}} }
	c, err := diff.Match(side(a), side(b))
	worksInBoth := func(v *answer.VariantSummary) bool { return b.Variant(v.Variant.ID).Worked() }
	if !slices.ContainsFunc(report.WorkingVariants(a), worksInBoth) {
		require.ErrorContains(t, err, "no variant has a result in both runs")
		return
	}
	require.NoError(t, err)
	merged := func(limit float64) *report.Report {
		run := c.Merge(limit)
		for i := range run.Design.Groups {
			run.Design.Groups[i].MayDrift = false
		}
		return all.NewReport("", run)
	}
	o := outputsOf(t, merged(0))
	o.checkAnswer(t)
	o.checkConclusions(t)
	o.checkTables(t)
	o.checkCSV(t)

	gate := outputsOf(t, merged(0.1))
	gate.checkTables(t)
	verdict := findings.GateVerdict(gate.report.Answer.Gate)
	assert.Contains(t, gate.terminal, verdict)
	assert.Contains(t, gate.text, verdict)
	for _, row := range gate.report.Answer.Gate.Rows {
		if row.Variant != "" && row.Ratio.HasInterval() && row.Metric == results.MetricThroughput {
			assert.InEpsilon(t, o.report.ComparisonOf(row.Variant).Ratio.Center, row.Ratio.Center, 1e-9)
		}
	}
}

// checkCSV checks the baseline, the verdict, the advice and the pair of each variant.
func (o *outputs) checkCSV(t *testing.T) {
	t.Helper()
	var encoded strings.Builder
	require.NoError(t, export.WriteCSV(&encoded, []*report.Report{o.report}))
	records, err := csv.NewReader(strings.NewReader(encoded.String())).ReadAll()
	require.NoError(t, err)
	cell := func(id, heading string) string {
		label := o.report.Run.Variant(id).Name
		row := slices.IndexFunc(records, func(r []string) bool { return slices.Contains(r[:5], label) })
		if column := slices.Index(records[0], heading); column >= 0 {
			return records[row][column]
		}
		return ""
	}
	for _, result := range o.results {
		for _, row := range result.Rows {
			id := row.Variant
			assert.Equal(t, row.Advice == answer.Use, cell(id, "advice") == "use", id)
			assert.Equal(t, row.Advice == answer.Avoid, cell(id, "advice") == "avoid", id)
			isPaired := result.Pair != nil && (id == result.Pair.Variant || id == result.Pair.Baseline)
			assert.Equal(t, isPaired, cell(id, "deciding pair") == "yes", id)
			if c := row.Comparison; c != nil && c.Ratio.N > 0 {
				assert.Equal(t, string(c.Verdict), cell(id, "verdict"), id)
				assert.Equal(t, o.report.Run.Variant(result.Baseline).Name, cell(id, "baseline"), id)
			}
		}
	}
}

var drawnFile = regexp.MustCompile(`(v\d+)\.json\.gz`)

// checkDiagramAndProfiles checks that both are about the same deciding pair: the overall one, if there is one.
func (o *outputs) checkDiagramAndProfiles(t *testing.T) {
	t.Helper()
	var pairs [][]string
	for _, result := range o.stated() {
		if pair := result.Pair; pair != nil && pair.Problem == nil {
			pairs = append(pairs, []string{pair.Baseline, pair.Variant})
			if result.Loads > 0 {
				break
			}
		}
	}
	if len(pairs) == 0 {
		return
	}

	var drawn, profiled []string
	for _, match := range drawnFile.FindAllStringSubmatch(o.text, -1) {
		drawn = append(drawn, match[1])
	}
	assert.Contains(t, pairs, drawn)
	panels := plot.SequenceDiagrams(o.report)[0].Panels
	run := o.report.Run
	for i, id := range drawn {
		for _, axis := range results.ChangedAxes(run.Experiment.Axes, run.Variant(drawn[0]), run.Variant(drawn[1])) {
			assert.Contains(t, panels[i].Title, run.Variant(id).Params[axis])
		}
	}

	for _, trial := range run.TrialsOf("", results.TrialProfile) {
		profiled = append(profiled, trial.Variant)
	}
	if run.Experiment.Measure["profile-duration"] != "0s" {
		assert.Equal(t, drawn, profiled)
	}
}

// checkOverview checks that a part has the conclusions of its run, and the changes of its tables.
func (o *outputs) checkOverview(t *testing.T, id string) {
	t.Helper()
	overview := overviewOfReport(id, o.report)
	part := unwrapped(overview.Progress().Text())
	text := unwrapped(html.UnescapeString(markup.ReplaceAllString(renderPage(t, overview), " ")))
	assert.Equal(t, 1, strings.Count(part, "=>"), part)
	for _, result := range o.results {
		assert.Contains(t, part, result.Conclusion)
		assert.Contains(t, text, result.Conclusion)
		for _, c := range result.Comparisons() {
			if c.Ratio.HasInterval() {
				change, interval := phrase.ChangeCells(&c)
				assert.Contains(t, part, phrase.Join(" ", change, interval), c.Variant)
			}
		}
	}
}
