package explain_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/explain"
	"raftlab/bench/internal/testsupport/labtest"
	"raftlab/internal/testutil"
)

// valuesOf returns the values that a setting has in consecutive jobs, without repeating one.
func valuesOf(jobs []lab.Job, name string) []string {
	var values []string
	for _, j := range jobs {
		values = append(values, j.Variant.Config[name])
	}
	return slices.Compact(values)
}

func TestStoreIsSmallUnlessItsSizeCanMatter(t *testing.T) {
	const (
		large     = "keys=12000 "
		library   = large + fullBatches
		allTrials = "The trials used a small store of 1,000 keys, so their absolute figures are withheld. " +
			"To measure those, replace --explain with --topology simulated."
		onlyScreening = "The screening used a small store of 1,000 keys, and the confirmation all keys."
	)
	gains := map[string]float64{"MaxAppendEntries=256": 3}
	small, full := []string{"1000"}, []string{"12000"}
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		system          system
		screened        []string
		confirmed, note string
	}{
		"an idle CPU": {
			system: system{flags: library, cpuBusy: 0.1, gains: gains}, screened: small, confirmed: "1000", note: allTrials,
		},
		"a busy CPU": {
			system: system{flags: library, cpuBusy: 0.4}, screened: small, confirmed: "12000", note: onlyScreening,
		},
		"a remedy that may fill the CPU": {
			system:   system{flags: library, cpuBusy: 0.2, gains: gains},
			screened: small, confirmed: "12000", note: onlyScreening,
		},
		"a busy CPU and too many keys": {
			system:   system{flags: fullBatches + "keys=1000000", cpuBusy: 0.4},
			screened: small, confirmed: "1000", note: allTrials,
		},
		"a follower that needed a snapshot": {
			system: system{flags: library, reached: "snapshots_installed"}, screened: []string{"1000", "12000"},
		},
		"a load that fails": {
			system: system{flags: library, remedies: "MaxAppendEntries=256"}, screened: []string{"1000", "12000"},
		},
		"frequent snapshots":          {system: system{flags: library + "SnapshotInterval=1s"}, screened: full},
		"snapshots by count":          {system: system{flags: large + "preset=etcd-raft"}, screened: full},
		"snapshots on a limited disk": {system: system{flags: large + "storage=wal disk-bandwidth=9MB/s"}, screened: full},
		"a catch-up":                  {system: system{flags: library + "events=join+at+1ms"}, screened: full},
		"a slow follower":             {system: system{flags: library + "link-delay@3=9ms"}, screened: full},
		"conflicts":                   {system: system{flags: large + "op=rmw"}, screened: full},
		"scans":                       {system: system{flags: large + "op=scan"}, screened: full},
		"few keys":                    {system: system{flags: fullBatches + "keys=10"}, screened: []string{"10"}},
		"the default keys":            {system: system{flags: fullBatches}, screened: []string{"10000"}},
	}, "an idle CPU", "a catch-up") {
		t.Run(name, func(t *testing.T) {
			r, jobs := tt.system.explain(t)
			assert.Equal(t, tt.screened, valuesOf(jobs, "keys"))
			if tt.note == "" {
				assert.Equal(t, jobs[len(jobs)-1].Variant.Config["keys"], r.Run.Variants[0].Config["keys"])
				assert.NotContains(t, page.Digest(r).Text(), "small store")
				return
			}
			for _, v := range r.Run.Variants {
				assert.Equal(t, tt.confirmed, v.Config["keys"], v.Name)
				assert.Equal(t, tt.note == allTrials, strings.HasSuffix(v.Note, ", with only 1000 keys"), v.Note)
			}
			assert.Contains(t, briefOf(t, reopen(t, r.Run)), tt.note)
		})
	}
}

func TestSmallStoreShowsOnlyChanges(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, tt := range map[string]struct {
		cpuBusy      float64
		hasAbsolutes bool
	}{
		"a small store": {cpuBusy: 0.1},
		"all keys":      {cpuBusy: 0.2, hasAbsolutes: true},
	} {
		t.Run(name, func(t *testing.T) {
			gains := map[string]float64{"MaxAppendEntries=256": 3}
			live, _ := system{flags: fullBatches + "keys=12000", cpuBusy: tt.cpuBusy, gains: gains}.explain(t)
			r := reopen(t, live.Run)
			assert.Contains(t, briefOf(t, r), "It raises throughput 3.0x.")

			var csv, json, html strings.Builder
			require.NoError(t, page.Full(r).WriteHTML(&html))
			require.NoError(t, export.WriteCSV(&csv, []*report.Report{r}))
			require.NoError(t, export.WriteJSON(&json, []*report.Report{r}))
			assert.Equal(t, tt.hasAbsolutes, strings.Contains(briefOf(t, r), "variant ops/s"), "the table")
			assert.Equal(t, tt.hasAbsolutes, strings.Contains(csv.String(), "trials,ops/s"), "CSV")
			assert.Equal(t, tt.hasAbsolutes, strings.Contains(json.String(), `"`+results.MetricThroughput+`": {`), "JSON")
			assert.Equal(t, tt.hasAbsolutes, strings.Contains(json.String(), `"utilization"`), "JSON")
			assert.Equal(t, tt.hasAbsolutes, strings.Contains(html.String(), "Its latencies were"), "the page's details")
			isLatency := func(s doc.Section) bool { return s.ID == "latency" }
			assert.Equal(t, tt.hasAbsolutes, slices.ContainsFunc(page.Sections(r), isLatency), "the page's sections")
		})
	}
}

func TestSmallStoreKeepsTheWarningAboutTheArithmetic(t *testing.T) {
	s := system{flags: "preset=hashicorp-raft clients=600 disk-delay=20ms keys=12000", cpuBusy: 0.1}
	r, _ := s.explain(t)
	explain.NewRecord(s.load(t)).CopyTo(r.Run)
	require.True(t, r.Run.HasSmallStore())
	brief := briefOf(t, reopen(t, r.Run))
	assert.Contains(t, brief, "The baseline reaches only")
	assert.Contains(t, brief, "small store")
	assert.NotContains(t, brief, "unchanged", "the only row would have no figure")

	r.Run.Complete, r.Run.Trials = false, r.Run.Trials[:1]
	assert.Contains(t, briefOf(t, reopen(t, r.Run)), "small store", "an interrupted run")
}

func TestUnfinishedScreeningMentionsItsSmallStore(t *testing.T) {
	testutil.SkipIfShort(t)
	for reached, isSmall := range map[string]bool{"": true, "snapshots_installed": false} {
		s := system{flags: fullBatches + "keys=12000", reached: reached}
		load := s.load(t)
		record := explain.NewRecord(load)
		_, err := explain.Screen(t.Context(), load, func(_ context.Context, round *study.Runner) error {
			(&labtest.Lab{Complete: s.complete}).Run(t, round)
			record.Add(round.Run)
			return nil
		}, func(string) {})
		require.NoError(t, err)

		run := record.Unfinished(context.Canceled)
		assert.Equal(t, isSmall, run.Experiment.Explanation.SingleTrials[0].Value == 0, "the throughput is withheld")
		text := page.Digest(reopen(t, run)).Text()
		if isSmall {
			assert.Contains(t, text, "small store")
		} else {
			assert.NotContains(t, text, "small store")
		}
	}
}

func TestOnlyTheScreeningDropsAnIdleCPU(t *testing.T) {
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		system    system
		cores     []string
		baselines int
	}{
		"idle":                {system: system{flags: fullBatches, cpuBusy: 0.1}, cores: []string{"2", "0"}, baselines: 2},
		"idle at its ceiling": {system: system{flags: fullLink, cpuBusy: 0.1}, cores: []string{"2", "0"}, baselines: 1},
		"busy at its ceiling": {system: system{flags: fullLink, cpuBusy: 0.4}, cores: []string{"2"}, baselines: 1},
		"a load that only the CPU limits": {
			system: system{cpuBusy: 0.1}, cores: []string{"2"}, baselines: 1,
		},
		"a change that only the CPU limits": {
			system: system{flags: "link-bandwidth=250MB/s", cpuBusy: 0.1}, cores: []string{"2"}, baselines: 1,
		},
		"free": {system: system{flags: fullBatches + "cores=0"}, cores: []string{"0"}, baselines: 1},
	}, "idle") {
		r, jobs := tt.system.explain(t)
		assert.Equal(t, tt.cores, valuesOf(jobs, "cores"), name)
		assert.Len(t, slices.DeleteFunc(jobs, func(j lab.Job) bool { return !j.Variant.Baseline }), tt.baselines, name)
		assert.Equal(t, tt.cores[0], r.Run.Variants[0].Config["cores"], name)
	}
}

func TestFreeCPUIsNoGain(t *testing.T) {
	s := system{flags: fullBatches, cpuBusy: 0.2}
	comparison := screen(t, s.load(t), &labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
		if s.complete(j, trial); j.Variant.HasFreeCPU() {
			trial.OpsPerS *= 1.2
		}
	}})
	assert.Len(t, comparison.Matrix.Variants, 1)
}

func TestWindowThatWasMostlyWholeIsNotCalledShortened(t *testing.T) {
	load := system{flags: fullBatches}.load(t)
	load.Experiment.Measure.FixDuration(time.Second)
	l := &labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
		if j.Repetition > 1 {
			trial.WindowS = 1
		}
	}}
	comparison := screen(t, load, l)
	l.Run(t, comparison)
	require.Positive(t, comparison.Run.Experiment.Explanation.GivenWindowS)
	assert.Empty(t, all.NewReport("", comparison.Run).Findings.Tables[0].Notes)
}

func TestOnlyAClearAndSteadyGainIsConfirmedBriefly(t *testing.T) {
	const note = "Windows ended once they had counted enough, even before the 9 s of --duration."
	const frequent = fullBatches + "SnapshotInterval=1s " // but only after 8,192 entries
	gain := func(factor float64) map[string]float64 { return map[string]float64{"MaxAppendEntries=256": factor} }
	withSecond := func(factor float64) system {
		return system{gains: map[string]float64{"calls=batched": 2, "codec=zero-copy": factor}}
	}
	withTail := withSecond(1)
	withTail.tailGains = map[string]float64{"codec=zero-copy": 3}
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		system   system
		isBrief  bool
		controls int
	}{
		"a clear gain":                  {system: system{flags: fullBatches, gains: gain(2)}, isBrief: true},
		"a small gain":                  {system: system{flags: fullBatches, gains: gain(1.3)}, controls: 1},
		"nothing helps":                 {system: system{flags: fullBatches}, isBrief: true},
		"a distant second":              {system: withSecond(1.3), isBrief: true},
		"a close second":                {system: withSecond(1.9), controls: 1},
		"a gain in the tail":            {system: withTail, controls: 1},
		"an election":                   {system: system{flags: fullBatches, gains: gain(2), reached: "elections_won"}},
		"frequent snapshots":            {system: system{flags: frequent + "SnapshotThreshold=1", gains: gain(2)}},
		"too few writes for a snapshot": {system: system{flags: frequent, gains: gain(2)}, isBrief: true},
		"enough with the gain":          {system: system{flags: frequent, gains: gain(9)}},
		"enough with the preload":       {system: system{flags: frequent + "keys=9000", gains: gain(2)}},
		"a slow follower":               {system: system{flags: fullBatches + "link-delay@3=9ms", gains: gain(2)}},
		"a load that fails":             {system: system{flags: fullBatches, remedies: "MaxAppendEntries=256"}},
	}, "a clear gain", "a small gain") {
		t.Run(name, func(t *testing.T) {
			load := tt.system.load(t)
			load.Experiment.Measure.FixDuration(9 * time.Second)
			l := &labtest.Lab{Complete: tt.system.complete}
			comparison := screen(t, load, l)
			l.Run(t, comparison)

			last := l.Batches[len(l.Batches)-1]
			assert.Equal(t, tt.isBrief, last.Window < 9*time.Second)
			assert.Equal(t, tt.isBrief, last.Policy.Lengths == lab.BriefLengths)
			assert.Len(t, comparison.Run.Design.Controls(), tt.controls)
			notes := all.NewReport("", comparison.Run).Findings.Tables[0].Notes
			assert.Equal(t, tt.isBrief, slices.Contains(notes, note), notes)
		})
	}
}
