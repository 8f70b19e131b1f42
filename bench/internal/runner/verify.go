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
	defaultReadBackTime = time.Second      // to read back keys without a history
	historyKeys         = 64               // keys with a history per trial, with Options.Verify
	historyCheckTimeout = 10 * time.Second // to check all histories of a trial
	maxVisualizations   = 3                // per trial; the JSON of every wrong history is saved
)

// verify reads acknowledged keys back and checks the histories, these reads included. If the cluster
// does not answer, the trial is unverified. Without planned events it is also invalid.
func (t *trial) verify(ctx context.Context, rec *load.Recording) error {
	if t.system.Stateless || t.mayLoseData() || t.AckedKeys == 0 && len(rec.Histories) == 0 {
		return nil // no write was acknowledged, or none has to last
	}
	if t.system.StaleReads {
		t.Warn("reads may be stale, so acknowledged keys were not read back")
		return nil
	}
	if t.variant.Settings.Client.Read == "stale" {
		promisesNothing := func(a load.Access) bool { return a.Kind != load.Put }
		for i := range rec.Histories {
			rec.Histories[i].Accesses = slices.DeleteFunc(rec.Histories[i].Accesses, promisesNothing)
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
	if !t.system.ReportsRevisions { // its answers tell no revisions
		for i := range rec.Histories {
			for j := range rec.Histories[i].Accesses {
				rec.Histories[i].Accesses[j].Revision = load.NoRevision
			}
		}
	}
	return checkHistories(&t.Trial, t.runner.Dir, rec, historyCheckTimeout)
}

// readBack reads keys back and records their number and any lost writes in the trial.
func (t *trial) readBack(ctx context.Context, rec *load.Recording) error {
	if err := t.restoreQuorum(ctx); err != nil {
		return err
	}
	task := t.newBulkTask(remote.ReadBack, rec.Config)
	task.Keys, task.MinKeys = keysToRead(rec)
	task.TimeLimit, task.Since = t.readBackTime, rec.Start
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	read, err := t.generator.Run(ctx, task)
	checkReadings(&t.Trial, rec, read.Readings)
	if len(t.Violations) > 0 && !t.system.IsBuiltin() {
		t.Warn("if reads of this service may be stale, or it stores nothing, set StaleReads of its System")
	}
	return err
}

// checkReadings compares the keys' revisions with the acknowledged ones and appends the reads to
// the histories.
func checkReadings(t *results.Trial, rec *load.Recording, readings []load.Reading) {
	histories, before := historiesByKey(rec), len(t.Violations)
	for _, r := range readings {
		acked := rec.AckedRevisions[r.Key]
		if acked > 0 {
			t.VerifiedKeys++
		}
		problem := fmt.Sprintf("is at revision %d, but revision %d was acknowledged", r.Revision, acked)
		switch {
		case r.Revision > 0:
		case r.Found: // in a system, which tells no revisions
			problem = "has an older value than the one that was acknowledged"
		default:
			problem = "is missing, but a put of it was acknowledged"
		}
		if r.Revision < acked {
			t.Violations = append(t.Violations, fmt.Sprintf("key %s %s", rec.Config.AppendKey(nil, r.Key), problem))
		}
		if h := histories[r.Key]; h != nil {
			h.Accesses = append(h.Accesses, r.Access)
		}
	}
	if lost := t.Violations[before:]; len(lost) > 0 {
		t.Downgrade(results.OutcomeInvalid,
			fmt.Sprintf("%d acknowledged writes are lost; the first: %s", len(lost), lost[0]))
	}
}

func historiesByKey(rec *load.Recording) map[int]*load.History {
	histories := map[int]*load.History{}
	for i := range rec.Histories {
		histories[rec.Histories[i].Key] = &rec.Histories[i]
	}
	return histories
}

// restoreQuorum restarts killed nodes if the others are no majority. This needs storage wal: with
// storage memory the killed nodes have lost their data.
func (b *testbed) restoreQuorum(ctx context.Context) error {
	s := &b.variant.Settings
	if s.Cluster.Topology == cluster.External {
		return nil
	}
	var down []uint64
	for id := uint64(1); id <= uint64(s.Cluster.Nodes); id++ { // higher ids are learners
		if b.nodes.Node(id).Exited() {
			down = append(down, id)
		}
	}
	left := s.Cluster.Nodes - len(down)
	if 2*left > s.Cluster.Nodes {
		return nil
	}
	if s.Node.Storage != node.StorageWAL {
		return fmt.Errorf("%d of %d nodes are left, no majority", left, s.Cluster.Nodes)
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, id := range down {
		if _, err := b.nodes.Restart(ctx, id); err != nil {
			return err
		}
	}
	if b.observe == nil { // it may be unable to tell
		return nil
	}
	_, err := b.nodes.Leader(ctx)
	return err
}

// keysToRead returns the keys to read back. The first must of them have a history and have to be
// read; the other acknowledged keys follow in random order.
func keysToRead(rec *load.Recording) (keys []int, must int) {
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
	random := rand.New(rand.NewPCG(rec.Config.Seed, 0)) //nolint:gosec // a sample, not a secret
	random.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return append(keys, others...), len(keys)
}

// checkHistories records in the trial whether its histories are linearizable, and saves wrong ones.
func checkHistories(t *results.Trial, dir *results.RunDir, rec *load.Recording, limit time.Duration) error {
	found := history.Check(rec.Histories, limit)
	c := &results.HistoryCheck{
		Keys: found.Keys, Operations: found.Operations, Indeterminate: found.UnknownOutcomes, Inconclusive: len(found.TimedOut),
	}
	t.Histories = c
	if c.Inconclusive > 0 {
		t.Warn(fmt.Sprintf("%d of %d histories could not be checked within %v", c.Inconclusive, c.Keys, limit))
	}
	for i, place := range found.Violations {
		h := rec.Histories[place]
		name := fmt.Sprintf("histories/%s-b%d-key%d", t.Variant, t.Repetition, h.Key)
		err := dir.CreateFile(name+".json", func(w io.Writer) error { return json.NewEncoder(w).Encode(h) })
		c.Files = append(c.Files, name+".json")
		if err == nil && i < maxVisualizations {
			err = dir.CreateFile(name+".html", func(w io.Writer) error { return history.Visualize(w, h) })
			c.Files = append(c.Files, name+".html")
		}
		if err != nil {
			return err
		}
		violation := fmt.Sprintf("key %s: its %d operations are not linearizable (%s.json)",
			rec.Config.AppendKey(nil, h.Key), len(h.Accesses), name)
		t.Violations = append(t.Violations, violation)
		t.Downgrade(results.OutcomeInvalid, violation)
	}
	return nil
}
