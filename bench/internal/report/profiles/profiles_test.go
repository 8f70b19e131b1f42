package profiles_test

import (
	"html"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// profiledReport returns a report whose leaders take 10 µs and 40 µs per operation. The difference is
// in system calls, although the slower variant has fewer samples in every layer.
func profiledReport(change func(baseline, variant *results.Trial)) *report.Report {
	b := runtest.NewBuilder(1, results.ExperimentInfo{Name: "x", Axes: []string{"batching"}, Repetitions: 4, DurationS: 1})
	b.AddMeasured(100e3, 1e6, "batching=greedy").Baseline = true
	b.AddMeasured(10e3, 1e6, "batching=none")
	b.AddTrials()

	setProfile := func(t *results.Trial, dir string, opsPerS float64, syscalls, raft int64) {
		t.OpsPerS = opsPerS
		t.BytesPerS = 256 * opsPerS
		t.Profiles = []string{dir + "/follower/cpu.pb.gz", dir + "/leader/cpu.pb.gz"}
		t.LeaderProfile = &results.CPUProfile{
			Dir:       dir + "/leader",
			DurationS: 10,
			CPUS:      float64(syscalls+raft) / 100,
			Samples:   syscalls + raft,
			Layers:    map[results.Layer]int64{results.LayerSyscalls: syscalls, results.LayerRaft: raft},
			Functions: []results.ProfileFunction{
				{Name: "go.etcd.io/raft/v3.step", Flat: raft, Cumulative: raft},
				{Name: "net.wrapper", Cumulative: syscalls, Wrapper: true},
				{Name: "syscall.write", Flat: syscalls, Cumulative: syscalls},
			},
		}
	}
	for i := range b.Run.Trials { // without measured CPU time, the sampled time counts
		b.Run.Trials[i].Processes = nil
	}
	trials := b.Run.TrialsOf("", results.TrialProfile)
	setProfile(trials[0], "pprof/v01-batching=greedy", 100e3, 600, 400)
	setProfile(trials[1], "pprof/v02-batching=none", 10e3, 359, 41)
	if change != nil {
		change(trials[0], trials[1])
	}
	r := reporttest.NewReport(b.Run)
	r.Dir = "my run"
	return r
}

func TestProfileSection(t *testing.T) {
	r := profiledReport(nil)
	assert.Empty(t, profiles.ProfileWarnings(r))
	assert.Equal(t, []string{
		"With batching=greedy, the leader uses 10 µs of CPU time per op: " +
			"60% in system calls; 40% in Raft and its log.",
		"With batching=none, it uses 40 µs per op. The largest change is +29.9 µs in system calls.",
	}, profiles.ConcludeProfiles(r))
	assert.Equal(t, [][]string{
		{"system calls", "6 µs", "60%", "35.9 µs", "90%", "+29.9 µs"},
		{"Raft and its log", "4 µs", "40%", "4.1 µs", "10%", "within noise"},
		{"total", "10 µs", "100%", "40 µs", "100%", "+30 µs"},
	}, profiles.LayersTable(r).Rows)
	assert.Equal(t, [][]string{{"syscall.write", "6 µs", "35.9 µs", "+29.9 µs"}}, profiles.ChangedFunctionsTable(r).Rows)
	assert.Equal(t, [][]string{{"syscall.write", "60%", "6 µs"}, {"raft/v3.step", "40%", "4 µs"}},
		profiles.FunctionsTable("", r.Summary.Profiles.Leaders[0].Cumulative, r.Summary.Profiles.Unit).Rows)

	const leader = "my run/pprof/v01-batching=greedy/leader"
	assert.Equal(t, leader, profiles.LeaderDir(r))
	assert.Contains(t, html.UnescapeString(reporttest.RenderHTML(t, r)), "go tool pprof -http=: -diff_base '"+leader+
		"/cpu-per-op.pb.gz' 'my run/pprof/v02-batching=none/leader/cpu-per-op.pb.gz'")
	assert.Regexp(t, `Profile +go tool pprof -http=: (\\\n +)?'`+leader+`/cpu.pb.gz'\n`, reporttest.RenderText(t, r))
	assert.Contains(t, reporttest.RenderJSON(t, r), `"name": "syscall.write"`)
}

// A profile divides the CPU time of the measured trials, so that a report has one value for it.
func TestProfileDividesMeasuredCPUTime(t *testing.T) {
	for metric, change := range map[string]func(*results.Trial){
		results.MetricLeaderCPU:      func(*results.Trial) {},
		results.MetricLeaderCPUPerMB: func(t *results.Trial) { t.BytesPerS = 1e5 * t.OpsPerS },
		results.MetricCPUPerOp:       func(t *results.Trial) { t.LeaderProfile.Shared = true },
	} {
		run := profiledReport(func(baseline, variant *results.Trial) {
			change(baseline)
			change(variant)
		}).Run
		for _, trial := range run.TrialsOf("", results.TrialMeasured) {
			trial.BytesPerS = 1e5 * trial.OpsPerS
			trial.Stages = &results.Stages{Leader: 1}
			trial.Processes = map[string]results.Process{
				"node1": {CPUS: 1.5}, "node2": {CPUS: 0.2}, "node3": {CPUS: 0.2}, results.ProcessGenerator: {CPUS: 0.1},
			}
		}
		r := reporttest.NewReport(run)
		p := r.Summary.Profiles
		for _, leader := range p.Leaders {
			v := r.Variant(leader.Variant)
			assert.InEpsilon(t, v.Metrics[metric].Center, leader.CPUNs, 1e-9, metric)
			assert.InEpsilon(t, leader.CPUNs, leader.Layers[0].CPUNs+leader.Layers[1].CPUNs, 1e-9, metric)
			assert.Contains(t, strings.Join(profiles.ConcludeProfiles(r), " "),
				"uses "+tables.MetricCell(v, metric).Text, metric)
		}
		assert.InEpsilon(t, p.Leaders[1].CPUNs-p.Leaders[0].CPUNs,
			p.Change.Layers[0].DeltaNs()+p.Change.Layers[1].DeltaNs(), 1e-9, metric)
	}
}

func TestProfilesOfLargeValuesArePerMB(t *testing.T) {
	r := profiledReport(func(baseline, variant *results.Trial) {
		baseline.BytesPerS = 1e5 * baseline.OpsPerS
		variant.BytesPerS = 1e5 * variant.OpsPerS
	})
	assert.Contains(t, profiles.ConcludeProfiles(r)[0], "100 µs of CPU time per MB")
	assert.Contains(t, profiles.DiffCommand(r.Dir, r.Summary.Profiles), "cpu-per-MB.pb.gz")
}

func TestProfileWarnings(t *testing.T) {
	for want, change := range map[string]func(_, variant *results.Trial){
		"only 100 samples, so small shares are mostly noise; use --profile-duration 36s": func(_, v *results.Trial) {
			v.LeaderProfile.Samples = 100
		},
		"covers one process with all nodes": func(_, v *results.Trial) { v.LeaderProfile.Shared = true },
		"no CPU profile of the leader for batching=none: it changed": func(_, v *results.Trial) {
			v.LeaderProfile = nil
			v.NoLeaderProfile = "it changed"
		},
	} {
		r := profiledReport(change)
		assert.Contains(t, reporttest.RenderHTML(t, r), want)
		assert.Equal(t, r.Summary.Profiles.Leaders[len(r.Summary.Profiles.Leaders)-1].FewSamples,
			profiles.DiffCommand(r.Dir, r.Summary.Profiles) != "", "only two leaders are compared: %s", want)
	}
}

// A run cannot make a command open anything but a file in its own directory, or inject markup.
func TestUntrustedProfiles(t *testing.T) {
	for _, dir := range []string{"../../etc", "pprof/../..", "example.com/x/leader", "pprof/$(id)/leader"} {
		r := profiledReport(func(baseline, _ *results.Trial) {
			baseline.Profiles = []string{dir + "/cpu.pb.gz"}
			baseline.LeaderProfile.Dir = dir
			baseline.LeaderProfile.Functions[0].Name = "<script>"
			baseline.LeaderProfile.Layers["<script>"] = 5
			baseline.LeaderProfile.Layers["negative"] = -5
		})
		assert.Empty(t, profiles.LeaderDir(r), dir)
		assert.Empty(t, profiles.CPUCommand(r, "v01"), dir)
		assert.Empty(t, profiles.DiffCommand(r.Dir, r.Summary.Profiles), dir)
		assert.NotContains(t, reporttest.RenderHTML(t, r), "<script>")
	}
}

func TestSharesOfAProfileNeedSamples(t *testing.T) {
	r := profiledReport(func(_, variant *results.Trial) {
		variant.LeaderProfile.Layers[results.LayerRaft] = 9
		variant.LeaderProfile.Functions[0].Flat = 9
	})
	assert.Equal(t, []string{"Raft and its log", "4 µs", "40%", "–", "–"}, profiles.LayersTable(r).Rows[1][:5])
	assert.Equal(t, []string{"remaining layers", "–", "0%", "4.1 µs", "10%", "–"}, profiles.LayersTable(r).Rows[2])
	assert.Len(t, r.Summary.Profiles.Leaders[1].Flat, 1)
}
