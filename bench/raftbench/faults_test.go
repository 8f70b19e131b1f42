package raftbench

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

const failoverExperiment = `
name: failing
question: What do clients notice?
fixed: {topology: multi-process, op: mixed, rate: 200, clients: 32, keys: 50, tick: 20ms}
include:
  - {storage: wal, events: kill leader at 500ms; restart killed at 1500ms}
  - storage: memory
    events:
      - none
      - pause leader at 500ms for 500ms
      - partition leader at 500ms for 500ms
      - slow follower by 10ms at 500ms for 500ms
      - transfer-leadership at 500ms
  - {storage: memory, events: kill follower at 500ms; restart killed at 1500ms}
group-by: [events]
metric: downtime-ns
measure: {warmup: 100ms, duration: 3s, repetitions: 1, profile-duration: 0s}
`

// When nodes fail and recover during a trial, the run records the events, loses no acknowledged
// write and leaves no processes behind.
func TestFailover(t *testing.T) {
	testutil.SkipIfShort(t)
	file := experimentFile(t, failoverExperiment)
	retry(t, func(try *attempt) {
		dir := newRunPath(t)
		code, _, stderr := raftbench(t.Context(), "run", file, "--verify", "--out", dir, useBuiltServer())
		require.Contains(t, stderr, `skipped events="kill follower at 500ms; restart killed at 1500ms" storage=memory: `+
			"restarting a node requires storage=wal")
		// Whether an open loop keeps up with its schedule depends on the machine.
		assert.Contains(try, []int{exitDone, exitInvalid}, code, stderr)

		run := readRun(t, dir)
		for i := range run.Trials {
			trial := &run.Trials[i]
			plan := variantOf(run, trial).Params["events"]
			assert.Empty(t, trial.Violations, plan)
			checkFailoverTrial(try, trial, plan)
		}
	})
	requireNoProcesses(t)
}

func checkFailoverTrial(try *attempt, trial *results.Trial, plan string) {
	name := plan + ": " + trial.Problem
	assert.Positive(try, trial.VerifiedKeys, name)
	assert.Positive(try, trial.DowntimeNs, name)
	if assert.NotNil(try, trial.Histories, name) {
		assert.Equal(try, 50, trial.Histories.Keys, name)
		assert.GreaterOrEqual(try, trial.Histories.Operations, 100, name)
	}

	var planned, performed []string
	if plan != "none" {
		for step := range strings.SplitSeq(plan, ";") {
			planned = append(planned, strings.Fields(step)[0])
		}
	}
	for _, event := range trial.Events {
		if event.Action != "" {
			performed = append(performed, string(event.Action))
			assert.GreaterOrEqual(try, event.OffsetS, 0.4, name)
		}
	}
	assert.Equal(try, planned, performed, name)

	if strings.HasPrefix(plan, "pause") {
		assert.GreaterOrEqual(try, time.Duration(trial.DowntimeNs), 200*time.Millisecond, name)
	}
}

// If the events leave no quorum, nodes with a WAL are restarted after the window, so that the
// acknowledged writes can be read back.
func TestReadBackAfterQuorumLoss(t *testing.T) {
	testutil.SkipIfShort(t)
	const source = `
name: x
metric: downtime-ns
fixed:
  topology: multi-process
  storage: wal
  sync: batched
  keys: 50
  clients: 8
  rate: 200
  events: kill 1 at 500ms; kill 2 at 500ms
measure: {warmup: 0s, duration: 1500ms, repetitions: 1, profile-duration: 0s}
`
	retry(t, func(try *attempt) {
		run, _ := runExperiment(t, try, source, "--verify", useBuiltServer())
		if run == nil {
			return
		}
		trial := &run.Trials[0]
		assert.Empty(t, trial.Violations)
		assert.Positive(try, trial.AckedKeys)
		assert.Equal(try, trial.AckedKeys, trial.VerifiedKeys)
		assert.Empty(try, trial.Unverified)
		if assert.NotNil(try, trial.Histories) {
			assert.Positive(try, trial.Histories.Keys)
		}
	})
	requireNoProcesses(t)
}
