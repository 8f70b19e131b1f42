package driver

import (
	"context"

	"raftlab/bench/internal/load"
)

// maxTrackedPreloadKeys is the size of the largest data set whose preload is tracked for the
// read-back. Tracking takes about 200 bytes per key.
const maxTrackedPreloadKeys = 250_000

// ForPreload returns the client to use for preloading the given number of keys.
//
// A large preload of another store is not tracked, so the read-back covers only the keys that the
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
		err := w.client.Put(ctx, op.Key, op.Value)
		if err != nil {
			w.tracker(op.Key).begin() // the put may still be applied later
		}
		return load.Result{Err: err}
	}, err
}
