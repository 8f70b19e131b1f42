package driver

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

// maxTrackedPreloadKeys is the size of the largest data set whose preload is tracked for the
// read-back. Tracking takes about 200 bytes per key.
const maxTrackedPreloadKeys = 250_000

// ForPreload returns the client to use for preloading the given number of keys.
//
// A large preload of an added system is not tracked, so the read-back covers only the keys that the
// load itself writes. Tracking every key would make the load generator's garbage collector part of
// the measurement.
func ForPreload(client load.Target, keys int) load.Target {
	if c, ok := client.(*systemClient); ok && keys > maxTrackedPreloadKeys {
		return untrackedWriter{c}
	}
	return client
}

// untrackedWriter sends only puts, and tracks only those that fail.
type untrackedWriter struct{ *systemClient }

func (w untrackedWriter) Open(ctx context.Context, clientIndex int) (load.Sender, error) {
	_, err := w.systemClient.Open(ctx, clientIndex)
	return func(ctx context.Context, op *load.Op) load.Result {
		err := w.put(ctx, op)
		if err != nil {
			w.tracker(op.Key).begin() // the put may still be applied later
		}
		return load.Result{Err: err}
	}, err
}

// DeleteKeys deletes the keys of a load. Like load.WriteKeys, it honors cfg.Throttle,
// cfg.StallTimeout and cfg.Completed. It may delete keys of the load that are not in cfg.Subset. It
// fails if the store acknowledges the deletes but evidently keeps the keys.
func DeleteKeys(ctx context.Context, cfg load.Config, client load.Target) error {
	if err := sendDeletes(ctx, cfg, client); err != nil {
		return err
	}
	if c, ok := client.(*systemClient); ok && c.system.StaleReads { // its gets prove nothing
		return nil
	}
	return checkDeleted(ctx, cfg, client)
}

// checkDeleted reads a sample of the deleted keys, and fails if most of them still have a value. A
// single one may be due to a delayed put.
func checkDeleted(ctx context.Context, cfg load.Config, client load.Target) error {
	const (
		maxSamples = 5
		timeout    = 5 * time.Second
	)
	ctx, cancel := context.WithTimeout(ctx, timeout+cfg.Throttle.TimeFor(maxSamples))
	defer cancel()
	send, err := client.Open(ctx, 0)
	if err != nil {
		return err
	}
	keys := sampleKeys(cfg, maxSamples)
	remaining := 0
	for _, key := range keys {
		// Some services report a missing key as an error, and others as an empty value.
		_ = cfg.Throttle.Do(ctx, func() error {
			result := send(ctx, &load.Op{Kind: load.Get, Key: cfg.AppendKey(nil, key), ReadBack: true})
			if len(result.Value) > 0 {
				remaining++
			}
			return result.Err
		})
	}
	if 2*remaining > len(keys) {
		return fmt.Errorf("the deletes were acknowledged, but %d of %d sampled keys still exist", remaining, len(keys))
	}
	return nil
}

// sampleKeys returns the indexes of up to n evenly spaced keys of a load, or of its subset.
func sampleKeys(cfg load.Config, n int) []int {
	stride := (cmp.Or(cfg.Subset.Len(), cfg.Keys) + n - 1) / n
	var keys []int
	position := 0
	for key := range cfg.Keys {
		if len(cfg.Subset) > 0 && !cfg.Subset.Has(key) {
			continue
		}
		if position%stride == 0 {
			keys = append(keys, key)
		}
		position++
	}
	return keys
}

func sendDeletes(ctx context.Context, cfg load.Config, client load.Target) error {
	// Deleting by prefix is safe only if the load has a prefix that no other keys share.
	if c, ok := client.(*systemClient); ok && cfg.KeyPrefix != "" {
		if _, err := c.Open(ctx, 0); err != nil {
			return err
		}
		if deleter, ok := c.client.(target.PrefixDeleter); ok {
			return deleteByPrefix(ctx, cfg, deleter)
		}
	}
	_, err := load.WriteKeys(ctx, cfg, client, load.Delete, 0)
	return err
}

// deleteByPrefix deletes one group of keys per call, because a single call for millions of keys
// would block the store's other clients.
func deleteByPrefix(ctx context.Context, cfg load.Config, deleter target.PrefixDeleter) error {
	for prefix, keys := range cfg.KeyGroups() {
		callCtx, cancel := context.WithTimeout(ctx, cmp.Or(cfg.StallTimeout, time.Minute)+cfg.Throttle.Allowance())
		err := cfg.Throttle.Do(callCtx, func() error { return deleter.DeletePrefix(callCtx, prefix) })
		cancel()
		if err != nil {
			return err
		}
		if cfg.Completed != nil {
			cfg.Completed.Add(int64(keys))
		}
	}
	return nil
}
