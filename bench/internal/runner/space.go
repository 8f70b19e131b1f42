package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

// ErrSpaceLimit ends a run at Options.Endpoints that would use more than half of the store's free space.
var ErrSpaceLimit = errors.New("stopped to protect the store")

// SpaceBudget keeps the runs that share it, one after the other, within half of the space that was free in a store at
// Options.Endpoints when the first one began. The zero value is ready to use. It is not safe for concurrent use.
//
// Stores report their size late and in steps, so the budget doesn't rely on that alone. It charges each put its largest
// possible size before the put is sent, and takes the store's reported growth if that is more.
type SpaceBudget struct {
	// Quota, in bytes, replaces target.DefaultQuota, or lowers the quota that the store reports. 0 does neither.
	Quota int64

	initialized  bool
	reported     bool         // first and latest are from the store
	quotaAssumed bool         // the store has reported no quota
	acked        bool         // the store has acknowledged a put
	initial      target.Space // before the first write
	latest       target.Space
	written      int64            // bytes charged for all puts
	live         map[string]int64 // the part of them in keys that still exist, by prefix, if the store overwrites in place
}

func freeSpace(s target.Space) int64 { return s.Quota - s.Used }

func formatBytes(n int64) string { return humanize.Bytes(float64(n)) }

// limit returns the bytes that the runs may use.
func (b *SpaceBudget) limit() int64 { return max(0, freeSpace(b.initial)) / 2 }

// growth returns by how many bytes the store's free space has shrunk, whoever wrote them.
func (b *SpaceBudget) growth() int64 { return freeSpace(b.initial) - freeSpace(b.latest) }

// spent returns the bytes that count against the limit.
func (b *SpaceBudget) spent() int64 {
	charged := b.written
	if b.initial.OverwritesInPlace {
		charged = min(b.written, b.initial.LogSize)
		for _, bytes := range b.live {
			charged += bytes
		}
	}
	return max(charged, b.growth())
}

// observe takes a report of the store, or nil and the reason why there is none. It returns a notice for the user when
// it sets the limit.
func (b *SpaceBudget) observe(report *target.Space, problem string) (notice string, err error) {
	var s target.Space
	if report != nil {
		s = *report
	} else if b.initialized {
		return "", nil
	}
	known := s.Quota > 0
	if known && b.Quota > s.Quota && !b.reported {
		return "", results.Usagef("--quota %s is above the quota that the store reports, %s: lower it or leave it out",
			formatBytes(b.Quota), formatBytes(s.Quota))
	}
	s.Quota = cmp.Or(s.Quota, b.Quota, target.DefaultQuota)
	s.Quota = min(s.Quota, cmp.Or(b.Quota, s.Quota))
	b.latest = s
	if b.reported {
		return "", nil
	}
	if !b.initialized {
		b.live = map[string]int64{}
	}
	b.initialized = true
	b.reported = report != nil
	b.quotaAssumed = !known
	b.initial = s

	notice = fmt.Sprintf("the store uses %s of %s", formatBytes(s.Used), formatBytes(s.Quota))
	if report == nil {
		notice = fmt.Sprintf("the store's size is unknown (%s), so %s count as free", problem, formatBytes(s.Quota))
	}
	if !known && b.Quota == 0 {
		notice += " (an assumed quota; --quota SIZE sets the real one)"
	}
	return fmt.Sprintf("%s; this run uses at most %s, half of the free space", notice, formatBytes(b.limit())), nil
}

// maxPuts returns how many puts of a size fit, if they go to so many keys with a prefix.
func (b *SpaceBudget) maxPuts(prefix string, keys int, putSize int64) int64 {
	left := max(0, b.limit()-b.spent())
	if !b.initial.OverwritesInPlace {
		return left / putSize
	}
	// Each put adds to the keys until all exist, and to the log until it has its full size.
	newKeys := max(0, int64(keys)*putSize-b.live[prefix])
	newLog := max(0, b.initial.LogSize-b.written)
	if newKeys+newLog <= left {
		return math.MaxInt64
	}
	return max(left/2, left-min(newKeys, newLog)) / putSize
}

// charge records puts that were sent under the conditions of maxPuts.
func (b *SpaceBudget) charge(prefix string, keys int, putSize, puts int64) {
	const enough = 1 << 50 // more than any log, and far from an overflow
	bytes := min(puts, enough/putSize) * putSize
	b.written = min(b.written+bytes, enough)
	b.live[prefix] = min(b.live[prefix]+bytes, int64(keys)*putSize)
}

// release records that the keys with a prefix are deleted.
func (b *SpaceBudget) release(prefix string) { delete(b.live, prefix) }

// limitError returns the error for work that doesn't fit.
func (b *SpaceBudget) limitError(work string) error {
	advice := "use a smaller value-size, fewer keys, a lower rate, a shorter --duration or fewer --repetitions, " +
		"or give the store more space"
	if b.quotaAssumed {
		advice += "; if its quota is more than " + formatBytes(b.initial.Quota) + ", give it with --quota"
	}
	if b.written == 0 && b.initial.Advice != "" { // otherwise leftBehind has it
		advice += ". To free space, " + b.initial.Advice
	}
	return fmt.Errorf("%w: %s could use more than %s, half of the %s that were free at the start: %s",
		ErrSpaceLimit, work, formatBytes(b.limit()), formatBytes(max(0, freeSpace(b.initial))), advice)
}

// describeResidue describes the space that remains in use after the keys were deleted, or returns "".
func (b *SpaceBudget) describeResidue() string {
	var text string
	switch {
	case !b.acked && b.growth() <= 0:
		return ""
	case !b.reported:
		return fmt.Sprintf("if the store keeps old versions of deleted keys, the puts so far still take up to %s: "+
			"compact the store to free them", formatBytes(b.written))
	case b.initial.OverwritesInPlace && (b.latest.Advice == "" || b.growth() <= 0):
		return ""
	case b.growth() <= 0: // it reused free pages, or hasn't reported the growth yet
		text = fmt.Sprintf("old versions of deleted keys still take up to %s in the store", formatBytes(b.written))
	default:
		text = fmt.Sprintf("the store has grown by %s and now uses %s of %s; deleting keys doesn't free that space",
			formatBytes(b.growth()), formatBytes(b.latest.Used), formatBytes(b.latest.Quota))
	}
	return text + ". To free it, " + cmp.Or(b.latest.Advice, "compact the store")
}

// readSpace asks the store for its size and passes it to the run's budget.
func (t *trial) readSpace(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.startTimeout())
	defer cancel()
	read, err := t.generator.Run(ctx, t.newBulkTask(remote.ReadSpace, t.loadConfig()))
	if err != nil {
		return err
	}
	notice, err := t.runner.Space.observe(read.Space, read.SpaceError)
	if notice != "" {
		t.runner.Notify(notice)
	}
	return err
}

// budgetedGenerator runs the tasks of a trial at Options.Endpoints. Every write of the trial passes through it, so it
// enforces the run's SpaceBudget and knows which keys have to be deleted.
type budgetedGenerator struct {
	remote.Generator

	trial *trial
}

func (g budgetedGenerator) Run(ctx context.Context, task *remote.Task) (*remote.Result, error) {
	preloads := task.Kind == remote.Preload
	writes := preloads || task.Kind == remote.Measure && task.Load.ReadRatio < 1
	if !writes {
		return g.Generator.Run(ctx, task)
	}
	t, cfg := g.trial, &task.Load
	budget := t.runner.Space
	if err := t.readSpace(ctx); err != nil {
		return &remote.Result{}, err
	}
	putSize := budget.initial.PutSize(len(cfg.AppendKey(nil, 0)) + cfg.ValueSize)
	maxPuts := budget.maxPuts(cfg.KeyPrefix, cfg.Keys, putSize)
	if preloads && task.TimeLimit == 0 && int64(cfg.Keys) > maxPuts {
		work := fmt.Sprintf("preloading keys=%d (up to %s)", cfg.Keys, formatBytes(int64(cfg.Keys)*putSize))
		return &remote.Result{}, budget.limitError(work)
	}
	task.MaxPuts = &maxPuts
	result, err := g.Generator.Run(ctx, task)

	puts := remote.PutStats{Sent: maxPuts, Acknowledged: true} // the worst case, if a remote generator was lost
	keys := cfg.Keys
	if result.Puts != nil {
		puts = *result.Puts
		if preloads {
			keys = result.KeysWritten
		}
	}
	budget.acked = budget.acked || puts.Acknowledged
	if puts.Sent > 0 {
		budget.charge(cfg.KeyPrefix, cfg.Keys, putSize, puts.Sent)
		t.stored.count = max(t.stored.count, keys)
	}
	rec := result.Recording
	if err != nil || rec != nil && (rec.FirstError != "" || rec.Unfinished > 0) {
		t.stored.inDoubt = true
	}
	if puts.LimitReached {
		err = budget.limitError("further puts")
	}
	return result, err
}
