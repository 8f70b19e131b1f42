package phrase

import (
	"cmp"
	"fmt"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/param"
)

// ValueSizes describes the values of a variant's load as a clause: "the values have 256 B", or "98% of the
// values have 256 B, and 2% have 1 MiB".
func ValueSizes(config map[string]string) string {
	format := func(f param.Field) string {
		if bytes, ok := f.Number(); ok {
			return humanize.Bytes(bytes)
		}
		return f.Value // a range or a mix
	}
	small := format(param.ValueSize.In(config))
	large := format(param.LargeValueSize.In(config))
	ratio := param.LargeValueRatio.Of(config)
	switch {
	case ratio == 0, param.LargeValueSize.Of(config) == 0:
		return "the values have " + small
	case ratio == 1:
		return "the values have " + large
	}
	return fmt.Sprintf("%.6g%% of the values have %s, and %.6g%% have %s", 100*(1-ratio), small, 100*ratio, large)
}

// OrBaseline returns a variant's name for use in a sentence. Only a baseline can have none.
func OrBaseline(name string) string { return cmp.Or(name, answer.TheBaseline) }

// BaselineLabel is the label of a baseline that has only the usual settings.
const BaselineLabel = "baseline"

// InSentence adapts a label for use after a preposition.
func InSentence(label string) string {
	if label == BaselineLabel {
		return answer.TheBaseline
	}
	return label
}
