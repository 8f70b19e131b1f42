package cpuprofile

import (
	"cmp"
	"maps"
	"slices"

	"raftlab/bench/internal/results"
)

// Call is a node of a call tree: a function, as one particular stack of callers reaches it.
type Call struct {
	// Function includes the import path. It is empty for the root, which stands for all samples.
	Function string
	// Layer is that of the samples in which the function itself was running.
	Layer results.Layer
	// Samples includes the samples of the callees.
	Samples int64
	// Callees are in the order of their names.
	Callees []*Call
}

// CallTree merges the stacks of all samples. It keeps maxDepth levels below the root, and of these
// at most maxCalls calls, those with the most samples. The samples of an omitted call still count
// toward its callers.
func (p *Profile) CallTree(maxCalls, maxDepth int) *Call {
	root := &Call{Layer: results.LayerOther}
	callees := map[*Call]map[string]*Call{root: {}}
	var calls []*Call
	for _, sample := range p.parsed.Sample {
		count := sample.Value[countIndex]
		if count <= 0 {
			continue
		}
		stack := stackOf(sample)
		stack = stack[max(0, len(stack)-maxDepth):]
		root.Samples += count
		caller := root
		for i, function := range slices.Backward(stack) {
			call := callees[caller][function]
			if call == nil {
				call = &Call{Function: function, Layer: layerOf(stack[i:])}
				callees[caller][function] = call
				callees[call] = map[string]*Call{}
				calls = append(calls, call)
			}
			call.Samples += count
			caller = call
		}
	}

	// No call has more samples than its caller, so a threshold keeps the tree connected.
	var threshold int64
	if len(calls) > maxCalls {
		slices.SortFunc(calls, func(a, b *Call) int { return cmp.Compare(b.Samples, a.Samples) })
		threshold = calls[maxCalls].Samples
	}
	for caller, byName := range callees {
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			if call := byName[name]; call.Samples > threshold {
				caller.Callees = append(caller.Callees, call)
			}
		}
	}
	return root
}
