// Package bench holds BenchmarkCluster, which measures a three-node raftkv cluster with the standard
// Go tools. It has no API. To compare chunk sizes, run this at the root of the repository:
//
//	go test -run '^$' -bench Cluster/chunk-size -count 6 ./bench | go tool benchstat -
//
// The go command measures one sub-benchmark after another, so a machine whose speed drifts can
// produce a difference that benchstat calls significant. The raftbench command interleaves its
// variants and runs an A/A control; use it to resolve small differences.
package bench
