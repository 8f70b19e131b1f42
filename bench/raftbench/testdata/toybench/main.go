// Toybench is raftbench with a hosted store, as a user would build it.
package main

import (
	"raftlab/bench/internal/testsupport/toystore"
	"raftlab/bench/raftbench"
)

func main() { raftbench.Main(toystore.System()) }
