// Package lag measures how far the followers of a cluster are behind their leader.
//
// A quorum hides a follower that advances too slowly or not at all: the clients notice nothing until
// another node fails. A [Monitor] therefore samples the applied index of every node during a trial. A
// follower's lag is the time since the leader applied the first entry that the follower has not. Whether
// a follower has caught up, falls behind or has stalled is all derived from this one series. The
// same samples show when the leader changed.
package lag
