package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"raftlab/bench/internal/load"
)

// systemTarget drives a System by one Client, which the first Open connects.
type systemTarget struct {
	system     *System
	connection Connection
	stale      bool // whether the load's gets are those of a StaleGetter
	seed       maphash.Seed
	keys       sync.Map // of *puts, by the hash of the key

	connect sync.Once
	client  Client
	err     error // of Connect
}

func (t *systemTarget) Open(ctx context.Context, _ int) (load.Sender, error) {
	t.connect.Do(func() {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		if t.client, t.err = t.system.Connect(ctx, t.connection); t.err == nil && t.client == nil {
			t.err = errors.New("no client from Connect")
		}
		if _, ok := t.client.(StaleGetter); t.err == nil && t.stale && !ok {
			t.err = Permanent(errors.New("its Consistency is stale, but its client has no method GetStale"))
		}
		if t.err != nil {
			t.err = fmt.Errorf("target %s: %w", t.system.Name, t.err)
		}
	})
	return t.do, t.err
}

func (t *systemTarget) Close() error {
	if t.client == nil {
		return nil
	}
	return t.client.Close()
}

func (t *systemTarget) do(ctx context.Context, op *load.Op) load.Result {
	if op.Kind == load.Delete {
		if store, ok := t.client.(Deleter); ok {
			return load.Result{Err: store.Delete(ctx, op.Key)}
		}
		return load.Result{Err: Permanent(fmt.Errorf("the client of target %s has no method Delete", t.system.Name))}
	}
	k := t.putsOf(op.Key)
	if op.Kind == load.Get {
		value, found, err := t.get(ctx, op)
		if err != nil || !found {
			return load.Result{Err: err}
		}
		return load.Result{Found: true, Value: value, ModRevision: k.revision(maphash.Bytes(t.seed, value))}
	}
	began := k.begin()
	if err := t.client.Put(ctx, op.Key, op.Value); err != nil {
		return load.Result{Err: err}
	}
	return load.Result{ModRevision: k.end(began, maphash.Bytes(t.seed, op.Value))}
}

func (t *systemTarget) get(ctx context.Context, op *load.Op) (value []byte, found bool, err error) {
	if t.stale && !op.ReadBack {
		return t.client.(StaleGetter).GetStale(ctx, op.Key)
	}
	return t.client.Get(ctx, op.Key)
}

// Notes returns those of a target's client, if it has connected and is a [Noter].
func Notes(on Target) []string {
	if t, ok := on.(*systemTarget); ok && t.err == nil {
		if client, ok := t.client.(NoteReporter); ok {
			return client.Notes()
		}
	}
	return nil
}

func (t *systemTarget) putsOf(key []byte) *puts {
	hash := maphash.Bytes(t.seed, key)
	found, ok := t.keys.Load(hash)
	if !ok {
		found, _ = t.keys.LoadOrStore(hash, &puts{})
	}
	return found.(*puts)
}

// maxTrackedPreload is the largest data set whose preload a systemTarget remembers, at about 200 bytes per key.
const maxTrackedPreload = 250_000

// ForPreload returns the target that writes so many keys before a load. Of a large data set, only the keys that the
// load itself puts are read back later. Remembering all would make the generator's garbage collector a part of the
// measurement.
func ForPreload(on load.Target, keys int) load.Target {
	if t, ok := on.(*systemTarget); ok && keys > maxTrackedPreload {
		return untracked{t}
	}
	return on
}

// untracked only puts, and remembers only failures.
type untracked struct{ *systemTarget }

func (t untracked) Open(ctx context.Context, client int) (load.Sender, error) {
	_, err := t.systemTarget.Open(ctx, client)
	return func(ctx context.Context, op *load.Op) load.Result {
		err := t.client.Put(ctx, op.Key, op.Value)
		if err != nil {
			t.putsOf(op.Key).begin() // it may still be applied
		}
		return load.Result{Err: err}
	}, err
}

// Delete removes the keys of a load. It honors cfg.Stall and cfg.Completed, as load.WriteKeys does.
func Delete(ctx context.Context, cfg load.Config, on load.Target) error {
	if t, ok := on.(*systemTarget); ok && cfg.KeyPrefix != "" { // which other keys don't have
		if _, err := t.Open(ctx, 0); err != nil {
			return err
		}
		if store, ok := t.client.(PrefixDeleter); ok {
			return deleteGroups(ctx, cfg, store)
		}
	}
	_, err := load.WriteKeys(ctx, cfg, on, load.Delete, 0)
	return err
}

// deleteGroups deletes the keys group by group. One call for millions of keys would block the store's other clients.
func deleteGroups(ctx context.Context, cfg load.Config, store PrefixDeleter) error {
	for first := 0; first < cfg.Keys; first += load.KeyGroupSize {
		prefix := cfg.AppendGroupPrefix(nil, first)
		if first+load.KeyGroupSize >= cfg.Keys { // the last call takes whatever is left
			prefix = []byte(cfg.KeyPrefix)
		}
		call, cancel := context.WithTimeout(ctx, cmp.Or(cfg.StallTimeout, time.Minute))
		err := store.DeletePrefix(call, prefix)
		cancel()
		if err != nil {
			return err
		}
		if cfg.Completed != nil {
			cfg.Completed.Add(int64(min(load.KeyGroupSize, cfg.Keys-first)))
		}
	}
	return nil
}

// puts stands in for the revisions of a key, which a System doesn't tell. Its revision is the time at
// which the latest acknowledged put began. A get shows that revision if it finds the value of this put
// or of one that was under way at that time, and 0 if it finds an older one: then the put is lost.
type puts struct {
	mu     sync.Mutex
	clock  uint64 // ticks when a put begins or ends
	latest uint64 // when the latest acknowledged put began
	open   int    // puts without an answer, which may be applied at any time
	values []ended
}

// ended is an acknowledged put.
type ended struct{ value, at uint64 }

func (p *puts) begin() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clock++
	p.open++
	return p.clock
}

func (p *puts) end(began, value uint64) (revision uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clock++
	p.open--
	p.latest = max(p.latest, began)
	p.values = slices.DeleteFunc(append(p.values, ended{value, p.clock}), func(e ended) bool { return e.at < p.latest })
	return p.latest
}

func (p *puts) revision(value uint64) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open > 0 || slices.ContainsFunc(p.values, func(e ended) bool { return e.value == value }) {
		return p.latest
	}
	return 0
}
