package report_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/testsupport/reporttest"
)

func TestConditionsNameWhatTheUserSet(t *testing.T) {
	run := reporttest.RunAt(1000)
	run.Experiment.Explicit = map[string]string{
		"value-size":       "256",  // is stated in any case
		"max-message-size": "auto", // has an effective value
		"chunk-size":       "4KiB", // affects only one variant
		"codec":            "a",
	}
	run.Variants[0].Config["chunk-size"] = "1MiB"
	run.Variants[1].Config["chunk-size"] = "4KiB"
	r := reporttest.NewReport(run)
	assert.Contains(t, reporttest.RenderText(t, r),
		" value-size=256B storage=memory chunk-size=4KiB max-message-size=4MiB · codec=a unless varied\n")
	assert.Contains(t, reporttest.VisibleText(reporttest.RenderHTML(t, r)), "chunk-size 4KiB")
}

func TestConditionsNameDistantNodes(t *testing.T) {
	run := reporttest.RunAt(1000)
	for _, v := range run.Variants {
		v.Config["link-delay@2+3"] = "40ms"
	}
	assert.Contains(t, reporttest.RenderText(t, reporttest.NewReport(run)), " link-delay@2+3=40ms")
}

func TestConditionsNameTheSimulatedDiskOnce(t *testing.T) {
	for _, tt := range []struct{ first, second, explicit, want string }{
		{first: "1ms", second: "1ms", want: "disk-delay=1ms"},
		{first: "0s", second: "1ms", want: "disk-delay=1ms by default in a simulation"},
		{first: "0s", second: "2ms", explicit: "2ms", want: "disk-delay=2ms"},
		{first: "0s", second: "0s", explicit: "0s", want: "disk-delay=0"},
	} {
		run := reporttest.RunAt(1000)
		run.Experiment.Explicit = map[string]string{}
		if tt.explicit != "" {
			run.Experiment.Explicit["disk-delay"] = tt.explicit
		}
		for i, delay := range []string{tt.first, tt.second} {
			run.Variants[i].Config["topology"] = "simulated"
			run.Variants[i].Config["disk-delay"] = delay
		}
		text := reporttest.RenderText(t, reporttest.NewReport(run))
		assert.Contains(t, text, tt.want)
		assert.Equal(t, 1, strings.Count(text, "disk-delay"), text)
	}
}

func TestConditionsNameClientSideBatching(t *testing.T) {
	run := reporttest.RunAt(1000)
	for _, calls := range []string{param.CallsUnary.Value, param.CallsBatched.Value} {
		for _, v := range run.Variants {
			v.Config["calls"] = calls
		}
		isNamed := strings.Contains(reporttest.RenderText(t, reporttest.NewReport(run)), "calls="+calls)
		assert.Equal(t, calls == param.CallsBatched.Value, isNamed, calls)
	}
}

// Advice on chunk sizes depends on the codec, and benchmarks do not start from that of raftkv serve.
func TestConditionsNameTheCodecThatDoesNotShip(t *testing.T) {
	for codec, want := range map[string]bool{"proto": true, "zero-copy": false} {
		run := reporttest.RunAt(1000)
		for _, v := range run.Variants {
			v.Params["codec"] = codec
		}
		isNamed := slices.Contains(report.FixedSettings(reporttest.NewReport(run)), param.Codec.With(codec))
		assert.Equal(t, want, isNamed, codec)
	}
}

func TestConditionsGiveTheTrialsAsMeasured(t *testing.T) {
	run := reporttest.RunAt(1000)
	assert.Equal(t, "4 repetitions × 1 s", report.DescribeTrials(run, ""))
	assert.Equal(t, "4 repetitions × 1 s (1.3 s with warm-up)", report.DescribeTrials(run, "1.3 s"))

	for i, trial := range run.TrialsOf("", results.TrialMeasured) {
		trial.WindowS = 0.2 + float64(i)/1e4
		trial.ShortSlices = &results.ShortSlices{}
	}
	assert.Equal(t, "4 repetitions of 1.3 s, including warm-up; latency was measured for 0.2 s of each",
		report.DescribeTrials(run, "1.3 s"))

	for _, trial := range run.TrialsOf("v02", results.TrialMeasured) {
		trial.WindowS = 0.35
	}
	run.Trials[0].Outcome = results.OutcomeInvalid
	assert.Equal(t, "3–4 repetitions; latency was measured for 0.2–0.35 s of each", report.DescribeTrials(run, ""))
}

func TestTimeWithWarmupCoversTheLongestWindow(t *testing.T) {
	run := reporttest.RunAt(1000)
	for _, trial := range run.TrialsOf("", results.TrialMeasured) {
		trial.LoadS = 1.3
		if trial.Variant == "v02" {
			trial.WindowS, trial.LoadS = 20, 25
		}
	}
	assert.Equal(t, "4 repetitions × 1–20 s (1.3–25 s with warm-up)",
		reporttest.NewReport(run).Conditions().TrialsWithWarmup)
}
