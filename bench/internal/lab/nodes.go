package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// This file looks at the nodes after a trial, for the failures that its clients cannot see or
// explain.

const (
	// followerPatience is how long a follower that is behind may stand still, not counting the time to
	// send it a snapshot. A node that an event has set back has already had the recovery timeout too.
	followerPatience = 10 * time.Second
	// slowSnapshotRate is the lowest rate, in bytes per second, at which a store is expected to
	// transfer and install a snapshot if nothing limits that.
	slowSnapshotRate = 20e6
	// maxSnapshotTime is the longest that a trial waits for such a snapshot.
	maxSnapshotTime = time.Minute
)

// checkNodes fails the trial if a node has crashed, or if a follower has stopped replicating.
func (t *trial) checkNodes(ctx context.Context, m *measurement) error {
	bed := t.launch.bed
	if err := bed.CheckCrashes(); err != nil { // a trial with events does not watch for exits
		t.fail(err)
		return nil
	}

	// The applied index stands still while a follower receives a snapshot.
	transfer := snapshotTime(&t.variant.Settings)
	patience := followerPatience
	if transfer <= maxSnapshotTime {
		patience += transfer
	}
	switch err := bed.CheckFollowers(ctx, patience, m.before); {
	case err == nil, ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, testbed.ErrNoStatus):
		t.result.Warnings.Add(results.WarnFollowerUnknown.New("error", err))
	case transfer > maxSnapshotTime:
		t.result.Warnings.Add(results.WarnFollowerStalled.New("error", err))
	default:
		if !t.batch.Policy.ToleratesStalls {
			err = load.Permanent(err)
		}
		t.fail(err)
		t.result.Warnings = nil // they would ask for a longer window, which cannot help
	}
	return nil
}

// snapshotTime returns how long a follower may take to receive all the data of a variant.
func snapshotTime(s *experiment.Settings) time.Duration {
	rate := slowSnapshotRate
	limits := []float64{float64(s.ClusterConfig().WorstLink().LinkBandwidth)}
	for _, cfg := range s.NodeConfigs() {
		limits = append(limits, float64(cfg.SnapshotRate))
	}
	for _, limit := range limits {
		if limit > 0 {
			rate = min(rate, limit)
		}
	}
	bytes := float64(s.Load.Keys) * float64(s.MeanValueSize())
	return time.Duration(min(bytes/rate, time.Hour.Seconds()) * float64(time.Second))
}

// keepOutput saves the end of each server's output if the trial is failed or invalid, and quotes
// the line that most likely says why. Further calls do nothing.
func (t *trial) keepOutput() {
	r := &t.result
	isBroken := r.Outcome == results.OutcomeFailed || r.Outcome == results.OutcomeInvalid
	if !isBroken || t.launch == nil || r.Logs != nil {
		return
	}
	var output map[uint64]string
	if startErr, ok := errors.AsType[*testbed.StartError](t.launch.err); ok { // it has quoted the output
		output = startErr.Output
	} else if bed := t.launch.bed; bed != nil {
		output = bed.Output()
		t.addQuote(bed.QuoteOutput())
	}

	for _, id := range slices.Sorted(maps.Keys(output)) {
		name := fmt.Sprintf("logs/%s-%s.log", r.FilePrefix(), testbed.NodeName(id))
		err := t.config.Dir.CreateFile(name, func(w io.Writer) error {
			_, err := io.WriteString(w, output[id])
			return err
		})
		if err != nil {
			t.notes.warn(results.WarnOutputNotSaved.New("error", err))
			return
		}
		r.Logs = append(r.Logs, name)
	}
}

// addQuote appends a quote to the trial's problem, and to that with which later trials will fail.
// raftkv's own limits are explained without one.
func (t *trial) addQuote(quote string) {
	if limit := t.result.Limit; quote == "" || limit != nil && limit.Kind != results.LimitFollowerStalls {
		return
	}
	t.result.Downgrade(t.result.Outcome, quote)
	if problem, isPermanent := t.failures.permanent[t.variant.ID]; isPermanent {
		t.failures.permanent[t.variant.ID] = problem + "; " + quote
	}
}
