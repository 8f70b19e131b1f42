package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
)

// twoTargetsReport compares two targets under one load for each ratio of the second to the first.
func twoTargetsReport(first, second string, repetitions int, ratios ...float64) *Report {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Name:        "two",
		Axes:        []string{"target", "clients", "value-size", "keys"},
		Metric:      "ops/s",
		Margin:      0.05,
		Repetitions: repetitions,
		DurationS:   1,
	})
	loads := []string{"clients=64 value-size=256", "clients=4 value-size=1000KiB keys=16"}
	for i, ratio := range ratios {
		baseline := b.AddMeasured(1000, 1e6, strings.Fields("target="+first+" "+loads[i])...)
		baseline.Baseline = true
		id := baseline.ID
		b.AddMeasured(1000*ratio, 1e6, strings.Fields("target="+second+" "+loads[i])...).BaselineID = id
	}
	b.AddTrials()
	return newReport(b.Run)
}

func TestStoresTableNamesItsLoads(t *testing.T) {
	r := twoTargetsReport("raftkv", "etcd", 4, 0.5, 0.5)
	assert.Regexp(t, `\n +clients=4\n +clients=64 +value-size=1000KiB\n +ops/s +value-size=256B +keys=16\n`,
		renderText(t, r))
	assert.Contains(t, renderHTML(t, r), ">clients=4 value-size=1000KiB keys=16</th>")
	assert.Contains(t, r.Findings.Headline, "With 64 clients, value-size=256B and no client-side batching,")
}

func TestGoCodeOnlyWhereRaftkvIsBest(t *testing.T) {
	const omission = "the run did not show raftkv to be the best target"
	for name, c := range map[string]struct {
		report               *Report
		hasCode, hasOmission bool
	}{
		"inconclusive":             {report: twoTargetsReport("raftkv", "etcd", 2, 3), hasOmission: true},
		"equivalent":               {report: twoTargetsReport("raftkv", "etcd", 20, 1), hasOmission: true},
		"the other store wins":     {report: twoTargetsReport("raftkv", "etcd", 4, 3), hasOmission: true},
		"the echo server wins":     {report: twoTargetsReport("raftkv", "echo", 4, 3), hasOmission: true},
		"raftkv stays ahead":       {report: twoTargetsReport("raftkv", "etcd", 4, 0.3), hasCode: true},
		"raftkv beats a baseline":  {report: twoTargetsReport("etcd", "raftkv", 4, 3), hasCode: true},
		"each wins under one load": {report: twoTargetsReport("raftkv", "etcd", 4, 0.3, 3), hasCode: true, hasOmission: true},
	} {
		code := goCode(c.report)
		assert.Equal(t, c.hasCode, strings.Contains(code, "var Best1"), "%s:\n%s", name, code)
		assert.Equal(t, c.hasOmission, strings.Contains(code, omission), "%s:\n%s", name, code)
	}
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
	assert.Regexp(t, `raftkv \(grpc-server=grpc-go\) reaches .*: raftkv \(grpc-server=inline\) 2\.\d\dx`,
		r.Findings.Headline)
}
