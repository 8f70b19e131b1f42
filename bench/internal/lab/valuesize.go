package lab

import (
	"errors"
	"fmt"

	"raftlab/bench/internal/lab/external"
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
// large. Servers report their message limit in many ways, and some just close the connection, so it
// tries the largest value between two tiny ones, using preload. If only the tiny ones are accepted,
// it returns a permanent error that says so, and otherwise err.
func blameValueSize(err error, cfg load.Config, preload func(load.Config) error) error {
	const tinySize = 8
	largest := int(cfg.SmallSizes().Max())
	if cfg.Large.Keys(cfg.Keys) > 0 {
		largest = max(largest, cfg.Large.Size)
	}
	if largest <= tinySize || load.IsPermanent(err) || errors.Is(err, external.ErrSpaceLimit) {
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
	if rejection == nil || errors.Is(rejection, external.ErrSpaceLimit) || put(tinySize) != nil {
		return err
	}
	return load.Permanent(fmt.Errorf("the server accepts a value of %d bytes but not one of %s: use smaller values, "+
		"or raise its limit on the size of a message (%w)", tinySize, setting.Size(largest), rejection))
}
