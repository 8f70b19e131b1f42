package runner

import (
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// plan changes the turns to come by the results of those that are done.
func (r *runner) plan(done int) {
	r.look(done)
	r.race(done)
	if done == len(r.turns) {
		r.confirm()
	}
}

// endsBlock returns the block that has ended with so many turns; 0 for none, and for those of confirm.
func (r *runner) endsBlock(done int) int {
	block := r.turns[done-1][0].block
	if block > r.run.Experiment.Blocks || done < len(r.turns) && r.turns[done][0].block == block {
		return 0
	}
	return block
}

// look ends a regression gate after a block if it is decided.
func (r *runner) look(done int) {
	block := r.endsBlock(done)
	looks := stats.Looks(r.Experiment.Measure.Blocks)
	i := slices.IndexFunc(looks, func(l stats.Look) bool { return l.Blocks == block })
	if r.MaxRegression == 0 || i < 0 {
		return
	}
	info := &r.run.Experiment
	info.Blocks, info.Confidence = block, looks[i].Confidence
	gate := analysis.Gated(r.run)
	if gate == nil || gate.NeedsRepetitions() {
		info.Blocks = r.Experiment.Measure.Blocks
		return
	}
	r.turns = slices.DeleteFunc(r.turns, func(turn []job) bool { return turn[0].block > block })
	r.run.TrialsPlanned = len(slices.Concat(r.turns...))
}

const (
	// clearLoss and knownLoss decide when a bad setting leaves a ranking: it costs at least so much, and is
	// known so well.
	clearLoss, knownLoss = 0.1, 0.1
	// minorEffect is the most that a setting may gain or cost if it leaves because it hardly matters. In simulated
	// rankings this saves a third of the measurements, and effects of 9 % are found as often as before.
	minorEffect = 0.1
	// confirmBlocks measure advised settings together.
	confirmBlocks = 8
)

// race lets settings leave a ranking once they are clearly worse, or hardly matter. The former leave their time to the
// others, which get as many further blocks as the planned time allows.
func (r *runner) race(done int) {
	block := r.endsBlock(done)
	if !r.Experiment.Each || r.MaxRegression > 0 || block < stats.MinBlocks || done == len(r.turns) {
		return // too early to say, or too late to gain time
	}
	left, minor, open := map[string]bool{}, map[string]bool{}, false
	for _, answer := range analysis.Summarize(r.run).Answers {
		for _, e := range answer.Effects {
			width := (e.Ratio.Hi - e.Ratio.Lo) / 2 / max(1, e.Ratio.Center)
			costly := e.Verdict == stats.Worse && max(e.Ratio.Lo, 1/e.Ratio.Hi) >= 1+clearLoss
			minor[e.Variant] = e.Ratio.HasInterval() && e.Ratio.Farthest() <= 1+minorEffect
			left[e.Variant] = e.Problem != "" || costly && width <= knownLoss || minor[e.Variant]
			open = open || !left[e.Variant]
		}
	}
	later := r.turns[done:]
	profiles := slices.DeleteFunc(slices.Clone(later), func(turn []job) bool { return turn[0].block > 0 })
	rest := 0
	for _, j := range slices.Concat(later...) {
		if open && j.block > 0 && !minor[r.run.Variants[j.variant].ID] {
			rest++
		}
	}
	spent := time.Since(r.run.Started) // slow operations take longer than was planned
	rest = min(rest, int(float64(r.planned-spent)/float64(spent)*float64(len(r.run.Trials))))
	r.turns = r.turns[:done:done]
	for trials := 0; ; {
		next := blockOf(r.Matrix, block+1, r.Seed, r.memory, left)
		if trials += len(slices.Concat(next...)); trials > rest {
			break
		}
		block++
		r.turns = append(r.turns, next...)
	}
	r.turns = append(r.turns, profiles...)
	r.run.Experiment.Blocks = block
	r.run.TrialsPlanned = len(r.run.Trials) + len(slices.Concat(r.turns[done:]...))
}

// confirm adds blocks in which the settings that a ranking would advise are measured together, beside their
// baseline.
func (r *runner) confirm() {
	for _, set := range analysis.Unconfirmed(r.run) {
		i := slices.IndexFunc(r.run.Variants, func(v results.Variant) bool { return v.ID == set.Baseline })
		v, err := r.Matrix.Together(i, set.Params)
		if err != nil {
			r.warn(err.Error())
			continue
		}
		r.run.Variants = append(r.run.Variants, v.Variant)
		for n := range confirmBlocks {
			block := r.run.Experiment.Blocks + 1 + n
			turn := []job{{i, block, results.TrialMeasured, 0}, {len(r.Matrix.Variants) - 1, block, results.TrialMeasured, 0}}
			if r.memory == 0 {
				r.turns = append(r.turns, turn[:1], turn[1:])
			} else {
				r.turns = append(r.turns, turn)
			}
			r.run.TrialsPlanned += len(turn)
		}
	}
}
