package lab_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	_ "net/http/pprof" // as raftbench does
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/testsupport/toystore"
	"raftlab/bench/target"
	"raftlab/internal/process"
	"raftlab/internal/testutil"
)

var hostedTopologies = []string{"in-process", "simulated"}

// hostedTargets returns raftkv, toy and buggy.
func hostedTargets() *driver.Registry {
	r := experiment.NewRegistry()
	buggy := target.System{Name: "buggy", Settings: &buggySettings{Bug: "none"}, StartNode: startBuggyNode}
	if err := errors.Join(r.AddSystem(toystore.System()), r.AddSystem(buggy)); err != nil {
		panic(err)
	}
	return r
}

func useHostedTargets(t *testing.T) {
	targets = hostedTargets()
	t.Cleanup(func() { targets = experiment.NewRegistry() })
}

type buggySettings struct {
	Bug string `setting:"bug" role:"scenario" usage:"what the nodes do wrong"`
}

// buggyNode is a toystore.Node with one bug.
type buggyNode struct {
	*toystore.Node

	host *target.Host
	bug  string
	mu   sync.Mutex
}

func startBuggyNode(h *target.Host) (target.Node, error) {
	n := &buggyNode{host: h, bug: h.Settings.(*buggySettings).Bug}
	settings := &toystore.Settings{Batch: 4, Leader: 1}
	n.misbehave("start")
	switch n.bug {
	case "start-error":
		log.Print("error: cannot open the log")
		return nil, errors.New("no log")
	case "no-leader":
		settings.Leader = 0
	case "no-sync":
		h.Sync = func(int) {}
	case "late-sync":
		sync := h.Sync
		h.Sync = func(size int) { go sync(size) }
	case "other-leader":
		log.Print("error injection is off")
		settings.Leader = 2
	case "deaf": // node 3 runs without serving after its restart, and says why only once
		if h.ID == 1 {
			time.AfterFunc(120*time.Millisecond, func() { log.Print(strings.Repeat("error: node 3 is silent\n", 5)) })
		}
		if h.ID == 3 && h.Saved != nil {
			log.Print("error: the log is locked")
			_ = h.Listener.Close()
		}
	case "background-panic":
		time.AfterFunc(time.Millisecond, func() { panic("in the background") })
	case "leak":
		go func() {
			for range time.Tick(time.Millisecond) {
				go func() { select {} }()
			}
		}()
	case "spin":
		go func() {
			for { //nolint:staticcheck // that is the bug
			}
		}()
	case "hoard":
		hoard()
	case "socket":
		listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		go func() { _, _ = listener.Accept() }()
	case "environment":
		fmt.Println("it is", os.Getenv("RAFTLAB_TEST_VARIABLE"))
	}
	n.Node = toystore.Start(h, settings)
	if n.bug == "no-hash" {
		return struct{ target.Node }{n}, nil
	}
	return n, nil
}

// hoarded keeps the memory of hoard alive. The compiler would drop a runtime.KeepAlive from its endless loop.
var hoarded atomic.Pointer[[300 << 20]byte]

// hoard takes more than the memory that measureBug allows, and leaves the trial no time to finish.
func hoard() {
	hoarded.Store(new([300 << 20]byte))
	runtime.GC()
	for { //nolint:staticcheck // a goroutine that waited would let the virtual clock reach a timeout first
	}
}

// misbehave panics, exits or blocks if the bug says so for a method.
func (n *buggyNode) misbehave(method string) {
	switch n.bug {
	case method + "-panic":
		panic("in " + method)
	case method + "-exit":
		os.Exit(0)
	case method + "-fatal":
		log.Fatal("disk full")
	case method + "-block":
		select {}
	}
}

func (n *buggyNode) Put(ctx context.Context, key, value []byte) error {
	n.misbehave("put")
	switch n.bug {
	case "lose":
		key = []byte("other")
	case "chatty":
		log.Print(strings.Repeat("x", 1<<20))
	case "put-error":
		log.Print("error: the log is corrupt")
		time.Sleep(time.Millisecond)
		return errors.New("no")
	case "stall":
		if phase := time.Duration(time.Now().UnixNano()) % (250 * time.Millisecond); phase < 100*time.Millisecond {
			time.Sleep(100*time.Millisecond - phase)
		}
	case "lock":
		n.mu.Lock()
		defer n.mu.Unlock()
		n.host.Sync(len(value))
	}
	return n.Node.Put(ctx, key, value)
}

func (n *buggyNode) Status() target.Status {
	n.misbehave("status")
	status := n.Node.Status()
	if n.bug == "no-applied" {
		status.Applied = 0
	}
	return status
}

func (n *buggyNode) Hash() (applied uint64, hash []byte) {
	n.misbehave("hash")
	applied, hash = n.Node.Hash()
	if n.bug == "diverge" && n.host.ID == 3 {
		hash[0]++
	}
	return applied, hash
}

func (n *buggyNode) Stop() {
	n.misbehave("stop")
	if n.bug == "put-error" || n.bug == "no-leader" {
		for range 1000 {
			log.Print("error: lost my peers")
		}
	}
	n.Node.Stop()
}

// hostedExperiment returns an experiment of short trials.
func hostedExperiment(fixed, vary string) string {
	return fmt.Sprintf(`
fixed: {storage: wal, disk-delay: 1ms, link-delay: 1ms, clients: 4, keys: 16, %s}
vary: {%s}
measure: {warmup: 0s, duration: 300ms, repetitions: 1}`, fixed, vary)
}

func topologySettings(topology string) string {
	if topology == "simulated" {
		return "topology: simulated, cores: 0"
	}
	return "topology: " + topology
}

// measureBug returns the only trial of buggy nodes, and its log.
func measureBug(t *testing.T, topology, bug, more string) (trial *results.Trial, log string) {
	var dir string
	source := hostedExperiment(fmt.Sprintf("target: buggy, bug: %s, %s%s", bug, topologySettings(topology), more), "")
	run, _, err := tryExecute(t, source, func(o *options) {
		dir = o.Dir.Path
		o.Verify = true
		o.run.Environment.MemoryBytes = 512 << 20
	})
	require.NotEmpty(t, run.Trials, "%v", err)
	trial = &run.Trials[0] // an invalid one is repeated
	if trial.Logs == nil {
		return trial, ""
	}
	require.Equal(t, []string{"logs/v01-r1.log"}, trial.Logs)
	content, err := os.ReadFile(filepath.Join(dir, trial.Logs[0]))
	require.NoError(t, err)
	return trial, string(content)
}

func TestBuggyNodesGetAClearResult(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for timeouts in real time")
	}
	useHostedTargets(t)
	const failed, invalid, seeLog = results.OutcomeFailed, results.OutcomeInvalid, `.*; see logs/v01-r1.log$`
	const remedy = ".*use topology=in-process" + seeLog
	cases := []struct {
		bug, more string
		only      string // a topology
		outcome   results.Outcome
		problem   string // a regular expression; empty if the trial is valid
		log       string
	}{
		{bug: "start-panic", outcome: failed, problem: "panic: in start" + seeLog, log: "startBuggyNode"},
		{bug: "put-panic", outcome: failed, problem: "panic: in put" + seeLog, log: "(*buggyNode).Put"},
		{bug: "stop-panic", outcome: failed, problem: "panic: in stop" + seeLog},
		{bug: "background-panic", outcome: failed, problem: "panic: in the background" + seeLog},
		{bug: "put-exit", outcome: failed, problem: `ended early \(exit status 0\)$`},
		{bug: "put-fatal", outcome: failed, problem: "exit status 1; its last line was: .*disk full" + seeLog},
		{bug: "start-error", outcome: failed, problem: "did not start: no log.*logged.*cannot open the log"},
		{bug: "put-error", outcome: failed, problem: "acknowledged no put.*logged.*the log is corrupt$"},
		{bug: "start-block", outcome: failed, problem: "StartNode did not return"},
		{bug: "status-block", outcome: failed, problem: "Status did not return"},
		{bug: "put-block", outcome: failed, problem: "acknowledged no put"},
		{bug: "stop-block", outcome: invalid, problem: "Stop did not return"},
		{bug: "no-leader", outcome: failed, problem: "no node reported that it leads: [^;]*$"},
		{bug: "no-applied", outcome: failed, problem: "Status.Applied is still 0"},
		{bug: "other-leader"},
		{bug: "other-leader", more: ", events: kill 3 at 100ms", outcome: failed, problem: "node 2 won .* campaign first$"},
		{bug: "lose", outcome: invalid, problem: "acknowledged writes were lost"},
		{bug: "diverge", outcome: invalid, problem: "node 3"},
		{bug: "leak"},
		{bug: "hoard", outcome: failed, problem: "ran out of memory at 256MiB"},
		{bug: "chatty", log: "bytes are left out here"},
		{
			bug: "lock", only: "simulated", outcome: failed, log: "sync.Mutex.Lock",
			problem: `waits for a mutex in lab_test.\(\*buggyNode\).Put \(e2e_hosted_test.go:\d+\); ` +
				`the mutex may be held across Sync in lab_test.\(\*buggyNode\).Put` + remedy,
		},
		{bug: "lock", only: "in-process"},
		{bug: "socket", only: "simulated", outcome: failed, problem: "real socket.*startBuggyNode" + remedy},
		{bug: "socket", only: "in-process"},
	}
	// Those that only wait for a timeout do so together. The others need the CPU.
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for _, topology := range hostedTopologies {
		for _, c := range cases {
			check := func(t *testing.T) {
				trial, log := measureBug(t, topology, c.bug, c.more)
				assert.Contains(t, log, c.log)
				if c.problem == "" {
					assert.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
					return
				}
				assert.Equal(t, c.outcome, trial.Outcome)
				assert.Regexp(t, c.problem, trial.Problem)
			}
			switch name := topology + "/" + c.bug; {
			case c.only != "" && c.only != topology:
			case strings.HasSuffix(c.bug, "-block") || c.bug == "no-leader" || c.bug == "put-error":
				waiting.Go(func() { t.Run(name, check) })
			default:
				t.Run(name, check)
			}
		}
	}
}

func TestReplicasWithoutAHashAreNotCompared(t *testing.T) {
	useHostedTargets(t)
	for _, bug := range testutil.FewIfShort(t, []string{"no-hash", "hash-block"}) {
		trial, _ := measureBug(t, "simulated", bug, "")
		require.Len(t, trial.Warnings, 1, bug)
		assert.Contains(t, trial.Warnings[0].String(), "not compared", bug)
		assert.Empty(t, trial.Logs, "the nodes have printed nothing")
	}
}

func TestNodesThatIgnoreTheEmulatedDiskFail(t *testing.T) {
	testutil.SkipIfShort(t)
	useHostedTargets(t)
	trial, _ := measureBug(t, "simulated", "no-sync", "")
	assert.Equal(t, results.OutcomeFailed, trial.Outcome)
	assert.Contains(t, trial.Problem, warning.NoFsyncs.New().String())
	trial, _ = measureBug(t, "simulated", "no-sync", ", op: get, client-delay: 1ms")
	assert.Equal(t, results.OutcomeOK, trial.Outcome)

	source := strings.Replace(hostedExperiment("target: buggy, bug: no-sync, topology: in-process", ""),
		"disk-delay: 1ms", "disk-delay: 0s", 1)
	run, _, err := tryExecute(t, source, func(*options) {})
	require.NoError(t, err, "the nodes may use a real disk")
	assert.Equal(t, results.OutcomeOK, run.Trials[0].Outcome)
	assert.NotContains(t, run.Trials[0].Counters, "wal_fsyncs")
	assert.Nil(t, run.Trials[0].Fsyncs)
}

func TestPutsThatAreNotDurable(t *testing.T) {
	useHostedTargets(t)
	const fact = "puts were acknowledged before a quorum had synced them"
	for _, topology := range testutil.FewIfShort(t, []string{"simulated", "in-process"}) {
		source := hostedExperiment("target: buggy, "+topologySettings(topology), "bug: [none, late-sync]")
		source = strings.Replace(source, "disk-delay: 1ms", "disk-delay: 20ms", 1)
		for _, isVerified := range []bool{false, true} {
			run, _, err := tryExecute(t, source, func(o *options) { o.Verify = isVerified })
			require.NoError(t, err)
			correct := run.TrialsOf("v01", results.TrialMeasured)[0]
			assert.Positive(t, correct.Fsyncs.Puts)
			assert.Zero(t, correct.Fsyncs.Unsynced)

			late := run.TrialsOf("v02", results.TrialMeasured)[0]
			assert.True(t, late.Fsyncs.HasFailed())
			assert.Equal(t, !isVerified, late.Warnings.Has(warning.NotDurable))
			assert.Equal(t, !isVerified, late.Outcome == results.OutcomeOK, late.Problem)
			assert.Equal(t, isVerified, strings.Contains(strings.Join(run.Violations(), "\n"), fact))
		}
	}
}

func TestStallAfterARestartQuotesWhatFollowedIt(t *testing.T) {
	testutil.SkipIfShort(t)
	useHostedTargets(t)
	trial, log := measureBug(t, "simulated", "deaf", ", events: kill 3 at 10ms; restart killed at 250ms")
	assert.Contains(t, log, "node 3 is silent")
	assert.Contains(t, trial.Problem, "not advancing")
	assert.Contains(t, trial.Problem, "the log is locked")
}

func TestLoadDoesNotWaitForFsyncsThatNeverCome(t *testing.T) {
	useHostedTargets(t)
	const fixed = "target: buggy, bug: no-sync, topology: simulated, cores: 0, disk-delay-p99: 5ms"
	run, _, _ := tryExecute(t, hostedExperiment(fixed, ""), func(o *options) {
		o.experiment.Measure.Warmup = 100 * time.Millisecond
		o.experiment.Measure.WarmupRange = experiment.AnyLength()
	})
	require.NotEmpty(t, run.Trials)
	assert.Equal(t, warning.NoFsyncs.New().String(), run.Trials[0].Problem)
	assert.Less(t, run.Trials[0].LoadS, 5.0, "in virtual time")
}

// A catch-up that takes no virtual time has no utilization, and a follower that has missed nothing has no catch-up.
func TestFollowerThatMissedNothingWasNotBehind(t *testing.T) {
	testutil.SkipIfShort(t)
	useHostedTargets(t)
	const events = "events: partition follower at 50ms for 100ms, op: get, rate: 100, "
	for _, settings := range []string{
		"target: toy, topology: simulated", "target: toy, topology: simulated, cores: 0", "target: toy, topology: in-process",
		"topology: simulated, cores: 0, read: stale",
	} {
		run, _, err := tryExecute(t, hostedExperiment(events+settings, ""), func(*options) {})
		require.NoError(t, err, settings)
		trial := run.Trials[0]
		assert.True(t, succeeded(&trial), "%s: %s", settings, trial.Problem)
		assert.Equal(t, results.NotBehind, trial.CatchUpSource, settings)
		assert.Zero(t, trial.CatchUpS, settings)
		assert.Positive(t, trial.Operations, settings)
	}
}

// The store has 16 values of 16 KiB, and the load adds 10 of them to the log in a second.
func TestHostedNodeJoinsAtTheSpeedOfItsLink(t *testing.T) {
	useHostedTargets(t)
	const settings = "target: toy, events: join at 1ms, value-size: 16KiB, rate: 10, link-bandwidth: 4MB/s, "
	for _, topology := range testutil.FewIfShort(t, []string{"simulated", "in-process"}) {
		source := hostedExperiment(settings+topologySettings(topology), "")
		run, _, err := tryExecute(t, source, func(o *options) { o.Verify = true })
		require.NoError(t, err, topology)
		trial := run.Trials[0]
		require.Equal(t, results.OutcomeOK, trial.Outcome, "%s: %s", topology, trial.Problem)
		require.NotNil(t, trial.Join, topology)
		assert.EqualValues(t, 16, trial.Join.Keys, topology)
		transfer := 16 * 16384 / 4e6
		assert.Greater(t, trial.CatchUpS, transfer, topology)
		if topology == "simulated" {
			assert.Less(t, trial.CatchUpS, 1.5*transfer)
		}
	}
}

func TestEventsRequireTheirMethods(t *testing.T) {
	useHostedTargets(t)
	for event, method := range map[string]string{"join": "AddLearner", "transfer-leadership": "TransferLeadership"} {
		trial, _ := measureBug(t, "simulated", "no-hash", ", events: "+event+" at 1ms")
		assert.Equal(t, results.OutcomeFailed, trial.Outcome)
		assert.Contains(t, trial.Problem, event+" requires the method "+method+", which the nodes of target=buggy lack")
	}
}

// The backlog of an overloaded open loop is written after the window.
func TestWritesPerFsyncOfHostedNodesCoverOnlyTheWindow(t *testing.T) {
	useHostedTargets(t)
	trial, _ := measureBug(t, "simulated", "none", ", rate: 2000")
	require.True(t, trial.Overloaded)
	const maxBatch = 4
	assert.LessOrEqual(t, float64(trial.BusiestWAL.Writes), 1.05*maxBatch*float64(trial.BusiestWAL.Fsyncs))
	assert.Greater(t, trial.BusiestWAL.Writes, trial.BusiestWAL.Fsyncs)
}

// A put of the toy takes two fsyncs and a round trip under both clocks, unless a busy machine delays it further.
func TestClocksAgreeOnHostedNodes(t *testing.T) {
	testutil.SkipIfShort(t)
	useHostedTargets(t)
	run, _, err := tryExecute(t, `
fixed: {target: toy, storage: wal, disk-delay: 30ms, disk-delay-p99: 0, link-delay: 30ms, clients: 1, keys: 1}
vary: {topology: [simulated, in-process]}
measure: {warmup: 0s, duration: 2s, repetitions: 1}`, nil)
	require.NoError(t, err)
	require.NotEmpty(t, run.Trials)
	const want = float64(120 * time.Millisecond)
	for _, trial := range run.Trials {
		p50 := float64(trial.Response[results.AllOperations].P50Ns)
		assert.Greater(t, p50, 0.99*want)
		if run.Variant(trial.Variant).IsSimulated() || testutil.IsSoak(t) { // only a soak has the machine to itself
			assert.Less(t, p50, 1.15*want)
		}
	}
}

func TestCrashFailsOnlyItsVariant(t *testing.T) {
	useHostedTargets(t)
	t.Setenv("RAFTLAB_TEST_VARIABLE", "inherited")
	var dir string
	source := hostedExperiment("target: buggy, topology: simulated, cores: 0", "bug: [environment, put-panic]")
	run, notices, err := tryExecute(t, source, func(o *options) { dir = o.Dir.Path })
	require.NoError(t, err)
	outcomes := map[string]results.Outcome{}
	for _, trial := range run.Trials {
		outcomes[trial.Variant] = trial.Outcome
		assert.Equal(t, trial.Variant == "v02", trial.Crashed)
	}
	assert.Equal(t, map[string]results.Outcome{"v01": results.OutcomeOK, "v02": results.OutcomeFailed}, outcomes)
	assert.Contains(t, notices, "bug=put-panic, repetition 1 failed: "+
		"the process of the trial ended early (panic: in put); see logs/v02-r1.log")

	log, err := os.ReadFile(filepath.Join(dir, "logs", "v01-r1.log"))
	require.NoError(t, err)
	assert.Contains(t, string(log), "it is inherited")
}

func TestOptionsThatCannotReachHostedNodesAreRejected(t *testing.T) {
	useHostedTargets(t)
	source := hostedExperiment("target: toy, topology: in-process", "")
	process.SetProfiling("cpu")
	defer process.SetProfiling("")
	_, _, err := tryExecute(t, source, nil)
	assert.ErrorContains(t, err, "--profile cpu would miss the nodes of target=toy")
}

func TestHostedAndBuiltInTargetsMixUnderBothClocks(t *testing.T) {
	if testing.Short() {
		t.Skip("it measures in real time")
	}
	useHostedTargets(t)
	run, _, err := tryExecute(t, hostedExperiment("", "target: [raftkv, toy], topology: [simulated, in-process]"), nil)
	require.NoError(t, err)
	measured := map[string]bool{}
	for _, trial := range run.Trials {
		assert.Positive(t, trial.Operations, trial.Problem)
		params := run.Variant(trial.Variant).Params
		measured[params["target"]+" "+params["topology"]] = true
	}
	assert.Len(t, measured, 4)
}

func TestHostedNodesAreProfiledInRealTime(t *testing.T) {
	if testing.Short() {
		t.Skip("it measures in real time")
	}
	useHostedTargets(t)
	var dir string
	source := hostedExperiment("target: buggy, bug: spin, topology: in-process", "")
	// On few cores, each step of a put waits until a spinning goroutine is preempted.
	source = strings.Replace(source, "duration: 300ms", "duration: 3s", 1)
	run, _, err := tryExecute(t, source, func(o *options) {
		dir = o.Dir.Path
		o.experiment.Measure.ProfileDuration = time.Second
	})
	require.NoError(t, err)
	trial := &run.Trials[len(run.Trials)-1]
	require.NotNil(t, trial.LeaderProfile, trial.NoLeaderProfile)
	assert.True(t, trial.LeaderProfile.Shared)
	require.NotEmpty(t, trial.Profiles)
	for _, name := range trial.Profiles {
		assert.FileExists(t, filepath.Join(dir, name))
	}
}

func TestInterruptKeepsWhatHostedNodesHaveMeasured(t *testing.T) {
	if testing.Short() {
		t.Skip("it measures in real time")
	}
	useHostedTargets(t)
	for _, topology := range hostedTopologies {
		source := hostedExperiment("target: toy, "+topologySettings(topology), "")
		source = strings.Replace(source, "duration: 300ms", "duration: 1h, interval: 1s", 1)
		run, _, err := tryExecute(t, source, func(o *options) {
			ctx, interrupt := context.WithCancel(o.ctx)
			t.Cleanup(interrupt)
			o.ctx = ctx
			o.run.Design.Kind = results.RunLoad
			o.show = func(p *study.Progress) {
				if p.Keys == nil && !p.Interval.Warmup && p.Interval.Operations > 0 {
					interrupt()
				}
			}
		})
		require.ErrorIs(t, err, context.Canceled)
		require.Len(t, run.Trials, 1, topology)
		assert.Positive(t, run.Trials[0].Operations, topology)
	}
}
