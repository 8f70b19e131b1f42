package runner

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

var errReset = errors.New("connection reset by peer")

// limitedStore fails a put of more than 1 KiB without saying why.
type limitedStore struct{ *slowStore }

func (s limitedStore) Put(ctx context.Context, key, value []byte) error {
	if len(value) > 1<<10 {
		return errReset
	}
	return s.slowStore.Put(ctx, key, value)
}

// A value above the server's limit fails only its own variant, and not as a slow start.
func TestValueAboveMessageLimit(t *testing.T) {
	addSystem(t, target.System{Connect: func(context.Context, target.Connection) (target.Client, error) {
		return limitedStore{&slowStore{values: map[string][]byte{}}}, nil
	}})
	run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, op: put, clients: 1}\n"+
		"vary: {value-size: [100, 2KiB]}\n"+
		"measure: {warmup: 0s, duration: 50ms, repetitions: 1, profile-duration: 0s}\n", nil)
	for _, trial := range run.TrialsOf("v01", results.TrialMeasured) {
		assert.NotContains(t, trial.Problem, "accepts a value")
	}
	problem := run.TrialsOf("v02", results.TrialMeasured)[0].Problem
	assert.Contains(t, problem, "accepts a value of 8 bytes but not one of 2KiB")
	assert.Contains(t, problem, errReset.Error())
	assert.NotContains(t, problem, "start.timeout")
}

func TestValueSizeIsBlamedOnlyWithEvidence(t *testing.T) {
	cfg := load.Config{Keys: 100, ValueSize: 100, Large: load.LargeValues{Size: 1 << 20, Ratio: 0.1}}
	cause := errors.New("no progress")
	blame := func(outcomes ...error) error {
		return blameValueSize(cause, cfg, func(load.Config) error {
			outcome := outcomes[0]
			outcomes = outcomes[1:]
			return outcome
		})
	}
	err := blame(nil, errReset, nil)
	require.ErrorContains(t, err, "not one of 1MiB")
	assert.True(t, load.IsPermanent(err))

	assert.Equal(t, cause, blame(errReset), "the server is down")
	assert.Equal(t, cause, blame(nil, nil), "it has come up")
	assert.Equal(t, cause, blame(nil, errReset, errReset), "it has gone down again")
	assert.Equal(t, cause, blame(nil, ErrSpaceLimit), "the value was never sent")
}
