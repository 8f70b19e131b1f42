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
	sources := c.service.description.Space
	if len(sources) == 0 {
		return target.Space{}, errors.New("the target has no call that reports it")
	}
	calls := make([]call, len(sources))
	for i, source := range sources {
		var err error
		if calls[i], err = c.compile(ctx, source.Call, query("space.call")); err != nil {
			return target.Space{}, err
		}
		if source.Call.Value == c.service.description.Status.Call.Value {
			calls[i] = statusCall{calls[i]}
		}
	}

	spaces := make([]nodeSpace, len(c.endpoints))
	var probes sync.WaitGroup
	for node := range spaces {
		probes.Go(func() { spaces[node] = c.nodeSpace(ctx, node, calls) })
	}
	probes.Wait()

	var errs []error
	var revision int64
	for node, s := range spaces {
		revision = max(revision, s.revision)
		if s.source == nil {
			// Avoid %w, which would make a denied call permanent even though puts may be permitted.
			errs = append(errs, fmt.Errorf("endpoint %s: %s", c.connection.Endpoints[node], s.err.Error()))
		}
	}
	spaces = slices.DeleteFunc(spaces, func(s nodeSpace) bool { return s.source == nil })
	if len(spaces) == 0 {
		return target.Space{}, errors.Join(errs...)
	}

	free := func(s nodeSpace) int64 { return cmp.Or(s.Quota, target.DefaultQuota) - s.Used }
	fullest := slices.MinFunc(spaces, func(a, b nodeSpace) int { return cmp.Compare(free(a), free(b)) })
	names := map[string]string{"revision": "REVISION"}
	if revision > 0 {
		names["revision"] = strconv.FormatInt(revision, 10)
	}
	advice, err := c.scope.with(names).expand(fullest.source.Advice.Value, nil)
	fullest.Advice = strings.TrimSpace(advice)
	return fullest.Space, err
}

// nodeSpace tries the sources in order, until one of them reports a quota.
func (c *client) nodeSpace(ctx context.Context, node int, calls []call) (result nodeSpace) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	patterns := c.service.patterns
	for i := 0; i < len(calls) && result.Quota == 0; i++ {
		source := &c.service.description.Space[i]
		text, err := c.text(ctx, node, calls[i])
		if err == nil && patterns.first(source.Used, text) == "" {
			err = source.Used.Errorf("the response has nothing at space.used")
		}
		if err != nil {
			result.err = cmp.Or(result.err, err)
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

// RedisSpace returns the way to find out how full Redis or Valkey is.
func RedisSpace() Space {
	return Space{
		Call:              Text{Value: "redis INFO memory"},
		Used:              Text{Value: "used_memory"},
		Quota:             Text{Value: "maxmemory"},
		OverwritesInPlace: true,
	}
}
