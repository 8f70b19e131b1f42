package experiment

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

func TestEverySettingDeclaresItsEvidence(t *testing.T) {
	isGauge := node.MetricNames()
	isGauge[results.CounterAttemptTimeouts] = false
	for _, s := range raftkvSettings() {
		isDeclared := assert.NotEmpty(t, s.Evidence, `%s needs a limit tag or an evidence tag`, s.Name)
		if !isDeclared || slices.Equal(s.Evidence, []string{setting.Always}) {
			continue
		}
		for _, counter := range s.Evidence {
			gauge, exists := isGauge[counter]
			assert.True(t, exists && !gauge, "the evidence of %s names %q, which is not a counter", s.Name, counter)
		}
		first := results.EvidenceOf(s.Evidence[0])
		assert.NotEmpty(t, first.Observed, "describe %s in results/evidence.go", s.Evidence[0])
	}
}

// A report advises on these settings after almost any load, so each of them needs a reason.
func TestSettingsThatNeedNoParticularLoad(t *testing.T) {
	reasons := map[string]string{
		"topology":      "it decides which processes share a runtime and a machine",
		"server-bin":    "two builds can differ in anything",
		"tls":           "every message is encrypted",
		"calls":         "every operation takes the path that it selects",
		"conns":         "calls use all connections in turn",
		"gomaxprocs":    "even one request passes through several goroutines, which wake idle threads",
		"tick":          "even an idle leader sends heartbeats at this interval",
		"scan-pin-time": "Expand requires scans of several pages, and each keeps its view for this long",

		"peer-transport": "it carries every append and every confirmation of a read",
		"codec":          "it encodes every append",
		"merge-appends":  "any append may be queued beside another, if only one with a commit index",
		"storage":        "it stores every entry",
		"sync":           "every entry waits for it",
		"raft-loop":      "it decides what happens during every fsync",
		"read":           "every read takes the path that it selects",
	}
	trivial := []string{setting.Always, results.CounterCommands, "appends_sent", results.CounterReads}
	var names []string
	for _, s := range raftkvSettings() {
		if param.IsWorkload(s.Name) {
			continue // it is a condition of the measurement, on which no report advises
		}
		if slices.ContainsFunc(s.Evidence, func(counter string) bool { return slices.Contains(trivial, counter) }) {
			names = append(names, s.Name)
		}
	}
	assert.ElementsMatch(t, slices.Collect(maps.Keys(reasons)), names)
}

// A report can name the setting behind each limit that the nodes count.
func TestEvidenceOfLimits(t *testing.T) {
	evidence := new(Matrix).Evidence()
	evidence["client window"] = []string{"client_window_reached"} // the limit with two settings
	// These limits have no setting.
	evidence["congestion window"] = []string{"congestion_window_reached"}
	evidence["disk space"] = []string{"disk_space_reached"}
	evidence["no quorum with room"] = []string{"quorum_capacity_reached"}
	evidence["operations in flight"] = []string{"admission_count_reached"}
	for counter := range node.MetricNames() {
		// Every log reaches log-retention sooner or later, and nothing waits for that.
		if strings.HasSuffix(counter, "_reached") && counter != "log_retention_reached" {
			assert.Contains(t, evidence[param.LimitCountedBy(counter)], counter,
				"name it in the limit tag of its setting, and run make settings-reference")
		}
	}
}
