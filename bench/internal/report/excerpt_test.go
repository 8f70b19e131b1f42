package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
)

func excerptTable(t *testing.T, r *Report, metrics ...string) string {
	t.Helper()
	text, err := r.Excerpt().Table(metrics...)
	require.NoError(t, err)
	return text
}

// A document must show the figures and verdicts of the terminal, which for a curve are not medians.
func TestExcerptAgreesWithTerminal(t *testing.T) {
	r := curveReport()
	terminal := unwrap(strings.Map(func(c rune) rune {
		if strings.ContainsRune("█▉▊▋▌▍▎▏", c) {
			return -1
		}
		return c
	}, renderText(t, r)))

	rows := strings.Split(excerptTable(t, r, "MB/s"), "\n")[2:]
	require.Len(t, rows, 4)
	for _, row := range rows {
		cells := strings.Split(strings.Trim(row, "| "), " | ")
		require.Len(t, cells, 4, row)
		assert.Contains(t, terminal, cells[0]+" "+cells[1]+" "+cells[3])
	}
	conclusions := r.Excerpt().Conclusions()
	require.Len(t, conclusions, 1)
	assert.Regexp(t, plateauOfCurveReport, strings.ReplaceAll(conclusions[0], "`", ""))
}

func TestExcerptSelectsOneVariant(t *testing.T) {
	e := storesReport().Excerpt()
	value, err := e.Value("ops/s", "calls=unary-raw, clients=64")
	require.NoError(t, err)
	assert.Equal(t, "23.8k ops/s", value)
	change, err := e.Change("ops/s", "target=nats, clients=64")
	require.NoError(t, err)
	assert.Contains(t, e.Conclusions()[0], "nats "+change)

	_, err = e.Value("ops/s", "target=nats")
	require.ErrorContains(t, err, "matches 3 variants")
	_, err = e.Value("ops/s", "target=consul")
	require.ErrorContains(t, err, "matches 0 variants")
	_, err = e.Value("speed", "target=nats, clients=64")
	require.ErrorContains(t, err, `no metric "speed"`)
	_, err = e.Value("downtime", "target=nats, clients=64")
	require.ErrorContains(t, err, "has no value")
	_, err = e.Change("ops/s", "calls=unary-raw, clients=64")
	require.ErrorContains(t, err, "not compared")
}

func TestExcerptEffectFollowsVerdict(t *testing.T) {
	e := rankingReport().Excerpt()
	for selector, want := range map[string]string{
		"batching=none": "This lowers throughput by 30% (95% CI [",
		"codec=proto":   "This makes little difference to throughput (equivalent within ",
	} {
		effect, err := e.Effect("This", "ops/s", selector)
		require.NoError(t, err)
		assert.Contains(t, effect, want)
	}
}

func TestExcerptTables(t *testing.T) {
	assert.Regexp(t, `^\| event \| election timeout \| downtime \| min–max \|\n.*\n`+
		`\| no event \| 1 s \| .*\n\| leader killed \| 1 s \| 1.1 s \| .*\n\| leader killed \| 300 ms \| 40\d ms \| `,
		excerptTable(t, failoverReport(), "downtime"))

	stores := excerptTable(t, storesReport(), "ops/s")
	assert.Contains(t, stores, "\n| **Puts, 64 clients** |")
	assert.Regexp(t, `\n\| NATS \| [\d.k]+ \| \S+ \| 0.76x \[`, stores)

	links := excerptTable(t, chunkSizeReport(), "ops/s")
	assert.Contains(t, links, "|\n\n**1 MiB values, link with 2 ms round trip and 200 MB/s**\n\n| chunking |")
	assert.Contains(t, links, "\n| none |  |  | – | – | – |", "a variant that failed has no figures")
}

func TestExcerptNamesEachPartOfTheStack(t *testing.T) {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Axes:        []string{"calls", "grpc-server", "peer-fast-path"},
		Repetitions: 4,
		DurationS:   1,
	})
	b.AddMeasured(1e4, 1e6, "calls=unary", "grpc-server=grpc-go", "peer-fast-path=off").Baseline = true
	b.AddMeasured(3e4, 1e6, "calls=unary-raw", "grpc-server=inline", "peer-fast-path=on").BaselineID = "v01"
	b.AddTrials()
	assert.Regexp(t, `^\| client \| server \| between nodes \| .*\n.*\n`+
		`\| grpc-go \| grpc-go \| grpc-go \| .* baseline \|\n`+
		`\| raw HTTP/2 \| inline \| fast path \| `, excerptTable(t, newReport(b.Run), "ops/s"))
}

func TestExcerptShowsEachWarningOnce(t *testing.T) {
	r := topologyReport()
	assert.Contains(t, r.Excerpt().Control(), "equivalent within")
	control := r.Run.Variants[len(r.Run.Variants)-1]
	for _, trial := range r.Run.TrialsOf(control.ID, results.TrialMeasured) {
		trial.OpsPerS /= 2
	}
	Analyze(r)
	require.Contains(t, strings.Join(r.warnings(), "\n"), "A/A")

	e := r.Excerpt()
	assert.Contains(t, e.Control(), "significant difference of -")
	warnings := strings.Join(e.Warnings(), "\n")
	assert.Contains(t, warnings, "compete for 2 cores")
	assert.Contains(t, warnings, "excluded 1 of")
	assert.NotContains(t, warnings, "A/A")
}

func TestExcerptCountsValidTrials(t *testing.T) {
	assert.NotContains(t, excerptTable(t, storesReport(), "ops/s"), "valid trials")
	assert.Regexp(t, `(?s)valid trials \|\n.* \| 3 \|\n`, excerptTable(t, topologyReport(), "ops/s"))
}

func TestStoresHeadlineNamesServers(t *testing.T) {
	r := storesReport()
	servers := map[string]string{results.CallsUnaryRaw: "grpc-go", results.CallsBatched: "inline"}
	for _, v := range r.Run.Variants {
		if server := servers[v.Params["calls"]]; server != "" {
			v.Params["grpc-server"] = server
		}
	}
	Analyze(r)
	assert.Regexp(t, `raftkv \(grpc-server=grpc-go\) reaches .*: raftkv \(grpc-server=inline\) 2\.\d\dx`, r.Findings.Headline)
}

func TestEscapeMarkdown(t *testing.T) {
	assert.Equal(t, "Use `link-bandwidth=2.5MB/s`. a\\|b \\*c\\* &lt;d> [e]\\(f)",
		doc.EscapeMarkdown("Use link-bandwidth=2.5MB/s. a|b *c* <d> [e](f)"))
}
