package external

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

// ErrSpaceLimit is wrapped by the error of a run that would have used more than half of the free
// space of an external store, or during which that store has evicted keys.
var ErrSpaceLimit = errors.New("stopped to protect the store")

// maxCharge is a number of bytes that is larger than any store, and small enough not to overflow.
const maxCharge = 1 << 50

// Budget limits consecutive runs against an external store to half of the space that was free
// when the first of them started. The zero value is ready to use. It is not safe for concurrent
// use.
//
// Stores report their size late and in coarse steps, so the budget does not rely on those reports
// alone. It charges each put with its largest possible size before the put is sent, and uses the
// store's reported growth if that is higher.
type Budget struct {
	// Quota, in bytes, replaces target.DefaultQuota or lowers the quota that the store reports. It
	// is ignored if it is 0.
	Quota int64
	// OverwritesInPlace declares target.Space.OverwritesInPlace for a store that reports no size.
	OverwritesInPlace bool

	isCache      bool // see target.System.Evicts
	initialized  bool
	reported     bool         // initial and latest were reported by the store
	quotaAssumed bool         // the store did not report a quota
	acked        bool         // the store has acknowledged at least one put
	initial      target.Space // before the first write
	latest       target.Space
	written      int64 // bytes charged for all puts
	// live holds, by key prefix, the charged bytes that belong to keys that still exist. It matters
	// only for a store that overwrites values in place.
	live map[string]int64
	// buffers is the most bytes that a cache has needed for the requests in flight since keys were
	// last deleted.
	buffers int64
}

func freeSpace(s target.Space) int64 { return s.Quota - s.Used }

func formatBytes(n int64) string { return humanize.Bytes(float64(n)) }

// limit returns the number of bytes that the runs may use.
func (b *Budget) limit() int64 { return max(0, freeSpace(b.initial)) / 2 }

// growth returns how much the store's free space has shrunk, including through other clients'
// writes.
func (b *Budget) growth() int64 { return freeSpace(b.initial) - freeSpace(b.latest) }

// spent returns the number of bytes that count against the limit.
func (b *Budget) spent() int64 {
	charged := b.written
	if b.initial.OverwritesInPlace {
		charged = min(b.written, b.initial.LogSize)
		for _, bytes := range b.live {
			charged += bytes
		}
	}
	return max(charged+b.buffers, b.growth())
}

// observe updates the budget with the store's report of its size. If the store gave none, report is
// nil and reason says why. When observe sets the limit, it returns a notice for the user.
func (b *Budget) observe(report *target.Space, reason string) (notice string, err error) {
	space := target.Space{OverwritesInPlace: b.OverwritesInPlace}
	if report != nil {
		// A cache keeps no old versions, so it is only unknown whether the put replaces a value.
		if b.OverwritesInPlace && !report.OverwritesInPlace && !b.isCache {
			return "", results.Usagef("--overwrites-in-place contradicts the store, which keeps old versions: omit it")
		}
		space = *report
		space.OverwritesInPlace = space.OverwritesInPlace || b.OverwritesInPlace
	} else if b.initialized {
		return "", nil
	} else if b.isCache && b.Quota == 0 {
		return "", results.Usagef("--quota is required, because the store may evict other keys when it is full, and its "+
			"size is unknown (%s): set --quota to its free memory, or let the user query its size", reason)
	}
	hasQuota := space.Quota > 0
	if hasQuota && b.Quota > space.Quota && !b.reported {
		return "", results.Usagef("--quota %s exceeds the store's own quota of %s: lower it or omit it",
			formatBytes(b.Quota), formatBytes(space.Quota))
	}
	space.Quota = cmp.Or(space.Quota, b.Quota, target.DefaultQuota)
	if b.Quota != 0 {
		space.Quota = min(space.Quota, b.Quota)
	}
	b.latest = space
	if b.reported {
		return "", b.checkEvictions(space)
	}

	if !b.initialized {
		b.live = map[string]int64{}
	}
	b.initialized = true
	b.reported = report != nil
	b.quotaAssumed = !hasQuota
	b.initial = space

	notice = fmt.Sprintf("the store uses %s of %s", formatBytes(space.Used), formatBytes(space.Quota))
	if report == nil {
		notice = fmt.Sprintf("the store's size is unknown (%s), so %s count as free", reason, formatBytes(space.Quota))
		if b.isCache {
			notice += ", and evictions go unnoticed"
		}
	}
	if !hasQuota && b.Quota == 0 {
		notice += " (an assumed quota; set the real one with --quota SIZE)"
	}
	return fmt.Sprintf("%s; this run uses at most %s, half of the free space", notice, formatBytes(b.limit())), nil
}

// checkEvictions returns an error that wraps ErrSpaceLimit if the store has evicted keys since its
// first report.
func (b *Budget) checkEvictions(report target.Space) error {
	evicted := report.Evictions - b.initial.Evictions
	if evicted <= 0 {
		return nil
	}
	return fmt.Errorf("%w: it has evicted %s since the run began, so it is full: reduce clients, value-size or keys, "+
		"or give the store more memory", ErrSpaceLimit, humanize.Plural(int(evicted), "key"))
}

// reserveBuffers charges the memory that a cache needs for the connections of a load and their
// requests in flight. It returns an error that wraps ErrSpaceLimit if they do not fit.
func (b *Budget) reserveBuffers(cfg load.Config) error {
	const connectionSize = 48 << 10 // Valkey's query and reply buffers take about 40 KiB
	payload := len(cfg.AppendKey(nil, 0)) + max(int(cfg.SmallSizes().Max()), cfg.Large.Size)
	perClient := b.initial.PutSize(payload)
	if cfg.ScanRatio > 0 {
		perClient = min(perClient*int64(cfg.ScanLength.Max), maxCharge/int64(cfg.Clients))
	}
	needed := int64(cfg.Clients) * (connectionSize + perClient)
	if needed-b.buffers > max(0, b.limit()-b.spent()) {
		return b.limitError(fmt.Sprintf("the requests in flight of clients=%d (up to %s)", cfg.Clients, formatBytes(needed)))
	}
	b.buffers = max(b.buffers, needed)
	return nil
}

// maxPuts returns how many more puts of putSize bytes fit into the budget, if they are spread over
// the given number of keys with the given prefix.
func (b *Budget) maxPuts(prefix string, keys int, putSize int64) int64 {
	remaining := max(0, b.limit()-b.spent())
	if !b.initial.OverwritesInPlace {
		return remaining / putSize
	}
	// Each put grows the data until all keys exist, and the log until it has reached its full size.
	maxDataGrowth := max(0, int64(keys)*putSize-b.live[prefix])
	maxLogGrowth := max(0, b.initial.LogSize-b.written)
	if maxDataGrowth+maxLogGrowth <= remaining {
		return math.MaxInt64
	}
	return max(remaining/2, remaining-min(maxDataGrowth, maxLogGrowth)) / putSize
}

// charge records that puts were sent. The other arguments are those of maxPuts.
func (b *Budget) charge(prefix string, keys int, putSize, puts int64) {
	bytes := min(puts, maxCharge/putSize) * putSize
	b.written = min(b.written+bytes, maxCharge)
	b.live[prefix] = min(b.live[prefix]+bytes, int64(keys)*putSize)
}

// release records that the keys with the given prefix have been deleted.
func (b *Budget) release(prefix string) {
	delete(b.live, prefix)
	b.buffers = 0
}

// limitError returns an error that wraps ErrSpaceLimit. work describes what did not fit.
func (b *Budget) limitError(work string) error {
	advice := "reduce value-size, keys, rate, --duration or --repetitions, or give the store more space"
	if b.isCache {
		advice = "reduce clients, value-size or keys, or give the store more memory"
	}
	if b.quotaAssumed {
		advice += "; if its quota is higher than " + formatBytes(b.initial.Quota) + ", set it with --quota"
	}
	if (!b.reported || b.isCache) && !b.initial.OverwritesInPlace {
		advice += "; if a put leaves no old version of its key, add --overwrites-in-place"
	}
	if b.written == 0 && b.initial.Advice != "" { // otherwise describeResidue gives this advice
		advice += ". To free space, " + b.initial.Advice
	}
	return fmt.Errorf("%w: %s could use more than %s, half of the %s that were free at the start: %s",
		ErrSpaceLimit, work, formatBytes(b.limit()), formatBytes(max(0, freeSpace(b.initial))), advice)
}

// describeResidue warns of the space that stays in use after the keys have been deleted, if any does.
func (b *Budget) describeResidue() results.Warnings {
	switch {
	case b.isCache, !b.acked && b.growth() <= 0:
		return nil
	case !b.reported && !b.OverwritesInPlace:
		return results.Warnings{results.WarnMaybeOldVersions.New("size", formatBytes(b.written))}
	case b.initial.OverwritesInPlace && (b.latest.Advice == "" || b.growth() <= 0):
		return nil
	case b.growth() <= 0: // the store reused free pages, or has not reported the growth yet
		return results.Warnings{results.WarnOldVersions.New("size", formatBytes(b.written), "advice", b.latest.Advice)}
	default:
		return results.Warnings{results.WarnStoreGrown.New("growth", formatBytes(b.growth()),
			"used", formatBytes(b.latest.Used), "quota", formatBytes(b.latest.Quota), "advice", b.latest.Advice)}
	}
}
