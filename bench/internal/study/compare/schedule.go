package compare

import "raftlab/bench/internal/study"

// Schedule implements study.Study. It measures every variant in each repetition.
func (Study) Schedule(runner *study.Runner) study.Schedule {
	repetitions := study.NewRepetitions(runner)
	repetitions.Options = repetitions.AdaptedOptions()
	return repetitions
}
