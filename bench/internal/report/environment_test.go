package report

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// The commit is that of raftkv or, for another store, that of raftbench.
func TestShortCommit(t *testing.T) {
	for serverInfo, want := range map[string]string{
		"":                                  "0123456",
		"etcd 3.6.5":                        "0123456",
		"89abcdef-dirty go1.26, etcd 3.6.5": "89abcdef-dirty",
		"unknown go1.26":                    "unknown",
	} {
		assert.Equal(t, want, ShortCommit(results.Environment{Commit: "0123456", ServerInfo: serverInfo}), serverInfo)
	}
}

func TestFormatBuild(t *testing.T) {
	for want, env := range map[string]results.Environment{
		"raftlab 1.2.3 (0123456)": {Version: "1.2.3", Commit: "0123456", ServerInfo: "etcd 3.6.5"},
		"raftlab 1.0.0 (89abcde)": {Version: "1.2.3", ServerVersion: "1.0.0", ServerInfo: "89abcde go1.26"},
		"raftlab 1.2.3":           {Version: "1.2.3", Commit: "unknown"}, // a user's own program
		"raftlab 0123456":         {Commit: "0123456"},                   // a run that recorded no version
	} {
		assert.Equal(t, want, FormatBuild(env))
	}
}

// The first lines say whether writes wait for a disk, and whether the CPU limited throughput.
func TestEnvironmentNotes(t *testing.T) {
	const inMemory = "Storage is in memory (no fsync)."
	r := topologyReport()
	assert.Equal(t, []string{inMemory, "The load generator used up to 28% of the CPU."}, environmentNotes(r))

	r.Run.BackgroundCPU = 0.15
	Analyze(r)
	assert.Equal(t, []string{
		inMemory,
		"CPU-bound: the load generator used up to 28% of the CPU; expect more on dedicated hosts.",
	}, environmentNotes(r))

	r.Run.BackgroundCPU = 0.9
	Analyze(r)
	assert.Contains(t, environmentNotes(r),
		"CPU-bound: other programs used 90% of the CPU; expect higher throughput on an idle host.")

	sleeping := topologyReport()
	sleeping.Run.BackgroundCPU = 0.9
	for _, trial := range sleeping.Run.Trials {
		for name, process := range trial.Processes {
			process.CPUS /= 20
			trial.Processes[name] = process
		}
	}
	Analyze(sleeping)
	note, _ := CPUNote([]*Report{sleeping})
	assert.Regexp(t, "^The load generator used up to 1", note, "a store that mostly waits is not CPU-bound")

	for _, v := range r.Run.MeasuredVariants() {
		v.Config["rate"] = "500"
	}
	_, isCPUBound := CPUNote([]*Report{r})
	assert.False(t, isCPUBound, "in an open loop, the rate sets the throughput")

	maps.Copy(r.Run.MeasuredVariants()[0].Config, map[string]string{"storage": "wal", "sync": "never"})
	assert.Empty(t, StorageNote([]*Report{r}), "the variants differ in storage")
}
