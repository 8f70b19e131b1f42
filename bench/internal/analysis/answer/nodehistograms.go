package answer

// NodeHistogram identifies a distribution that the nodes record, such as the size of their batches.
type NodeHistogram string

// LeaderHistogram identifies the leader's histogram with the given name.
func LeaderHistogram(name string) NodeHistogram { return NodeHistogram("leader/" + name) }

// FollowerHistogram identifies the histogram with the given name, merged over all followers.
func FollowerHistogram(name string) NodeHistogram { return NodeHistogram("followers/" + name) }

// MeanKey returns the key of the histogram's mean in [VariantSummary.Metrics].
func (h NodeHistogram) MeanKey() string { return string(h) + "/mean" }

// P99Key returns the key of the histogram's p99 in [VariantSummary.Metrics].
func (h NodeHistogram) P99Key() string { return string(h) + "/p99" }
