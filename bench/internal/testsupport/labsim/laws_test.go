package labsim

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/raftbench"
	"raftlab/internal/testutil"
	"raftlab/internal/xslices"
)

// The laws. A failure prints its command line. First decide whether the law or the lab is wrong, and never
// clamp a figure or invalidate a trial to satisfy a law.
const (
	lawLink      = "capacity of the link"
	lawNIC       = "capacity of the interface"
	lawDisk      = "capacity of the disk"
	lawRoundTrip = "round trip of a quorum"
	lawLittle    = "Little's law"
	lawStages    = "sum of the stages"
	lawRemainder = "stage of the client"
	lawFaults    = "timing of faults"
)

// The fixed seeds together put every law to the test, and -short keeps the cheapest ones. They include large
// values that cross the edges of a window (2559 and 3294), trials with very different numbers of requests (278),
// a join during a disk stall (452), and packet loss (1672 and 3294). A change to newScenario calls for new ones.
var (
	cheapestSeeds = []uint64{281, 1672, 4196}
	fixedSeeds    = slices.Concat(cheapestSeeds, []uint64{278, 452, 1088, 2559, 3294})
)

// TestLaws runs raftkv in random scenarios, and checks the reports against what no hardware can do.
func TestLaws(t *testing.T) {
	fixed := fixedSeeds
	if testing.Short() {
		t.Log("skipped the slower seeds with -short")
		fixed = cheapestSeeds
	}
	tested := map[string]int{}
	ranAllFixed := testutil.ForSeeds(t, fixed, 300, func(t *testing.T, seed uint64) {
		c := &lawChecker{t: t, scenario: newScenario(seed), tested: tested}
		t.Log(c.scenario)
		c.run()
	})
	t.Logf("figures that put each law to the test: %v", tested)
	if ranAllFixed && !testing.Short() { // other seeds may miss a law by chance
		for _, law := range []string{lawLink, lawNIC, lawDisk, lawRoundTrip, lawLittle, lawStages, lawRemainder, lawFaults} {
			assert.Positive(t, tested[law], "no scenario has put the %s to the test", law)
		}
	}
}

// Latencies beyond the range of a histogram break the laws, so the report gives them as bounds.
func TestClampedLatencyIsABound(t *testing.T) {
	testutil.SkipIfShort(t)
	reportOf := func(load string, wantCode int) string { // each waiting put adds a second to the latency
		o := runCommand(t, groundTruth{Throughput: 1, Deterministic: true}, 1, "--set op=put --keys 2 --duration 15m "+load)
		assert.Equal(t, wantCode, o.code, o.stderr)
		return strings.Join(strings.Fields(o.stdout), " ")
	}
	const bound = "max at least 60 s"
	assert.Contains(t, reportOf("--clients 70", 0), bound)
	assert.NotContains(t, reportOf("--clients 50", 0), "at least")

	overloaded := reportOf("--clients 4 --rate 1.5", 1)
	assert.Contains(t, overloaded, bound)
	assert.Contains(t, overloaded, "Latency p50 at least 60 s")
}

// lawChecker checks the report of one scenario.
type lawChecker struct {
	*scenario
	t      *testing.T
	tested map[string]int // by law; see within
	name   string         // of the trial or the variant that is being checked
}

// within checks that a figure lies in a range. It counts as a test of the law only if an error of
// 25% in the figure would break it, so neither an idle link nor a wide tolerance passes for one.
func (c *lawChecker) within(law string, figure, lowest, highest float64) {
	c.t.Helper()
	const detectableError = 1.25
	if figure*detectableError > highest || figure/detectableError < lowest {
		c.tested[law]++
	}
	if !(lowest <= figure && figure <= highest) { // also for NaN
		c.t.Errorf("%s violates the %s: %.5g is outside [%.5g, %.5g]", c.name, law, figure, lowest, highest)
	}
}

func (c *lawChecker) run() {
	dir := filepath.Join(c.t.TempDir(), "run")
	var output bytes.Buffer
	code := raftbench.Run(c.t.Context(), slices.Concat([]string{"raftbench", "run", "--out", dir}, c.flags),
		&output, &output)
	run, err := rundir.Read(dir) // a scenario may well overload its cluster, but it must not be rejected
	require.NoError(c.t, err, "exit %d\n%s", code, &output)
	text, err := os.ReadFile(filepath.Join(dir, "results.json"))
	require.NoError(c.t, err, "exit %d\n%s", code, &output)
	var report experimentResult
	require.NoError(c.t, json.Unmarshal(text, &report))
	assert.Empty(c.t, report.Violations)

	for _, v := range report.Variants {
		var valid []*results.Trial
		for _, trial := range run.TrialsOf(v.Variant.ID, results.TrialMeasured) {
			c.name = "trial " + trial.FilePrefix()
			c.checkFaults(trial)
			if trial.Outcome != results.OutcomeOK {
				c.t.Logf("%s is %s: %s", c.name, trial.Outcome, trial.Problem)
				continue
			}
			valid = append(valid, trial)
			c.checkCapacity(map[string]float64{results.MetricBytesPerSecond: trial.BytesPerS}, trial)
			c.checkLittle(trial.OpsPerS, trial.Response[results.AllOperations].MeanNs, 0, trial)
		}
		if len(valid) == 0 {
			continue
		}

		c.name = "variant " + v.Variant.ID
		metrics := map[string]float64{}
		for key, estimate := range v.Metrics {
			metrics[key] = estimate.Center
		}
		c.checkCapacity(metrics, valid...)
		_, meanNs := v.Latency.Tail(0)
		c.checkLittle(metrics[results.MetricThroughput], meanNs, results.MaxBucketWidth, valid...)
		for _, path := range stage.Paths {
			c.checkPath(&v, path, valid)
			c.checkStageSums(&v, path)
		}
	}
}

// slowest returns the longest time in seconds for which an operation of a trial was in flight.
func slowest(trial *results.Trial) float64 {
	return time.Duration(trial.Response[results.AllOperations].MaxNs).Seconds()
}

// isHealthyClosedLoop reports whether trials are of a closed loop without events, and have the latency
// of every operation. An open loop times the operations that are due in the window, and its nodes others.
func (c *lawChecker) isHealthyClosedLoop(trials []*results.Trial) bool {
	lacksLatencies := slices.ContainsFunc(trials, func(t *results.Trial) bool {
		return t.Failed() > 0 || t.HasClampedLatency(results.AllOperations)
	})
	return c.rate == 0 && len(c.events) == 0 && !lacksLatencies
}

// checkCapacity holds that valid trials carry no more than the hardware can. Every written value
// crosses the leader's interface once for each follower in a quorum, and the link and the disk of
// each of them. The interface also carries the values of the gets that the leader serves.
func (c *lawChecker) checkCapacity(metrics map[string]float64, trials ...*results.Trial) {
	// Each class of operations is prorated on its own, so the law is about single figures, and not
	// about their sums.
	bytesOf := func(op string) float64 { // of its largest class, at least
		small := cmp.Or(metrics["small-"+op+"-ops/s"], metrics[op+"-ops/s"])
		return max(small*float64(c.minSize), metrics["large-"+op+"-ops/s"]*float64(c.largeSize))
	}
	total := metrics[results.MetricBytesPerSecond]
	written := max(bytesOf("put"), bytesOf("insert"), bytesOf("rmw"))
	if c.readRatio == 0 {
		written = total
	}
	sent := c.followersInQuorum() * written
	// A client keeps sending gets to a former leader, so that several interfaces carry them.
	changesLeader := func(t *results.Trial) bool { return len(t.LeaderChanges) > 0 }
	if c.readsAtLeader && !slices.ContainsFunc(trials, changesLeader) {
		sent = max(sent, bytesOf("get"))
		if c.nodes > 1 || c.readRatio == 1 {
			sent = max(sent, total)
		}
	}

	// The operations in flight at the start of the window get credit in it for bytes that were
	// carried before. Prorating accounts for those that wait for the hardware or are using it,
	// which leaves those that it has carried already: as many bytes as it carries in the time that
	// the rest of their way takes. Prorating also misses the interleaved bytes of transfers that share
	// the hardware instead of taking turns.
	largest := float64(max(c.maxSize, c.largeSize))
	check := func(law string, bytesPerS, interleaved, bandwidth float64, others ...float64) {
		if bandwidth == 0 {
			return
		}
		write, _ := c.minLatencies()
		rest := (write + 4*c.linkJitter).Seconds() + interleaved/bandwidth
		for _, e := range c.events {
			rest += e.duration.Seconds()
		}
		for _, other := range others {
			if other > 0 {
				rest += largest / other
			}
		}
		var tolerance float64
		for _, trial := range trials {
			tolerance = max(tolerance, rest/trial.WindowS)
		}
		c.within(law, bytesPerS, 0, bandwidth*(1+tolerance))
	}
	check(lawLink, written, 0, c.linkBandwidth, c.diskBandwidth)
	check(lawDisk, written, 0, c.diskBandwidth)
	// Writes take turns in the log. When a get completes, however, each other client may have received
	// almost a whole value.
	var interleaved float64
	if c.readsAtLeader && c.readRatio > 0 {
		interleaved = float64(c.clients-1) * largest
	}
	check(lawNIC, sent, interleaved, c.nicBandwidth, c.linkBandwidth, c.diskBandwidth)
}

// checkLittle holds that throughput × (mean latency + think time) is the number of clients, in a
// closed loop without events or errors. resolution is the relative error of meanNs.
func (c *lawChecker) checkLittle(opsPerS, meanNs, resolution float64, trials ...*results.Trial) {
	if !c.isHealthyClosedLoop(trials) || !xslices.All(trials, (*results.Trial).HasThroughput) {
		return
	}
	cycle := meanNs/1e9 + c.thinkTime.Seconds()
	var tolerance, spread float64
	for _, trial := range trials {
		// Each client has one operation in flight at an edge of the window. It adds up to one to
		// the count, and up to its latency to the time. The mean of n exponential pauses has a
		// relative error of 1/√n.
		n := float64(trial.Operations)
		const standardErrors = 5
		pauses := standardErrors * c.thinkTime.Seconds() / cycle / math.Sqrt(n)
		tolerance = max(tolerance, (1+float64(c.clients)/n)*(1+slowest(trial)/trial.WindowS)-1+pauses)
		// A variant's throughput and latency are different kinds of means, and each lies between
		// its trials'.
		spread = max(spread, trial.OpsPerS/opsPerS-1, opsPerS/trial.OpsPerS-1)
	}
	tolerance = (1+tolerance)*(1+spread)*(1+resolution) - 1
	c.within(lawLittle, opsPerS*cycle/float64(c.clients), 1-tolerance, 1+tolerance)
}

// checkPath checks the histogram and the stages of a variant's writes or gets.
func (c *lawChecker) checkPath(v *answer.VariantSummary, path stage.Path, trials []*results.Trial) {
	minWrite, minGet := c.minLatencies()
	minLatency := minWrite
	if c.fsyncsVary { // a single one can be arbitrarily short
		minLatency -= c.diskDelay
	}
	operations := []string{"put", "small-put", "large-put", "insert"}
	isWholeLoad := c.readRatio == 0
	if path == stage.GetPath {
		minLatency = minGet
		operations = []string{"get", "small-get", "large-get"}
		isWholeLoad = c.readRatio == 1
	}
	histogram := v.Latency
	if !isWholeLoad {
		histogram = results.MergeHistograms()
		for _, op := range operations {
			if part := v.OperationLatency[op]; part != nil {
				histogram = results.MergeHistograms(histogram, part)
			}
		}
	}
	if histogram.Count() == 0 {
		return
	}
	// This holds for every single operation, so it needs no tolerance.
	c.within(lawRoundTrip, float64(histogram.Buckets[0].UpperNs), float64(minLatency), math.Inf(1))
	if c.isHealthyClosedLoop(trials) {
		c.checkStages(v, path, histogram, trials)
	}
}

// checkStageSums holds that the stages of a path add up to their total or are withheld, under any load and
// any events.
func (c *lawChecker) checkStageSums(v *answer.VariantSummary, path stage.Path) {
	const roundingError = 1e-9
	for _, subset := range stage.Subsets {
		var sumNs float64
		for _, s := range path.Stages() {
			sumNs += v.Metrics[s.Key(subset)].Center
		}
		// There is no total if all requests were parts of read-modify-writes.
		if totalNs := v.Metrics[path.Total().Key(subset)].Center; sumNs > 0 && totalNs > 0 {
			c.within(lawStages, sumNs, totalNs*(1-roundingError), totalNs*(1+roundingError))
		}
	}
}

// checkStages holds that the total of a path's stages is the mean of its histogram. The report has
// them only for the trials in which one node led throughout, and timed some of these operations.
func (c *lawChecker) checkStages(
	v *answer.VariantSummary, path stage.Path, histogram *results.Histogram, trials []*results.Trial,
) {
	lacksStages := func(t *results.Trial) bool {
		return t.Stages == nil || path == stage.GetPath && t.Stages.Gets == nil ||
			path == stage.WritePath && t.Stages.Writes == nil
	}
	hasRMW := slices.Contains(c.flags, "--rmw-ratio") // the nodes cannot tell its parts from other operations
	if hasRMW || slices.ContainsFunc(trials, lacksStages) {
		return
	}
	// The report withholds stages that do not add up, so these are the ones that the nodes have recorded.
	var onNodesNs, requests float64
	for _, trial := range trials {
		b := trial.Stages.Writes
		if path == stage.GetPath {
			b = trial.Stages.Gets
		}
		onNodesNs += floats.Sum(b.Mean) * float64(b.Response.Count)
		requests += float64(b.Response.Count)
	}
	onNodesNs /= requests

	// The nodes and the clients may disagree on the operations in flight at both edges of the
	// window.
	count, meanNs := histogram.Tail(0)
	var edgesNs float64
	for _, trial := range trials {
		edgesNs += 2 * float64(c.clients) * slowest(trial) * 1e9 / count
	}
	totalNs := v.Metrics[path.Total().Key(stage.AllRequests)].Center
	c.within(lawStages, totalNs, meanNs*(1-results.MaxBucketWidth), meanNs*(1+results.MaxBucketWidth))
	// The stages on the nodes are right only if they leave the client's round trip.
	c.within(lawRemainder, onNodesNs, 0, meanNs*(1+results.MaxBucketWidth)-float64(minRoundTrip(c.clientDelay))+edgesNs)
}

// checkFaults holds that each fault in a trial's timeline lasts as long as its event says, unless
// the window or its node ends first. An event also starts on time, unless it may have had to wait
// for a leader.
func (c *lawChecker) checkFaults(trial *results.Trial) {
	// An event waits for no simulated hardware, so this only allows for one poll of the cluster's
	// state.
	const tolerance = 0.010
	onTime := func(seconds float64, planned time.Duration) {
		c.t.Helper()
		c.within(lawFaults, seconds, planned.Seconds()-tolerance, planned.Seconds()+tolerance)
	}
	isKillOnTime := false
	for _, e := range c.events {
		i := slices.IndexFunc(trial.Events, func(logged results.Event) bool { return string(logged.Action) == e.action })
		if i < 0 {
			assert.NotEqual(c.t, results.OutcomeOK, trial.Outcome, "%s lacks the event %s", c.name, e.action)
			continue
		}
		start := trial.Events[i]
		if namesNode := e.node == "1" || e.node == "2"; namesNode || e.action == "restart" && isKillOnTime {
			onTime(start.OffsetS, e.at)
			isKillOnTime = e.action == "kill"
		}

		isKill := func(logged results.Event) bool { return logged.Action == "kill" && logged.Node == start.Node }
		outlastsWindow := start.OffsetS+e.duration.Seconds() > trial.WindowS
		if e.duration == 0 || outlastsWindow || slices.ContainsFunc(trial.Events, isKill) {
			continue
		}
		ending := fmt.Sprintf("the links of node %d ", start.Node)
		if e.action == "stall-disk" {
			ending = fmt.Sprintf("the disk of node %d ", start.Node)
		}
		j := slices.IndexFunc(trial.Events, func(logged results.Event) bool {
			return strings.HasPrefix(logged.Description, ending)
		})
		if assert.GreaterOrEqual(c.t, j, 0, "%s lacks the end of the event %s", c.name, e.action) {
			onTime(trial.Events[j].OffsetS-start.OffsetS, e.duration)
		}
	}
}
