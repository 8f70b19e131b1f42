package runner

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/history"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/kv/node"
)

const (
	// defaultReadBackTime is the time that a trial spends on reading back keys that have no history.
	defaultReadBackTime = time.Second
	// shortReadBackTime replaces defaultReadBackTime in interleaved trials and in an SLO search,
	// which have many trials.
	shortReadBackTime = 100 * time.Millisecond

	// historyKeys is the number of keys per trial whose history is recorded with Options.Verify.
	historyKeys = 64
	// historyCheckTimeout limits the linearizability check of all histories of a trial.
	historyCheckTimeout = 10 * time.Second
	// maxVisualizations is the maximum number of nonlinearizable histories per trial that are saved
	// as HTML. All of them are saved as JSON.
	maxVisualizations = 3
)

// verify reads acknowledged keys back and checks the histories, including these reads, for
// linearizability. If the cluster does not respond, the trial is marked as unverified, and also as
// invalid unless it has planned events.
func (t *trial) verify(ctx context.Context, rec *load.Recording) error {
	nothingToCheck := t.AckedKeys == 0 && len(rec.Histories) == 0
	if t.system.Stateless || t.system.StaleReads || nothingToCheck {
		return nil
	}
	if t.variant.Settings.Client.Read == "stale" { // stale reads need not be linearizable
		isRead := func(a load.Access) bool { return a.Kind != load.Put }
		for i := range rec.Histories {
			rec.Histories[i].Accesses = slices.DeleteFunc(rec.Histories[i].Accesses, isRead)
		}
	}

	if err := t.readBack(ctx, rec); err != nil {
		t.Unverified = err.Error()
		if len(t.variant.Settings.Events) == 0 {
			t.Downgrade(results.OutcomeInvalid, "acknowledged writes could not be read back: "+t.Unverified)
		}
	}
	if rec.Config.SampledKeys == 0 {
		return nil
	}

	if !t.system.ReportsRevisions {
		for i := range rec.Histories {
			for j := range rec.Histories[i].Accesses {
				rec.Histories[i].Accesses[j].Revision = load.NoRevision
			}
		}
	}
	return checkHistories(&t.Trial, t.runner.Dir, rec, historyCheckTimeout)
}

// readBack reads acknowledged keys back, and records their number and any lost writes in the trial.
func (t *trial) readBack(ctx context.Context, rec *load.Recording) error {
	if err := t.restoreQuorum(ctx); err != nil {
		return err
	}
	task := t.newBulkTask(remote.ReadBack, rec.Config)
	task.Keys, task.MinKeys = keysToRead(rec)
	task.TimeLimit = t.readBackTime
	task.Since = rec.Start

	ctx, cancel := context.WithTimeout(ctx, defaultStartTimeout+t.throttle.TimeFor(task.MinKeys)+t.throttle.Allowance())
	defer cancel()
	result, err := t.generator.Run(ctx, task)
	checkReadings(&t.Trial, rec, result.Readings)
	if len(t.Violations) > 0 && !t.system.ReportsRevisions {
		t.Warn("if this target may serve stale reads or does not store values, set System.StaleReads, " +
			"or stale-reads in its file")
	}
	return err
}

// checkReadings counts the keys that were read back at a lower revision than was acknowledged. Each
// is a violation, unless the trial has a LossExcuse. It also appends the reads to the histories of
// their keys.
func checkReadings(t *results.Trial, rec *load.Recording, readings []load.Reading) {
	histories := historiesByKey(rec)
	var lost []string
	for _, reading := range readings {
		acked := rec.AckedRevisions[reading.Key]
		if acked > 0 {
			t.VerifiedKeys++
		}
		if reading.Revision < acked {
			key := rec.Config.AppendKey(nil, reading.Key)
			lost = append(lost, fmt.Sprintf("key %s %s", key, describeLostWrite(reading, acked)))
		}
		if h := histories[reading.Key]; h != nil {
			h.Accesses = append(h.Accesses, reading.Access)
		}
	}
	t.LostKeys = len(lost)
	if len(lost) > 0 && t.LossExcuse == "" {
		t.Violations = append(t.Violations, lost...)
		t.Downgrade(results.OutcomeInvalid,
			fmt.Sprintf("%d acknowledged writes were lost; for example, %s", len(lost), lost[0]))
	}
}

func describeLostWrite(reading load.Reading, ackedRevision uint64) string {
	switch {
	case reading.Revision > 0:
		return fmt.Sprintf("is at revision %d, but revision %d was acknowledged", reading.Revision, ackedRevision)
	case reading.Found: // the store does not report revisions
		return "has an older value than the one that was acknowledged"
	default:
		return "is missing, but a put of it was acknowledged"
	}
}

func historiesByKey(rec *load.Recording) map[int]*load.History {
	histories := map[int]*load.History{}
	for i := range rec.Histories {
		histories[rec.Histories[i].Key] = &rec.Histories[i]
	}
	return histories
}

// restoreQuorum restarts the killed nodes if the remaining ones are not a quorum. With
// storage=memory, that is impossible for a store that rejects nodes that have lost their data.
func (b *testbed) restoreQuorum(ctx context.Context) error {
	s := &b.variant.Settings
	if s.Cluster.Topology == cluster.External {
		return nil
	}
	var down []uint64
	for id := uint64(1); id <= uint64(s.Cluster.Nodes); id++ { // nodes with higher IDs are learners
		if b.nodes.Node(id).Exited() {
			down = append(down, id)
		}
	}
	if hasQuorum(s.Cluster.Nodes, len(down)) {
		return nil
	}
	if s.Node.Storage != node.StorageWAL && b.system.PreventsAmnesia {
		return fmt.Errorf("no quorum: %d of %d nodes are running", s.Cluster.Nodes-len(down), s.Cluster.Nodes)
	}

	ctx, cancel := context.WithTimeout(ctx, defaultStartTimeout)
	defer cancel()
	for _, id := range down {
		if _, err := b.nodes.Restart(ctx, id); err != nil {
			return err
		}
	}
	if b.observe == nil { // the store may be unable to report its leader
		return nil
	}
	_, err := b.nodes.Leader(ctx)
	return err
}

// keysToRead returns the indexes of the keys to read back. The first minKeys of them have a history
// and must be read. The other acknowledged keys follow in random order, so that a read-back that
// runs out of time has checked a random sample.
func keysToRead(rec *load.Recording) (keys []int, minKeys int) {
	histories := historiesByKey(rec)
	var others []int
	for key, revision := range rec.AckedRevisions {
		switch {
		case histories[key] != nil:
			keys = append(keys, key)
		case revision > 0:
			others = append(others, key)
		}
	}
	random := rand.New(rand.NewPCG(rec.Config.Seed, 0)) //nolint:gosec // the sample must be reproducible
	random.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return append(keys, others...), len(keys)
}

// checkHistories records in the trial whether its histories are linearizable, and saves those that
// are not in the run directory. These are violations, unless the trial has a LossExcuse.
func checkHistories(t *results.Trial, dir *results.RunDir, rec *load.Recording, timeout time.Duration) error {
	result := history.Check(rec.Histories, timeout)
	check := &results.HistoryCheck{
		Keys:            result.Keys,
		Operations:      result.Operations,
		Indeterminate:   result.UnknownOutcomes,
		Inconclusive:    len(result.TimedOut),
		Nonlinearizable: len(result.Violations),
	}
	t.Histories = check
	if check.Inconclusive > 0 {
		t.Warn(fmt.Sprintf("%d of %d histories could not be checked within %v", check.Inconclusive, check.Keys, timeout))
	}

	for i, index := range result.Violations {
		h := rec.Histories[index]
		name := fmt.Sprintf("histories/%s-r%d-key%d", t.Variant, t.Repetition, h.Key)
		err := dir.CreateFile(name+".json", func(w io.Writer) error { return json.NewEncoder(w).Encode(h) })
		check.Files = append(check.Files, name+".json")
		if err == nil && i < maxVisualizations {
			err = dir.CreateFile(name+".html", func(w io.Writer) error { return history.Visualize(w, h) })
			check.Files = append(check.Files, name+".html")
		}
		if err != nil {
			return err
		}
		if t.LossExcuse != "" {
			continue
		}
		violation := fmt.Sprintf("key %s: its %d operations are not linearizable (%s.json)",
			rec.Config.AppendKey(nil, h.Key), len(h.Accesses), name)
		t.Violations = append(t.Violations, violation)
		t.Downgrade(results.OutcomeInvalid, violation)
	}
	return nil
}
