package lab

import (
	"fmt"

	"raftlab/bench/internal/load"
	"raftlab/kv/setting"
)

// singlePut returns the configuration of a preload that writes only the first key of cfg.
func singlePut(cfg load.Config) load.Config {
	cfg.Clients = 1
	cfg.Keys = 1
	return cfg
}

// blameValueSize finds out whether puts have failed with err because the values of cfg are too
// large. It tries the largest value between two tiny ones, using preload. If only the tiny ones are
// acknowledged, it returns a permanent error that says so, and otherwise err. That does not show why:
// the value may exceed a limit, or take so long on a slow link that the leader steps down.
func blameValueSize(err error, cfg load.Config, preload func(load.Config) error) error {
	const tinySize = 8
	largest := int(cfg.SmallSizes().Max())
	if cfg.Large.Keys(cfg.Keys) > 0 {
		largest = max(largest, cfg.Large.Size)
	}
	if largest <= tinySize || load.IsPermanent(err) {
		return err
	}
	put := func(size int) error {
		probe := singlePut(cfg)
		probe.ValueSize = size
		probe.ValueSizes = nil
		probe.Large = load.LargeValues{}
		return preload(probe)
	}
	if put(tinySize) != nil {
		return err
	}
	rejection := put(largest)
	if rejection == nil || put(tinySize) != nil {
		return err
	}
	return load.Permanent(fmt.Errorf("puts of %d bytes succeeded, but a put of %s failed: %w",
		tinySize, setting.Size(largest), rejection))
}
