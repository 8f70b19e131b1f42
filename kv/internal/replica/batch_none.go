package replica

import "time"

// BatchNone proposes each write separately.
const BatchNone = "none"

var noBatching = BatchStrategy{
	Name:       BatchNone,
	Help:       "proposes each command separately",
	newBatcher: func(Batching) batcher { return singleBatcher{} },
}

type singleBatcher struct{ noFeedback }

func (singleBatcher) next(batchState) (int, time.Duration) { return 1, 0 }

func (singleBatcher) holdTime(batchState) time.Duration { return 0 }
