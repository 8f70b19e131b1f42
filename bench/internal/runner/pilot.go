package runner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"raftlab/bench/internal/load"
)

// Steady-state detection needs a cluster that has just started, on an otherwise idle machine. One
// that was started together with others and has waited for its turn may look steady from the first
// moment, and later trials would then be measured cold. So before a group starts its clusters
// together, pilot clusters determine their warm-up. Nothing else is measured on a pilot, which also
// keeps its extra load out of the comparisons.

// runPilots determines the warm-up of all jobs for which it is unknown. It returns an error only if
// the run must stop.
func (r *runner) runPilots(ctx context.Context, jobs []job) error {
	began := time.Now()
	defer func() { r.pilotTime += time.Since(began) }()
	for _, j := range jobs {
		// Variants that share a warm-up take it from their baseline, whichever of them comes first.
		key := warmupKey(r.Experiment, r.Matrix, &r.Matrix.Variants[j.variant])
		for i := range r.Matrix.Variants {
			if r.Matrix.Variants[i].ID == key {
				j.variant = i
			}
		}
		for r.detectsWarmup(j) && !r.failedPilots[key] && ctx.Err() == nil {
			r.failedPilots[key] = !r.runPilot(ctx, j)
		}
	}
	return ctx.Err()
}

// runPilot observes one start of a job's cluster, and reports whether that succeeded. If it did not,
// the job's own trials take over the detection, and record their failures.
func (r *runner) runPilot(ctx context.Context, j job) bool {
	t := r.newTrial(j, 0)
	r.reportInterval(j, load.Interval{})
	err := errors.Join(t.prepare(ctx), t.close())
	if err != nil && ctx.Err() == nil {
		r.warn(fmt.Sprintf("%s failed in the extra start that determines its warm-up: %v", t.variant.Name, err))
	}
	return err == nil
}
