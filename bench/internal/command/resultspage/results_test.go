package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/command/resolve"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/request"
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
	if run != "stores" && run != "etcd-server" {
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
	pattern := regexp.MustCompile(`(?m)^(measure|simulate|record) ` + run + `( [^#\n]*|$)`)
	command := pattern.FindStringSubmatch(strings.ReplaceAll(script, "\\\n", ""))
	require.NotNil(t, command, "scripts/results does not record %s", run)
	switch {
	case strings.Contains(command[2], ".yaml"):
		e, err := experiment.Load("../../../stores/"+run+".yaml", targetsOf(t, run))
		require.NoError(t, err)
		return e
	case command[1] == "record":
		e, _, err := resolve.Request(requestOf(command[2]), targetsOf(t, run))
		require.NoError(t, err)
		return e
	}

	e := studytest.LoadExperiment(t, run)
	if command[1] == "simulate" {
		require.NoError(t, e.Set("topology", "simulated"))
	}
	return e
}

// requestOf returns the presets and the settings of a command line.
func requestOf(command string) request.Request {
	var req request.Request
	for _, flag := range regexp.MustCompile(` -+([a-z0-9-]+) ([^- ]\S*)`).FindAllStringSubmatch(command, -1) {
		switch name, values := flag[1], strings.Split(flag[2], ","); name {
		case "repetitions", "d":
		case "preset":
			req.Presets = append(req.Presets, request.Preset{Name: values[0]})
		case "c":
			req = req.WithOption("clients", values...)
		default:
			req = req.WithOption(name, values...)
		}
	}
	return req
}

// A change to an experiment must not break the page, which would show only after all measurements. The figures
// are random here, so the claims need not hold.
func TestResultsPageMatchesExperiments(t *testing.T) {
	testutil.SkipIfShort(t)
	script := readFile(t, "../../../../scripts/results")
	runs := t.TempDir()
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
	writeRafthttp(t, runs, runtest.Quick().Environment.Commit)
	d, err := render(runs, pageTemplate)
	require.NoError(t, err)

	// The published page is from this template.
	headings := regexp.MustCompile(`(?m)^#+ .*|images/.*\.svg`)
	assert.Equal(t, headings.FindAllString(d.text.String(), -1),
		headings.FindAllString(readFile(t, "../../../../docs/results.md"), -1))
	sections := strings.Split(d.text.String(), "\n### ")[1:]
	require.NotEmpty(t, sections)
	for _, section := range sections {
		title, _, _ := strings.Cut(section, "\n")
		assert.Regexp(t, "\n`(raftbench run|go test)", section, title)
	}
}
