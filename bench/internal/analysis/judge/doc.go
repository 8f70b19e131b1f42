// Package judge answers the question of a run. It is the only place that decides which variants to use and which
// to avoid, and which two of them a report shows.
//
//	a := judge.Decide(analysis.New(run))
//	for _, row := range a.Results[0].With(answer.Avoid) { ... }
//
// [Decide] returns one [answer.Result] for each group of the run's [results.Design]. Package analysis supplies the
// estimates, and nothing here words them.
//
// # How a group is judged
//
//  1. Variants that cannot handle the load have failed, and the others are compared with the baseline (group.go).
//  2. Of variants that the load cannot tell apart, only the first is judged (twins.go).
//  3. Each remaining variant is compared with each other one. It is to be avoided if another clearly beats it and
//     it is ahead in nothing, and to be used if no other can be better by more than [stats.EquivalenceMargin].
//     All others stay undecided, with a reason (advise.go, contest.go). Of several to use, one that needs
//     clearly less CPU time is the best.
//  4. One comparison becomes the deciding pair, preferably one with a single change that the experiment
//     explains (pair.go).
//
// Steps 2 and 3 apply only to variants that are alternatives. A sweep of the load gets its saturation point instead
// (sweep.go), and a regression gate keeps its own comparisons (gate.go). [Combine] reduces the results of several
// loads to one, without averaging them.
package judge
