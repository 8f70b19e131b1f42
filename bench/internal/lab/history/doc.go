// Package history checks recorded operation histories for linearizability.
//
// load.Run records the histories of a sample of keys (see load.Plan.SampledKeys). [Check] checks
// them, and [Visualize] renders a violation as HTML. Each key is checked separately, because
// linearizability is a local property: a store is linearizable if and only if each of its keys is
// (Herlihy and Wing, 1990).
//
// Each response carries the key's modification revision and a hash of its value. Revisions only
// increase, so the check also detects a write that was applied twice, even with no read in between.
//
// A search for a valid order explodes with the number of concurrent operations. The revisions give
// that order, and for a store without them, the values do. Porcupine searches, in bounded memory,
// only the histories that neither decides.
//
// An unknown outcome never causes a violation. A write without a response may take effect at any
// time after its call, or not at all, and a get without a response is ignored. The initial state of
// a key is unconstrained.
package history
