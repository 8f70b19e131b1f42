package main

import (
	"cmp"
	"slices"
	"strings"

	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// exceedsMessageLimit reports whether a gRPC server rejected a request because of its size.
func exceedsMessageLimit(err error) bool {
	return err != nil && strings.Contains(err.Error(), "message larger than max")
}

// suggestedSizeLimit returns a request size limit, rounded up to whole MiB, that leaves room for a
// value of the given size plus its key and framing.
func suggestedSizeLimit(valueSize setting.Size) setting.Size {
	const (
		overhead = 64 << 10
		step     = 1 << 20
	)
	return (valueSize + overhead + step - 1) / step * step
}

// fullest returns the element with the least free space. The slice must not be empty.
func fullest(spaces []target.Space) target.Space {
	free := func(s target.Space) int64 { return cmp.Or(s.Quota, target.DefaultQuota) - s.Used }
	return slices.MinFunc(spaces, func(a, b target.Space) int { return cmp.Compare(free(a), free(b)) })
}
