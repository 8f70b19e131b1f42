package runner

import (
	"math"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// CheckMemory returns a *results.UsageError if the nodes of any variant would not fit into
// totalBytes, the memory of this machine or container, even with no other cluster running. A
// totalBytes of 0 means that the memory is unknown, and always passes.
func CheckMemory(m *experiment.Matrix, totalBytes uint64) error {
	available := memoryForNodes(totalBytes)
	for i, v := range m.Variants {
		if nodes, required := requiredResources(m, []job{{variant: i}}); required > available {
			remedy := "reduce value-size, clients or keys"
			if v.Settings.HasInserts() {
				remedy += ", or limit the inserts with a rate or a shorter --duration"
			}
			return results.Usagef(
				"%s: %s need about %d MiB of memory, but only %d MiB are available on this machine or container; %s",
				v.Name, humanize.Plural(nodes, "node"), required>>20, available>>20, remedy)
		}
	}
	return nil
}

// requiredResources returns the number of nodes that a group starts on this machine, and the memory
// that they need in total.
func requiredResources(m *experiment.Matrix, group []job) (nodes int, memory setting.Size) {
	for _, j := range group {
		n, perNode := m.Variants[j.variant].Settings.LocalNodes()
		nodes += n
		memory += setting.Size(n) * perNode
	}
	return nodes, memory
}

// memoryForNodes returns how much of the total memory the nodes may use. Besides the load
// generator's share, it reserves a quarter for the operating system and for processes that
// overshoot their limits.
func memoryForNodes(totalBytes uint64) setting.Size {
	const generatorMemory = 128 << 20
	if totalBytes == 0 { // unknown
		return math.MaxInt64
	}
	return max(1, setting.Size(totalBytes)*3/4-generatorMemory)
}
