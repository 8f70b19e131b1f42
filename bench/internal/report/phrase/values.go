package phrase

import (
	"fmt"

	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
)

// ValueSizes names the values of a variant's load: "256 B values", or "256 B values (98%) and 1 MiB values (2%)".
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
		return small + " values"
	case ratio == 1:
		return large + " values"
	}
	return fmt.Sprintf("%s values (%.6g%%) and %s values (%.6g%%)", small, 100*(1-ratio), large, 100*ratio)
}
