// Package history checks recorded histories for linearizability with porcupine. Keys are
// independent, so a store is linearizable if each key is.
//
// load.Run records the histories of sampled keys (load.Config.SampledKeys). Histories checks them,
// and Picture draws a violation.
//
// Answers hold the key's mod revision and a hash of its value. Revisions only grow, so the
// check also finds a write that was applied twice without a read in between.
//
// Unknown outcomes never cause a violation. An unanswered write may happen at any time after
// its call, or never. An unanswered get is ignored. The first state of a key is free.
package history
