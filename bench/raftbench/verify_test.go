package raftbench

import (
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// fault produces the response to a request in place of execute. If it returns nil, nothing is sent.
type fault func(req *kvv1.StreamRequest, execute clienttest.ExecuteFunc) *kvv1.StreamResponse

// startFaultyNode starts a fake node that passes every request to inject, and returns its address.
func startFaultyNode(t *testing.T, inject fault) string {
	t.Helper()
	c := clienttest.Start(t, 1)
	c.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute clienttest.ExecuteFunc, send clienttest.SendFunc) error {
		if resp := inject(req, execute); resp != nil {
			return send(resp)
		}
		return nil
	}
	return c.Addresses()[0]
}

// A lost response fails the trial in which it happens, and no other.
func TestLostResponse(t *testing.T) {
	testutil.SkipIfShort(t)
	file := experimentFile(t, `
name: x
fixed: {calls: batched, keys: 16, clients: 1}
measure: {warmup: 0s, duration: 100ms, repetitions: 3, profile-duration: 0s}
`)
	const problem = "1 operation still had no response 2s after the window"
	retry(t, func(try *attempt) {
		var messages atomic.Int64
		addr := startFaultyNode(t, func(req *kvv1.StreamRequest, execute clienttest.ExecuteFunc) *kvv1.StreamResponse {
			if messages.Add(1) == 10 {
				return nil
			}
			return execute(req)
		})
		dir := newRunPath(t)
		code, stdout, stderr := raftbench(t.Context(), "run", file, "--endpoints", addr, "--out", dir)
		run := readRun(t, dir)
		if !assert.Equal(try, exitDone, code, stderr) || !assert.Len(try, run.Trials, 3) {
			return
		}

		affected := &run.Trials[0]
		assert.Equal(try, results.OutcomeFailed, affected.Outcome)
		assert.Equal(try, problem, affected.Problem)
		assert.Positive(try, affected.Operations)
		assert.Positive(try, affected.VerifiedKeys)
		assert.Contains(try, unwrap(stdout), ", repetition 1: the trial failed: "+problem)

		assert.Equal(try, results.OutcomeOK, run.Trials[1].Outcome)
		assert.Equal(try, results.OutcomeOK, run.Trials[2].Outcome)
		summary := runtest.Summarize(run).Variants[0]
		assert.False(try, summary.Failed)
		assert.Equal(try, 2, summary.Trials)
	})
}

func noFault(req *kvv1.StreamRequest, execute clienttest.ExecuteFunc) *kvv1.StreamResponse {
	return execute(req)
}

// loseWrite applies a put to a different key, which yields a response that looks valid.
func loseWrite(req *kvv1.StreamRequest, execute clienttest.ExecuteFunc) *kvv1.StreamResponse {
	op := req.GetOperations()[0]
	if op.GetKind() != kvv1.OperationKind_OPERATION_KIND_PUT {
		return execute(req)
	}
	misdirected := &kvv1.Operation{Id: op.GetId(), Kind: op.GetKind(), Key: []byte("elsewhere"), Value: op.GetValue()}
	return execute(&kvv1.StreamRequest{Operations: []*kvv1.Operation{misdirected}})
}

// readStale makes a get return an older revision.
func readStale(req *kvv1.StreamRequest, execute clienttest.ExecuteFunc) *kvv1.StreamResponse {
	resp := execute(req)
	result := resp.GetResults()[0]
	if result.GetKind() == kvv1.OperationKind_OPERATION_KIND_GET && result.GetModRevision() > 1 {
		result.ModRevision--
	}
	return resp
}

// verifiedRun is the outcome of a run with --verify.
type verifiedRun struct {
	code                int
	stdout, stderr, dir string
	trial               results.Trial
}

// runVerified runs one trial with --verify against a node that injects a fault into every fifth
// request that has a single operation. It returns nil if nothing was checked.
func runVerified(t *testing.T, try *attempt, inject fault) *verifiedRun {
	t.Helper()
	var messages atomic.Int64
	addr := startFaultyNode(t, func(req *kvv1.StreamRequest, execute clienttest.ExecuteFunc) *kvv1.StreamResponse {
		if len(req.GetOperations()) == 1 && messages.Add(1)%5 == 0 {
			return inject(req, execute)
		}
		return execute(req)
	})
	file := experimentFile(t, `
name: verified
question: Is the store linearizable?
fixed: {op: mixed, calls: batched, keys: 16, clients: 8}
measure: {warmup: 0s, duration: 500ms, repetitions: 1, profile-duration: 0s}
`)
	r := &verifiedRun{dir: newRunPath(t)}
	r.code, r.stdout, r.stderr = raftbench(t.Context(), "run", file, "--verify", "--endpoints", addr, "--out", r.dir)
	r.trial = readRun(t, r.dir).Trials[0]

	histories := r.trial.Histories
	checkedHistories := histories != nil && histories.Keys > 0 && histories.Operations > 0
	if !checkedHistories || r.trial.VerifiedKeys == 0 {
		try.Errorf("checked histories %+v and %d keys: %s", histories, r.trial.VerifiedKeys, r.trial.Problem)
		return nil
	}
	return r
}

func TestVerifyPassesCorrectStore(t *testing.T) {
	testutil.SkipIfShort(t)
	retry(t, func(try *attempt) {
		if r := runVerified(t, try, noFault); r != nil {
			assert.Empty(t, r.trial.Violations)
			assert.Empty(t, r.trial.Histories.Files)
			assert.Equal(try, exitDone, r.code, r.stderr)
			assert.Equal(try, results.OutcomeOK, r.trial.Outcome, r.trial.Problem)
		}
	})
}

// A store that loses acknowledged writes or serves stale reads fails the run, and the evidence is
// saved.
func TestVerifyFindsViolations(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, inject := range map[string]fault{"lost write": loseWrite, "stale read": readStale} {
		t.Run(name, func(t *testing.T) {
			retry(t, func(try *attempt) {
				r := runVerified(t, try, inject)
				if r == nil {
					return
				}
				assert.Equal(try, exitFailed, r.code)
				assert.Regexp(try, "consistency violations?; the first: ", r.stderr)
				assert.Contains(try, r.stdout, "VIOLATION")
				assert.NotContains(try, r.stdout, "are linearizable")

				assert.NotEqual(try, results.OutcomeOK, r.trial.Outcome)
				assert.NotEmpty(try, r.trial.Violations)
				assert.GreaterOrEqual(try, len(r.trial.Histories.Files), 2)
				for _, file := range r.trial.Histories.Files {
					assertNonEmptyFile(t, filepath.Join(r.dir, file))
				}
			})
		})
	}
}
