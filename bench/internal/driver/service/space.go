package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"raftlab/bench/target"
)

// nodeSpace is what one node says about its space.
type nodeSpace struct {
	target.Space

	source   *Space // nil if the node said nothing
	revision int64
	err      error
}

// Space implements target.SpaceReporter. It only reads: reclaiming space, for example by a
// compaction, affects all keys, so that decision is left to the store's operator.
func (c *client) Space(ctx context.Context) (target.Space, error) {
	sources := c.service.spaceSources
	if len(sources) == 0 {
		return target.Space{}, errors.New("the target has no call that reports it")
	}
	calls := make([]call, len(sources))
	for i, source := range sources {
		var err error
		if calls[i], err = c.nodes.compile(ctx, source.Call, query("space.call")); err != nil {
			return target.Space{}, err
		}
		if source.Call.Value == c.service.description.Status.Call.Value {
			calls[i] = statusCall{calls[i]}
		}
	}

	spaces := make([]nodeSpace, len(c.nodes.endpoints))
	var probes sync.WaitGroup
	for node := range spaces {
		probes.Go(func() { spaces[node] = c.nodeSpace(ctx, node, calls) })
	}
	probes.Wait()

	var errs []error
	var revision, evictions int64
	for node, s := range spaces {
		revision = max(revision, s.revision)
		evictions += s.Evictions
		if s.source == nil {
			// Avoid %w, which would make a denied call permanent even though puts may be permitted.
			errs = append(errs, fmt.Errorf("endpoint %s: %s", c.nodes.connection.Endpoints[node], s.err.Error()))
		}
	}
	spaces = slices.DeleteFunc(spaces, func(s nodeSpace) bool { return s.source == nil })
	if len(spaces) == 0 {
		return target.Space{}, errors.Join(errs...)
	}

	free := func(s nodeSpace) int64 { return cmp.Or(s.Quota, target.DefaultQuota) - s.Used }
	fullest := slices.MinFunc(spaces, func(a, b nodeSpace) int { return cmp.Compare(free(a), free(b)) })
	fullest.Evictions = evictions
	names := map[string]string{"revision": "REVISION"}
	if revision > 0 {
		names["revision"] = strconv.FormatInt(revision, 10)
	}
	advice, err := c.nodes.scope.with(names).expand(fullest.source.Advice.Value, nil)
	fullest.Advice = strings.TrimSpace(advice)
	return fullest.Space, err
}

// nodeSpace tries the sources in order, until one of them reports a quota. After that, it asks only
// those that count evictions.
func (c *client) nodeSpace(ctx context.Context, node int, calls []call) (result nodeSpace) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	patterns := c.service.patterns
	for i := range calls {
		source := &c.service.spaceSources[i]
		if result.Quota > 0 && !source.countsEvictions() {
			continue
		}
		text, err := c.nodes.text(ctx, node, calls[i])
		if err == nil && patterns.first(source.Used, text) == "" {
			err = source.Used.Errorf("the response has nothing at space.used, which is %s", source.Used)
		}
		// A quota of 0 means that a cache has no limit, but one that hides its quota may be nearly full.
		if err == nil && result.Quota == 0 && source.countsEvictions() && patterns.first(source.Quota, text) == "" {
			err = source.Used.Errorf("the response has nothing at space.quota, which is %s", source.Quota)
		}
		if err != nil {
			result.err = cmp.Or(result.err, err)
			continue
		}
		result.Evictions = max(result.Evictions, int64(patterns.sum(source.Evictions, text)))
		if result.Quota > 0 {
			continue
		}
		result.source = cmp.Or(result.source, source)
		result.Used = cmp.Or(result.Used, int64(patterns.sum(source.Used, text)))
		result.Quota = int64(patterns.sum(source.Quota, text))
		result.OverwritesInPlace = source.OverwritesInPlace
		result.revision = max(result.revision, int64(patterns.sum(source.Revision, text)))
	}
	return result
}

func (s Space) countsEvictions() bool { return !s.Evictions.IsZero() }

// replacingCommands are the commands that replace a value. Any other, such as RPUSH or a script, may
// add to it.
var replacingCommands = []string{
	"SET", "SETEX", "PSETEX", "SETNX", "GETSET", "MSET", "MSETNX", "HSET", "HMSET", "HSETNX", "JSON.SET",
}

// respSpace returns the way to find out how full Redis or Valkey is, given the command of the put.
func respSpace(putCommand string) Space {
	return Space{
		Call:              Text{Value: "redis INFO"},
		Used:              Text{Value: "used_memory"},
		Quota:             Text{Value: "maxmemory"},
		Evictions:         Text{Value: "evicted_keys"},
		OverwritesInPlace: slices.Contains(replacingCommands, strings.ToUpper(putCommand)),
	}
}
