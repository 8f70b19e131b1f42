package judge

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/internal/xslices"
)

// separateTwins returns the first of any variants that the load cannot tell apart, so that no advice
// rests on the noise between them. It leaves the others undecided, and describes them in the result.
func (j *judge) separateTwins(r *answer.Result, ids []string) (distinct []string) {
	for _, id := range ids {
		var u *answer.Unexercised
		for _, earlier := range distinct {
			u = cmp.Or(u, j.Unexercised(earlier, id))
		}
		if u == nil {
			distinct = append(distinct, id)
			continue
		}
		r.Row(id).Judgment = undecided(answer.ReasonUnexercised)
		addUnexercised(r, u)
	}
	return distinct
}

// addUnexercised adds a twin to the entry of its variant and setting.
func addUnexercised(r *answer.Result, u *answer.Unexercised) {
	for i := range r.Unexercised {
		entry := &r.Unexercised[i]
		if entry.Variants[0] == u.Variants[0] && entry.Setting == u.Setting && entry.IsTooSmall == u.IsTooSmall {
			entry.Variants = append(entry.Variants, u.Variants[1])
			return
		}
	}
	r.Unexercised = append(r.Unexercised, *u)
}

// findLargeEnough marks the entries of Result.Unexercised that consist of the largest values of
// their setting, if a smaller value was tried and no variant beats them.
func (j *judge) findLargeEnough(r *answer.Result) {
	for i := range r.Unexercised {
		u := &r.Unexercised[i]
		ascending := j.VariantsAlong(u.Setting, u.Variants[0])
		numSmaller := len(ascending) - len(u.Variants)
		if u.IsTooSmall || numSmaller <= 0 || r.Avoids(u.Variants[0]) {
			continue
		}
		largest := ascending[numSmaller:]
		if xslices.All(largest, func(id string) bool { return slices.Contains(u.Variants, id) }) {
			u.Variants = largest
			u.IsLargeEnough = true
		}
	}
}
