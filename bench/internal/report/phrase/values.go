package phrase

import (
	"fmt"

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
