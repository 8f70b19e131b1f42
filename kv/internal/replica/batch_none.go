package replica

// BatchNone proposes each write separately.
const BatchNone = "none"

var noBatching = BatchStrategy{
	Name:       BatchNone,
	Help:       "proposes each command separately",
	newBatcher: func(Batching) batcher { return &lingerBatcher{cfg: Batching{MaxCount: 1}} },
}
