package librarytest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
)

// raftkv is the subject of the table besides the real libraries.
const raftkv = "--target raftkv"

// subjects are the columns of the table.
var subjects = []struct{ heading, flags string }{
	{heading: "raftkv", flags: raftkv},
	{heading: "`etcd-raft`", flags: etcdRaftPreset},
	{heading: "`hashicorp-raft`", flags: hashicorpPreset},
}

// keyResult is a row of the table, which repeats a key result with each subject to which it applies.
type keyResult struct {
	change       string
	metric       string
	load, events string
	// variants has the flags with which a subject compares two variants, of which the first is the baseline.
	variants map[string]string
}

const simulated = "--topology simulated --cores 0 --storage wal --repetitions 4 "

const varying = " --disk-delay 2ms --disk-delay-p99 6ms"

// onRaftkv returns the variants for a change that no library has.
func onRaftkv(flags string) map[string]string { return map[string]string{raftkv: flags} }

// Without a unary transport, a library waits for each response if it may have only one append in flight.
var oneRPCAtATime = map[string]string{
	raftkv:          "--peer-transport stream,unary",
	etcdRaftPreset:  "--peer-transport stream,unary",
	hashicorpPreset: "--vary MaxRPCsInFlight=2,1",
}

const (
	mixedSizes = simulated + "--rate 400 -d 6s --keys 20 --link-delay 2ms --link-bandwidth 25MB/s --disk-delay 4ms " +
		"--large-value-size 1MiB --large-value-ratio 0.02 "
	slowDisk   = simulated + "-c 32 --keys 20 --disk-delay 10ms --disk-delay-p99 30ms --warmup 1s -d 5s "
	threeZones = simulated + "--preset three-zones -c 12 --keys 20 --warmup 1s -d 2s" + varying
	// Such followers sync each append. A deeper pipeline would overload them whatever the chunks are.
	serialFollowers = "--set raft-loop@2+3=serial --inflight-messages 8"
	leaderStall     = "stall-disk leader at 1s for 3s"
	smallPutP99     = "small-put-" + results.MetricP99
)

// Code in front of a library can propose several commands only as one entry, so the baseline does that too.
var waitForWrites = onRaftkv("--packing packed --batching greedy,adaptive")

var earlyApply = onRaftkv("--raft-loop async,early-apply")

var keyResults = []keyResult{
	{
		change: "**1.** Appends as large as the limit instead of half", metric: results.MetricThroughput,
		load: simulated + "-c 512 --link-delay 5ms --max-message-size 32KiB",
		variants: map[string]string{
			raftkv:          "--chunking none --packing entry --inflight-messages 1 --append-size 16KiB,32KiB",
			etcdRaftPreset:  "--set MaxCommittedSizePerReady=64MiB --vary MaxSizePerMsg=16KiB,32KiB",
			hashicorpPreset: "--set transport=grpc --vary MaxAppendEntries=64,128", // of 256 B each
		},
	},
	{
		change: "**2.** One append in flight, in three regions", metric: results.MetricThroughput,
		load:     simulated + "--preset three-regions -c 12 --keys 20 --warmup 1s -d 5s" + varying,
		variants: oneRPCAtATime,
	},
	{
		change: "The same in three zones", metric: results.MetricThroughput,
		load: threeZones, variants: oneRPCAtATime,
	},
	{
		change: "The same with serial followers", metric: results.MetricThroughput,
		load: threeZones, variants: onRaftkv(serialFollowers + ",1"),
	},
	{
		change: "**3.** Chunks of 64 KiB instead of 32 KiB, in real time", metric: results.MetricThroughput,
		load: "--storage memory --value-size 2MiB -c 2 --keys 4 --repetitions 8 --chunk-size 32KiB,64KiB",
		variants: map[string]string{ // the others have no grpc-go
			raftkv: "",
			// Of two followers on a busy CPU, one falls behind now and then, with either size.
			etcdRaftPreset: "--topology in-process --nodes 2 --chunking fragment --set snapshot-count=100 " +
				"--set snapshot-catchup-entries=200",
			hashicorpPreset: "--topology in-process --set transport=grpc --max-message-size 8MiB",
		},
	},
	{
		change: "**4.** Paced chunks of 32 KiB", metric: smallPutP99,
		load:     mixedSizes + "--chunk-size 32KiB",
		variants: onRaftkv("--chunking fragment,paced"),
	},
	{
		change: "The same with 256 KiB", metric: smallPutP99,
		load:     mixedSizes + "--chunk-size 256KiB",
		variants: onRaftkv("--chunking fragment,paced"),
	},
	{
		change: "32 KiB with serial followers", metric: smallPutP99,
		load:     mixedSizes + "--chunk-size 32KiB",
		variants: onRaftkv(serialFollowers + " --chunking fragment,paced"),
	},
	{
		change: "256 KiB with serial followers", metric: smallPutP99,
		load:     mixedSizes + "--chunk-size 256KiB",
		variants: onRaftkv(serialFollowers + " --chunking fragment,paced"),
	},
	{
		change: "**5.** Waiting for more writes", metric: results.MetricThroughput,
		load: slowDisk, variants: waitForWrites,
	},
	{
		change: "The same if clients pause for 5 ms", metric: results.MetricThroughput,
		load: slowDisk + "--think-time 5ms", variants: waitForWrites,
	},
	{
		change: "**6.** Responding early while the leader's disk stalls", metric: results.MetricDowntime,
		load: simulated + "--rate 100 -d 5s --keys 20 --disk-delay 4ms", events: leaderStall,
		variants: earlyApply,
	},
	{
		change: "The same in three regions", metric: results.MetricDowntime,
		load: simulated + "--preset three-regions --rate 100 -d 5s --keys 20 --disk-delay 4ms", events: leaderStall,
		variants: earlyApply,
	},
	{
		change: "The same with 1,000 puts/s of 64 KiB", metric: results.MetricDowntime,
		load: simulated + "--rate 1000 --value-size 64KiB -d 5s --keys 20 --disk-delay 4ms", events: leaderStall,
		variants: earlyApply,
	},
}

// notApplicable is the cell of a subject to which a result does not apply.
const notApplicable = "–"

// The table in docs/tuning.md has the rows and the columns above. -rewrite measures them.
func TestKeyResultsTable(t *testing.T) {
	table := generatedTable(t, "tuning.md", func() string {
		return formatKeyResults(func(subject string, r keyResult) string {
			return formatChange(t, compareVariants(t, subject, r))
		})
	})
	const outcome = "<outcome>"
	pattern := regexp.QuoteMeta(formatKeyResults(func(string, keyResult) string { return outcome }))
	assert.Regexp(t, "^"+strings.ReplaceAll(pattern, outcome, "[^|"+notApplicable+"]+")+"$", table,
		"the table is stale; run make accuracy")
}

// formatKeyResults returns the table. cell returns the outcome for a subject to which a result applies.
func formatKeyResults(cell func(subject string, r keyResult) string) string {
	var b strings.Builder
	b.WriteString("| Change | Metric |")
	for _, s := range subjects {
		fmt.Fprintf(&b, " %s |", s.heading)
	}
	fmt.Fprintf(&b, "\n|---|---|%s\n", strings.Repeat("---|", len(subjects)))
	for _, r := range keyResults {
		fmt.Fprintf(&b, "| %s | %s |", r.change, results.MetricByKey(r.metric).Name)
		for _, s := range subjects {
			text := notApplicable
			if _, applies := r.variants[s.flags]; applies {
				text = cell(s.flags, r)
			}
			fmt.Fprintf(&b, " %s |", text)
		}
		b.WriteString("\n")
	}
	return b.String()
}

// compareVariants measures a result with one subject, and returns the report.
func compareVariants(t *testing.T, subject string, r keyResult) *report.Report {
	t.Helper()
	flags := fmt.Sprintf("%s %s %s --metric %s --seed 1", subject, r.load, r.variants[subject], r.metric)
	t.Logf("%s --events %q", flags, r.events)
	dir, output, runErr := tryRun(t, flags, r.events)
	t.Log(output)
	run, err := all.Load(dir)
	require.NoError(t, err)
	require.True(t, run.Run.Complete)
	require.Empty(t, run.Run.Violations())
	if baseline := run.Variant(run.Run.MeasuredVariants()[0].ID); !baseline.Overloaded {
		require.NoError(t, runErr)
	}
	return run
}

// formatChange returns how the second variant of a run differs from its baseline. It gives no figure, because
// docs/results.md has those.
func formatChange(t *testing.T, r *report.Report) string {
	t.Helper()
	variants := r.Run.MeasuredVariants()
	require.Len(t, variants, 2)
	baseline, changed := r.Variant(variants[0].ID), r.Variant(variants[1].ID)
	c := r.ComparisonOf(variants[1].ID)
	switch {
	case baseline.Overloaded && changed.Overloaded:
		return "both overloaded"
	case changed.Overloaded:
		return "overloaded"
	case changed.Limit.IsAboutFollower():
		return "a follower falls behind"
	case c.Problem != nil && c.Problem.Kind == answer.ProblemLimit:
		return "stalls"
	}
	require.True(t, c.HasEvidence(), "the table has no words for this: %s", phrase.Comparison(c))
	switch {
	case !c.Significant():
		return string(c.Verdict)
	case !c.Matters():
		return "slightly " + c.Ratio.Direction()
	case c.Ratio.Center <= 0.5 || c.Ratio.Center >= 2:
		return "much " + c.Ratio.Direction()
	}
	return c.Ratio.Direction()
}
