package experiment

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment/arithmetic"
	"raftlab/bench/internal/experiment/feasibility"
	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/option"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
	"raftlab/transport"
)

// The factors by which [Matrix.Changes] varies a number. Doubling a limit often changes nothing, because
// what it limits comes in large pieces.
const (
	limitFactor    = 4
	hardwareFactor = 2
)

// minMoreClients is the lowest number of clients to try. Two would only miss each other's fsync, and gain nothing.
const minMoreClients = 4

// Change is something to try on a variant.
type Change struct {
	// Fields are the new values. The first one names the change.
	Fields param.Key
	// Role is the value of [results.Change.Role].
	Role setting.Role
	// Relaxes reports that the change loosens a limit or improves the hardware, so that it can be combined
	// with others that do.
	Relaxes bool
	// SavesOnlyCPU reports that the change can help only by saving CPU time.
	SavesOnlyCPU bool
	// HasEvidence reports that the counters point to the setting: the load has reached this limit, or has done
	// what only this strategy is for, such as sending a snapshot.
	HasEvidence bool
}

// Name returns the name of the setting that the change is about.
func (c Change) Name() string { return setting.NameOf(c.Fields[0].Name) }

// Combine returns the change that makes all of the given ones. It has the role of the one that is hardest to make.
func Combine(changes []Change) Change {
	byEffort := []setting.Role{
		setting.RoleTuning, setting.RoleGuarantee, setting.RoleLoad, setting.RoleHardware, setting.RoleDesign,
	}
	all := Change{Role: setting.RoleTuning}
	for _, c := range changes {
		all.Fields = append(all.Fields, c.Fields...)
		all.HasEvidence = all.HasEvidence || c.HasEvidence
		if slices.Index(byEffort, c.Role) > slices.Index(byEffort, all.Role) {
			all.Role = c.Role
		}
	}
	return all
}

// Changes returns what might improve the first variant, given the counters of one of its trials. They follow from the
// declarations of the settings. None of them gives up a guarantee. Some may be infeasible.
func (m *Matrix) Changes(counters map[string]uint64) []Change {
	v := &m.Variants[0]
	options := m.experiment.options()
	var changes []Change
	add := func(role setting.Role, fields param.Key, relaxes bool) {
		switch isOption := options.Allows(fields.Map(), v.Config); {
		case role == setting.RoleTuning && !isOption:
			role = setting.RoleDesign
		case role == setting.RoleDesign && isOption && len(options) > 0: // this software leaves it to its users
			role = setting.RoleTuning
		}
		isSame := func(c Change) bool { return maps.Equal(c.Fields.Map(), fields.Map()) } // one option, several settings
		if len(fields) == 0 || slices.ContainsFunc(changes, isSame) {
			return
		}
		s, _ := v.settings.lookup(fields[0].Name)
		isSpecific := len(s.Limit) > 0 || len(s.Evidence) > 0 && results.EvidenceOf(s.Evidence[0]).IsRequired
		changes = append(changes, Change{
			Fields: fields, Role: role, Relaxes: relaxes,
			SavesOnlyCPU: s.SavesOnlyCPU, HasEvidence: isSpecific && hasCounted(s, counters),
		})
	}
	for _, s := range v.declarations(counters) {
		switch {
		case s.Name == param.DiskDelayP99.Name:
		case s.Name == param.DiskDelay.Name: // a faster disk keeps the shape of its distribution
			tail := slices.DeleteFunc(v.relaxed(param.DiskDelayP99.Name, hardwareFactor), v.requested.settings.hasDefaultTail)
			add(s.Role, append(v.relaxed(s.Name, hardwareFactor), tail...), true)
		case s.Role == setting.RoleHardware:
			add(s.Role, v.relaxed(s.Name, hardwareFactor), true)
		case s.HasName("max-backoff"): // it matters only after a fault, whose rule knows how far to lower it
		case s.Role != setting.RoleTuning && s.Role != setting.RoleDesign:
		case s.Name == param.MaxRequestSize.Name && !configuresRaftkv(v.spec) && !feasibility.HasOversizedRequests(v.spec):
		case len(s.Values) > 0:
			for _, value := range s.ValuesFromDefault() { // of those that measure alike, the first is recommended
				if fields := v.withStrategy(s.Name, value); v.mayExercise(s, fields, counters) {
					add(s.Role, fields, false)
				}
			}
		// A trial has no counters if it has failed, or if a node has exited.
		case hasCounted(s, counters), len(s.Evidence) == 0, len(counters) == 0 && len(s.Limit) > 0:
			// A shorter linger restricts less, but a shorter timeout more, so no wait is combined with others.
			add(s.Role, v.relaxedOption(options, s.Name, limitFactor), !s.IsDuration())
			if !s.SavesOnlyCPU { // a lower limit can shorten a queue, but it cannot save work
				add(s.Role, v.relaxedOption(options, s.Name, 1.0/limitFactor), false)
			}
		}
	}
	if v.spec.Load.MaxClients == 0 { // otherwise the load adds clients itself
		factor := max(hardwareFactor, minMoreClients/float64(v.spec.Load.Clients))
		add(setting.RoleLoad, v.relaxed(param.Clients.Name, factor), false)
	}
	return changes
}

// declarations returns the settings of the variant's target that may have a change, given the counters of a trial.
func (v *Variant) declarations(counters map[string]uint64) []setting.Setting {
	isCounted := func(name string) bool {
		_, ok := counters[name]
		return ok
	}
	own := v.ownSettings()
	for i := range own {
		s := &own[i]
		if !slices.ContainsFunc(s.Evidence, isCounted) { // nothing rules out that it matters
			s.Evidence, s.Limit = nil, nil
		}
	}
	all := append(own, xslices.Filter(raftkvSettings(), func(s setting.Setting) bool {
		return appliesTo(v.spec.Driver.Kind, s.Name)
	})...)
	for i, s := range all {
		if s.GoType().Kind() == reflect.Bool {
			all[i].Values = []string{"false", "true"}
		}
	}
	return all
}

// ownSettings returns the settings that the variant's target declares itself, in a new slice.
func (v *Variant) ownSettings() []setting.Setting { return settingsOf(v.settings.own) }

// skipSettingsWithoutRole lists the settings that [Matrix.Changes] leaves out because their role is unknown. Any of
// them might gain its speed by giving up durability.
func (m *Matrix) skipSettingsWithoutRole() {
	v := &m.Variants[0]
	values := map[string]string{}
	for _, s := range v.ownSettings() {
		if s.Role == "" && v.Uses(s.Name) {
			values[s.Name] = s.String()
		}
	}
	if len(values) > 0 {
		m.skip(values, `--explain tries other values only for a setting with the tag role:"tuning"`)
	}
}

// OwnSources returns the value of [results.ExperimentInfo.OwnSources].
func (m *Matrix) OwnSources() map[string]string {
	if m.experiment.Kind != results.RunExplanation {
		return nil
	}
	sources := map[string]string{}
	for _, s := range m.Variants[0].ownSettings() {
		if names := s.SourceNames(); len(names) > 0 {
			sources[s.Name] = names[0]
		}
	}
	return sources
}

// Reversals returns a change for each flag that tunes the first variant, which restores the value of the presets,
// or else the default. Users can make these changes whatever their software is, because they have made the opposite.
func (m *Matrix) Reversals() []Change {
	e, v := m.experiment, &m.Variants[0]
	defaults := e.vocabulary.defaults(v.settings.Target)
	options := e.options()
	var changes []Change
	for _, f := range e.bySetting(e.Fixed()) {
		s, _ := v.settings.lookup(f.Name)
		f.Value = cmp.Or(e.Presets.replacedValue(f.Name), defaults.Get(setting.NameOf(f.Name)))
		isUsual := f.Value == v.requested.settings.Get(f.Name) // and not the flag's own text, which may say "auto"
		if e.Origin(f.Name) != FromFlag || s.Role != setting.RoleTuning || !v.Uses(f.Name) || isUsual {
			continue
		}
		o, _ := options.For(f.Name, v.Config)
		isSameOption := func(c Change) bool { return o.Name != "" && slices.Contains(o.Settings, c.Name()) }
		if i := slices.IndexFunc(changes, isSameOption); i >= 0 {
			changes[i].Fields = append(changes[i].Fields, f)
		} else {
			changes = append(changes, Change{Fields: param.Key{f}, Role: setting.RoleTuning})
		}
	}
	return changes
}

// StepsToward returns the smaller versions of a change that tunes a number of the first variant, beginning with the
// smallest. Each goes [limitFactor] times as far as the one before. There are none toward a limit that is off,
// or toward the step of a rule, which has a reason for its value.
func (m *Matrix) StepsToward(c Change) []Change {
	v, key := &m.Variants[0], c.Fields[0].Name
	_, changed, ok := m.withHeadroom(v.requested.settings, c.Fields)
	isStep := func(step param.Key) bool { return slices.Equal(step, c.Fields) }
	if c.Role != setting.RoleTuning || !ok || slices.ContainsFunc(slices.Collect(maps.Values(v.Recovery.Steps)), isStep) {
		return nil
	}
	changed = changed.effective() // with the value that "auto" stands for
	from, _ := param.NewField(key, v.settings.Get(key)).Number()
	to, _ := param.NewField(key, changed.Get(key)).Number()
	if from == 0 || to == 0 {
		return nil
	}
	stride := float64(limitFactor)
	if s, _ := v.settings.lookup(key); (to < from) != s.IsDuration() {
		stride = 1 / stride
	}
	nodes := strings.TrimPrefix(key, c.Name())
	isForOtherNodes := func(f param.Field) bool { return f.Name != setting.NameOf(f.Name)+nodes }
	options := m.experiment.options()

	var steps []Change
	for factor := stride; ; factor *= stride {
		fields := slices.DeleteFunc(v.relaxedOption(options, c.Name(), factor), isForOtherNodes)
		x, _ := fields.Field(key).Number()
		if x <= min(from, to) || x >= max(from, to) {
			return steps
		}
		if safe, _, _ := m.withHeadroom(v.requested.settings, fields); len(safe) <= len(fields) { // fewer beats smaller
			steps = append(steps, Change{Fields: fields, Role: c.Role})
		}
		from = x
	}
}

func hasCounted(s setting.Setting, counters map[string]uint64) bool {
	return slices.ContainsFunc(s.Evidence, func(counter string) bool { return counters[counter] > 0 })
}

// keysOf returns the keys through which the named setting has an effect, on all nodes or on some.
func (v *Variant) keysOf(name string) []string {
	keys := append([]string{name}, v.PerNodeKeys(name)...)
	return slices.DeleteFunc(keys, func(key string) bool { return !v.Uses(key) })
}

// relaxed applies [setting.Setting.Relaxed] to the named setting on each node.
func (v *Variant) relaxed(name string, factor float64) param.Key {
	var fields param.Key
	for _, key := range v.keysOf(name) {
		s, _ := v.settings.lookup(key)
		if value := s.Relaxed(v.fittingFactor(name, key, factor)); value != "" {
			fields = append(fields, param.Field{Name: key, Value: v.settings.inGivenUnit(key, value)})
		}
	}
	return fields
}

// fittingFactor doubles a factor above 1 until the limit with the given name and key lets the largest put pass, or
// retains the log for the time of a snapshot. No smaller step could help.
func (v *Variant) fittingFactor(name, key string, factor float64) float64 {
	const headers = 1 << 10
	needed, _ := param.NewField(key, arithmetic.Of(v.spec).NeededRetention[key]).Number()
	if name == param.MaxRequestSize.Name && feasibility.HasOversizedRequests(v.spec) ||
		name == param.MaxMessageSize.Name && arithmetic.HasOversizedValues(v.spec) {
		needed = float64(feasibility.LargestPut(v.spec) + headers)
	}
	limit, _ := param.NewField(key, v.settings.Get(key)).Number()
	for factor > 1 && limit > 0 && factor*limit < needed {
		factor *= 2
	}
	return factor
}

// relaxedOption is like [Variant.relaxed], but if the setting is a named option of a preset, it stays within the range
// of that option, and gives its other settings the same values.
func (v *Variant) relaxedOption(options option.List, name string, factor float64) param.Key {
	o, _ := options.For(name, v.Config)
	if o.Name == "" {
		return v.relaxed(name, factor)
	}
	var fields param.Key
	for _, f := range v.relaxed(name, factor) {
		value := o.Clamp(f, v.Config)
		for _, other := range o.Settings {
			if key := other + strings.TrimPrefix(f.Name, name); v.Uses(key) {
				fields = append(fields, param.Field{Name: key, Value: value})
			}
		}
	}
	return fields
}

// withStrategy gives all nodes one value of the named setting, together with what that value needs.
func (v *Variant) withStrategy(name, value string) param.Key {
	var fields param.Key
	for _, key := range v.keysOf(name) {
		if v.settings.Get(key) != value {
			fields = append(fields, param.Field{Name: key, Value: value})
		}
	}
	if name == param.Chunking.Name && configuresRaftkv(v.spec) && len(fields) > 0 {
		size := setting.Size(transport.LookupChunking(value).SuggestedChunkSize)
		if size > 0 && size < v.settings.Node.ChunkSize {
			fields = append(fields, param.ChunkSize.With(size.String()))
		}
	}
	return fields
}

// mayExercise reports whether the load could tell the strategy in fields from the variant's. Counters at
// zero do not rule that out, because batching=none, for example, never counts a batch.
func (v *Variant) mayExercise(s setting.Setting, fields param.Key, counters map[string]uint64) bool {
	if len(s.Evidence) == 0 || hasCounted(s, counters) {
		return true
	}
	switch evidence := results.EvidenceOf(s.Evidence[0]); {
	case evidence.IsRequired, evidence.NeedsWrites && !v.spec.Load.Writes():
		return false
	case s.Evidence[0] == results.CounterCompressionSaved:
		return v.settings.isOn(s.Name) || v.spec.Load.Compressibility > 0
	case evidence.SizeSetting != "" && len(counters) > 0:
		limit, _ := setting.ParseSize(cmp.Or(fields.Map()[evidence.SizeSetting], v.settings.Get(evidence.SizeSetting)))
		// The chunk-size of a library is 0 until its transport derives it.
		limit = cmp.Or(limit, v.spec.Design(cluster.FirstLeader).ChunkSize)
		return arithmetic.LargestValue(&v.spec.Load) >= limit
	}
	return true
}

// WithChanges returns a matrix whose baseline is the first variant of m, and which has a further variant
// for each change that is feasible and risks no oversized message, for which it may get a lower append-size. It also
// returns the ID of each change's variant, or "". What the baseline has derived from its load, such as the number of
// keys, stays the same. m is not modified.
func (m *Matrix) WithChanges(changes []Change) (derived *Matrix, ids []string) {
	derived = newMatrix(m.experiment)
	derived.Warnings = m.Warnings
	base := m.Variants[0].requested
	derived.add(&base)
	derived.Variants[0].Baseline = true
	derived.Variants[0].Name = "baseline"

	for _, change := range changes {
		ids = append(ids, derived.addChange(base.settings, change))
	}
	derived.Skipped = m.Skipped // the user has not asked for the infeasible changes
	q := derived.question()
	q.Kind = results.RunExplanation
	derived.setDesign(q)
	return derived, ids
}

// WithKeys returns a matrix that has only the first variant of m, with another number of keys unless that is 0.
func (m *Matrix) WithKeys(keys int) *Matrix {
	return m.withBaseline(func(s *Settings) { s.Load.Keys = cmp.Or(keys, s.Load.Keys) })
}

// WithFreeCPU returns a matrix that has only the first variant of m, with cores=0 unless that is infeasible.
func (m *Matrix) WithFreeCPU() *Matrix {
	return m.withBaseline(func(s *Settings) { s.Cluster.Hardware.Cores = 0 })
}

func (m *Matrix) withBaseline(edit func(*Settings)) *Matrix {
	base := m.Variants[0].requested
	edit(&base.settings)
	base.spec = base.settings.Spec()
	if m.infeasibleReason(&base) != "" {
		base = m.Variants[0].requested
	}
	edited := *m
	edited.Variants = []Variant{{requested: base}}
	derived, _ := edited.WithChanges(nil)
	return derived
}

// SpecAfter returns the first variant as a change would make it, without its Preload. ok is false if
// [Matrix.WithChanges] would find the change invalid or unsafe.
func (m *Matrix) SpecAfter(c Change) (spec *variant.Spec, ok bool) {
	_, changed, ok := m.withHeadroom(m.Variants[0].requested.settings, c.Fields)
	return changed.Spec().Clone(), ok
}

// addChange adds the variant for a change of the baseline's settings. It returns its ID, or "" if the change
// is infeasible or unsafe, or leads to a variant that exists.
func (m *Matrix) addChange(base Settings, change Change) string {
	fields, changed, ok := m.withHeadroom(base, change.Fields)
	spec := changed.Spec()
	if !ok || arithmetic.HasOversizedValues(spec) || feasibility.HasOversizedRequests(spec) {
		return ""
	}
	axes, count := m.Axes, len(m.Variants)
	for _, f := range fields {
		if !slices.Contains(m.Axes, f.Name) {
			m.Axes = append(m.Axes, f.Name)
		}
	}
	if m.add(&candidate{fields: fields, settings: changed, spec: spec}); len(m.Variants) == count {
		m.Axes = axes
		return ""
	}

	v := &m.Variants[count]
	given := slices.Sorted(maps.Keys(m.experiment.Fixed().Map()))
	v.Change = &results.Change{Role: change.Role, Obsolete: slices.DeleteFunc(given, changed.Uses)}
	if len(fields) == 1 && change.Role == setting.RoleTuning {
		v.Change.Further = m.furtherValue(base, changed, fields[0].Name)
	}
	return v.ID
}

// furtherValue returns the value of [results.Change.Further] for a change of one setting.
func (m *Matrix) furtherValue(base, changed Settings, key string) string {
	s, _ := changed.lookup(key)
	from, _ := param.NewField(key, base.Get(key)).Number()
	to, _ := param.NewField(key, changed.Get(key)).Number()
	if !changed.isOwn(key) || from == 0 || to == 0 || s.IsDuration() {
		return ""
	}
	further := param.Key{{Name: key, Value: s.Relaxed(to / from)}}
	if safe, _, ok := m.withHeadroom(base, further); !ok || !slices.Equal(safe, further) {
		return ""
	}
	return further[0].Value
}

// applyChange returns the settings that the user would get with a change. They include those of the presets that
// were skipped, but to which the change gives an effect.
func (e *Experiment) applyChange(base Settings, change param.Key) (Settings, error) {
	skipped := slices.DeleteFunc(e.Presets.skippedFields(), func(f param.Field) bool {
		return MissingNodesReason(f.Name, base.Cluster.Nodes) != ""
	})
	whole, err := base.With(slices.Concat(skipped, change)...)
	if err != nil {
		return whole, err
	}
	revived := slices.DeleteFunc(skipped, func(f param.Field) bool { return whole.noEffectReason(f.Name) != "" })
	return base.With(slices.Concat(revived, change)...)
}
