// Package profiles presents the profiles of a run: where the leader's CPU time goes, its flame graph, and the
// commands that open each profile in pprof.
//
// The figures come from [answer.Profiles]. Only a flame graph reads a profile from the run directory. That may come
// from someone else, so the package accepts only the names that the lab gives to profiles, and limits their size.
package profiles
