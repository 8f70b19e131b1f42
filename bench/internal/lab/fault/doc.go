// Package fault injects the planned events of a trial into its cluster, such as a killed leader, a
// partition or a joining node, and measures how the cluster recovers: its downtime, its election
// and the time that a node takes to catch up.
package fault
