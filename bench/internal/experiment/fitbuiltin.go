package experiment

import (
	"slices"

	"raftlab/bench/internal/driver"
	"raftlab/kv/setting"
)

// FitTo removes the values of a built-in experiment that a target's own settings cannot have, such as chunking=paced.
// They are meant for raftkv. A fixed one and the 0 that stands for raftkv's default become the target's default.
// Call it after [Experiment.UseNamesOf]. d may be nil.
func (e *Experiment) FitTo(d *driver.Driver) {
	if e.IsUsersFile || d == nil || d.Settings == nil {
		return
	}
	rejects := func(key, value string) bool {
		own, ok := setting.Lookup(copyOf(d.Settings), key)
		return ok && setField(own, value, true) != nil
	}
	fit := func(key string, value *string) (isRejected bool) {
		if own, _ := setting.Lookup(d.Settings, key); *value == "0" && rejects(key, *value) {
			*value = own.String()
		}
		return rejects(key, *value)
	}

	e.Fixed = slices.DeleteFunc(e.Fixed, func(f Field) bool { return rejects(f.Key, f.Value) })
	for i := range e.Baseline {
		fit(e.Baseline[i].Key, &e.Baseline[i].Value)
	}
	for _, axes := range e.Alternatives {
		for i, axis := range axes {
			axes[i].Values = nil
			for _, value := range axis.Values {
				if !fit(axis.Key, &value) {
					axes[i].Values = append(axes[i].Values, value)
				} else if f := (Field{Key: axis.Key, Value: value}); !slices.Contains(e.unfit, f) {
					e.unfit = append(e.unfit, f)
				}
			}
		}
	}
}
