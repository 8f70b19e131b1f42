package findings

import (
	"maps"
	"math"
	"slices"
	"strconv"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/option"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/request"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// NextRequest returns the request of a run with the change of one of its variants. It names an option of a preset
// wherever that gives the same settings.
func NextRequest(r request.Request, v *results.Variant) request.Request {
	options := r.PresetOptions()
	for _, s := range r.Settings {
		if o, ok := options.Named(s.Key); ok && !o.Applies(v.Config) { // its settings may still have an effect
			r = r.Without(s.Key)
			for _, key := range options.SettingKeys(s.Key) {
				r = r.WithSetting(key, v.Setting(key))
			}
		}
	}
	r = r.Without(v.Change.Obsolete...)
	for _, key := range slices.Sorted(maps.Keys(v.Params)) {
		f, ok := options.AsOption(key, v.Config)
		agrees := func(other string) bool { return v.Setting(other) == v.Setting(key) }
		if ok && (r.Has(f.Name) || xslices.All(options.SettingKeys(f.Name), agrees)) {
			r = r.WithOption(f.Name, f.Value)
		} else {
			r = r.Without(f.Name).WithSetting(key, v.Params[key])
		}
	}
	return r
}

// ListRequest returns the request that compares three values of the option that a variant of --explain changes:
// the baseline's, its own, and one more step in that direction. ok is false unless the change is one such option,
// and the further step is valid and safe.
func ListRequest(r request.Request, baseline, v *results.Variant) (list request.Request, ok bool) {
	keys := slices.Sorted(maps.Keys(v.Params))
	if len(keys) == 0 || !v.Changes(setting.RoleTuning) {
		return r, false
	}
	options := r.PresetOptions()
	if o, _ := options.For(keys[0], v.Config); o.Name == "" && v.Change.Further != "" {
		return listOf(r, keys[0], baseline.Setting(keys[0]), v.Params[keys[0]], v.Change.Further), true
	}
	from, hadOption := options.AsOption(keys[0], baseline.Config)
	to, _ := options.AsOption(keys[0], v.Config)
	own := options.SettingKeys(to.Name)
	next := NextRequest(r, v)
	isOnlyChange := xslices.All(keys, func(key string) bool { return slices.Contains(own, key) })
	if !hadOption || !next.Has(to.Name) || !isOnlyChange || from.Mean() == 0 {
		return r, false
	}

	o, _ := options.Named(to.Name)
	further := max(math.Round(to.Mean()*to.Mean()/from.Mean()), o.Min)
	if o.Max > 0 {
		further = min(further, o.Max)
	}
	if mayStall(o, v, further > to.Mean()) || further == 0 || further == to.Mean() {
		return r, false
	}
	return listOf(next, to.Name, from.Value, to.Value, strconv.FormatFloat(further, 'f', -1, 64)), true
}

// listOf returns a request of --explain as a comparison of some values.
func listOf(r request.Request, key string, values ...string) request.Request {
	r.Explain = false
	return r.WithSetting(param.Topology.Name, param.TopologySimulated.Value).WithOption(key, values...)
}

// mayStall reports whether a further step of an option may allow an oversized message. A list would not show that,
// because its load may have no backlog, and because raftkv splits or shortens what a library would send whole.
func mayStall(o option.Option, v *results.Variant, isRaised bool) bool {
	has := func(name string) bool { return slices.Contains(o.Settings, name) }
	if !isRaised {
		return has(param.MaxMessageSize.Name)
	}
	isUnsplit := v.LeaderHas(param.ChunkingNone)
	return has(param.AppendSize.Name) || isUnsplit && (has(param.AppendCount.Name) || has(param.ChunkSize.Name))
}
