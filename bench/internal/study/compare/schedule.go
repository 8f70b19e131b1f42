package compare

import "raftlab/bench/internal/study"

// Schedule implements study.Study. It measures every variant in each repetition.
func (Study) Schedule(s *study.Session) study.Schedule {
	repetitions := study.NewRepetitions(s)
	repetitions.Options = repetitions.AdaptedOptions()
	return repetitions
}
