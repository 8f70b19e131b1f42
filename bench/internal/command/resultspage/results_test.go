package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/fakestore"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
	"raftlab/bench/stores/etcdraft"
	"raftlab/bench/stores/hashicorp"
	"raftlab/internal/testutil"
)

// targetsOf returns the targets of an experiment in bench/stores. Those of the module
// bench/stores/servers are replaced with stubs.
func targetsOf(t *testing.T, run string) *driver.Registry {
	t.Helper()
	targets := experiment.NewRegistry()
	if run != "stores" {
		require.NoError(t, targets.AddSystem(hashicorp.System()))
		require.NoError(t, targets.AddSystem(etcdraft.System()))
		return targets
	}
	settings := &struct {
		DirectGet   bool   `setting:"direct-get" usage:"any replica serves a get"`
		BatchApply  bool   `setting:"batch-apply-ch" usage:"the leader batches writes"`
		Consistency string `setting:"consistency" usage:"consistency of gets"`
	}{}
	for _, name := range []string{"etcd", "nats", "hashicorp", "dragonboat"} {
		require.NoError(t, targets.AddSystem(fakestore.Stub(name, settings)))
	}
	return targets
}

// experimentOf returns the experiment of a run of scripts/results.
func experimentOf(t *testing.T, script, run string) *experiment.Experiment {
	t.Helper()
	command := regexp.MustCompile(`(?m)^(measure|simulate|record) ` + run + `( |$)`).FindStringSubmatch(script)
	require.NotNil(t, command, "scripts/results does not record %s", run)
	if command[1] == "record" {
		e, err := experiment.Load("../../../stores/"+run+".yaml", targetsOf(t, run))
		require.NoError(t, err)
		return e
	}

	e := studytest.LoadExperiment(t, run)
	if command[1] == "simulate" {
		require.NoError(t, e.Set("topology", "simulated"))
	}
	return e
}

// A change to an experiment must not break the page, which would show only after all measurements.
func TestResultsPageMatchesExperiments(t *testing.T) {
	testutil.SkipIfShort(t)
	script := readFile(t, "../../../../scripts/results")
	runs, out := t.TempDir(), t.TempDir()
	for _, match := range regexp.MustCompile(`run "([a-z-]+)"`).FindAllStringSubmatch(pageTemplate, -1) {
		name := match[1]
		simulated := studytest.Simulate(t, experimentOf(t, script, name), 1)
		run := runtest.NewBuilder(1, simulated.Experiment).Run
		run.Variants = simulated.Variants
		run.Trials = simulated.Trials
		for i := range run.Trials {
			run.Trials[i].BytesPerS = run.Trials[i].OpsPerS // which every link can carry
			run.Trials[i].Processes = map[string]results.Process{"node1": {RSSBytes: 2 << 30, HeapBytes: 1 << 30}}
		}
		runtest.Save(t, filepath.Join(runs, name), run)
	}
	_, err := writePage(runs, out, pageTemplate)
	require.NoError(t, err)

	page := readFile(t, out, "results.md")
	assert.Regexp(t, "^<!-- Generated", page)
	assert.NotRegexp(t, `are shown|more (result|group)|has the result of each`, page, "nothing is cut off")
	sections := strings.Split(page, "\n## ")[2:] // after "Reading the tables"
	require.NotEmpty(t, sections)
	for _, section := range sections {
		title, _, _ := strings.Cut(section, "\n")
		assert.Contains(t, section, "- Reproduce with: `raftbench run ", title)
	}
	for _, image := range regexp.MustCompile(`\]\((images/.+?)\)`).FindAllStringSubmatch(page, -1) {
		assert.FileExists(t, filepath.Join(out, image[1]))
	}

	// docs/tuning.md shows these two.
	assert.Contains(t, readFile(t, out, "images", "results-chunk-size.svg"), ">peer-transport=unary<")
	assert.Contains(t, readFile(t, out, "images", "results-chunk-size-2.svg"), ">codec=zero-copy<")
	assert.Contains(t, readFile(t, out, "images", "results-chunk-size-2.svg"), "link-delay=0s")
}
