package replica

import "time"

// BatchNone proposes each write separately.
const BatchNone = "none"

var noBatching = BatchStrategy{
	Name: BatchNone,
	Help: "proposes each command separately",
	next: func(*Batching, []Write, int, time.Duration) (int, time.Duration) { return 1, 0 },
}
