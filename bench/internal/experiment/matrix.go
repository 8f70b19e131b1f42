package experiment

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// Matrix has the variants of an experiment, and the impossible ones.
type Matrix struct {
	Variants []Variant
	Skipped  []results.Skipped
	// Axes names the fields that vary, in the experiment's order.
	Axes []string

	experiment *Experiment
	seen       map[string]int // index in Variants by all settings
	fastPath   string         // what peer-fast-path=auto means in all variants
}

// Variant is a variant with its settings, derived ones included.
type Variant struct {
	results.Variant
	Settings Settings
	asked    point
}

// point is a possible variant: its settings as given, and the fields of the axes.
type point struct {
	fields   Fields
	settings Settings
}

// Expand makes the variants of an experiment. It is a function of the
// experiment alone. Errors are *UsageError.
func Expand(e *Experiment) (*Matrix, error) {
	m := &Matrix{Axes: e.axisKeys(), experiment: e, seen: map[string]int{}}
	points, err := m.points()
	if err != nil {
		return nil, err
	}
	for _, p := range points {
		if reason := p.neverSplits(points[0]); e.OneAtATime && reason != "" {
			m.skip(paramsOf(p.fields), reason)
			continue
		}
		m.add(p, results.RoleMeasured)
	}
	if err := m.tellInert(points); err != nil {
		return nil, err
	}
	if err := m.linkBaselines(); err != nil {
		return nil, err
	}
	if len(m.Variants) == 0 {
		if len(m.Skipped) > 0 {
			return nil, results.Usagef("no variant is possible: %s", m.Skipped[0].Reason)
		}
		return nil, results.Usagef("the experiment has no variant")
	}
	for _, p := range points {
		if reason := p.settings.Events.infeasibleReason(&p.settings); reason != "" && !m.HasEvents() {
			return nil, results.Usagef("no event is possible: %s", reason)
		}
	}
	system := driver.LookupSystem(m.Variants[0].Settings.Target)
	switch {
	case !e.OneAtATime || system == nil || len(m.Variants) > 1:
	case m.Variants[0].Settings.Cluster.Topology == cluster.External:
		return nil, results.Usagef("experiment %s needs servers with changed settings: leave out --endpoints to have them started", e.Name)
	default:
		return nil, results.Usagef(
			"experiment %s compares settings of raftkv, which target %s lacks: add --vary with its own", e.Name, system.Name)
	}
	if e.MeasureEcho {
		m.addCeilings()
	}
	if !e.SkipAA {
		m.addAA()
	}
	return m, nil
}

// AddCombined adds a variant that differs from the one at an index in several settings. Errors are *UsageError.
func (m *Matrix) AddCombined(baseline int, params map[string]string) (*Variant, error) {
	b := m.Variants[baseline]
	var changes []Field
	for _, key := range slices.Sorted(maps.Keys(params)) {
		changes = append(changes, Field{key, params[key]})
	}
	p := point{fields: slices.Concat(b.asked.fields, changes), settings: b.asked.settings}
	if err := p.settings.apply(changes); err != nil {
		return nil, err
	}
	i := m.add(p, results.RoleCombined)
	if i < 0 {
		return nil, results.Usagef("the advised settings can't be combined: %s", m.Skipped[len(m.Skipped)-1])
	}
	m.Variants[i].BaselineID = b.ID
	return &m.Variants[i], nil
}

// points returns the alternatives, for a ranking each unchanged and with each change.
func (m *Matrix) points() ([]point, error) {
	e, base := m.experiment, DefaultSettings()
	if err := base.apply(e.Fixed); err != nil {
		return nil, err
	}
	var combinations [][]Field
	for _, axes := range e.Alternatives {
		combinations = append(combinations, cross(axes)...)
	}
	for _, unchanged := range slices.Clone(combinations) {
		for _, change := range e.Changes {
			if !m.ofRaftkv(change.Key, &base) {
				combinations = append(combinations, append(slices.Clone(unchanged), change))
			}
		}
	}
	var points []point
	for _, fields := range combinations {
		p := point{fields: fields, settings: base}
		if err := p.settings.apply(p.fields); err != nil {
			return nil, err
		}
		ofSystem := driver.LookupSystem(p.settings.Target) != nil
		if ofSystem && !p.fields.has("topology") && !e.Fixed.has("topology") {
			p.settings.Cluster.Topology = cluster.Processes
		}
		m.fit(&p)
		if err := p.settings.Events.validateWindow(e.Measure.Duration); err != nil {
			return nil, &results.UsageError{Err: err}
		}
		points = append(points, p)
	}
	m.holdFastPath(points)
	return points, nil
}

// ofRaftkv reports whether a ranking compares a setting that the measured system lacks, and the user did not
// ask for it.
func (m *Matrix) ofRaftkv(key string, base *Settings) bool {
	return driver.LookupSystem(base.Target) != nil && !base.uses(key) && !m.experiment.IsExplicit(key)
}

// neverSplits returns the reason if a change of chunking has no effect on messages of this size, else "".
func (p point) neverSplits(unchanged point) string {
	if !p.fields.has("chunking") && !p.fields.has("chunk-size") && !p.fields.has("max-message-size") {
		return ""
	}
	l, limit := &p.settings.Load, setting.Size(math.MaxInt64)
	for _, s := range []Settings{p.settings, unchanged.settings} {
		n := s.Node.Effective()
		limit = min(limit, n.ChunkSize, n.MaxMessageSize)
	}
	most := setting.Size(l.Clients) * (p.settings.ValueSize + entryOverhead)
	if most > limit {
		return ""
	}
	return fmt.Sprintf("%d clients have less than %d KiB under way: no message is split", l.Clients, most>>10+1)
}

// cross returns the cross product of axes, the first outermost.
func cross(axes []Axis) [][]Field {
	all := [][]Field{nil}
	for _, axis := range axes {
		outer := all
		all = nil
		for _, fields := range outer {
			for _, value := range axis.Values {
				all = append(all, append(slices.Clone(fields), Field{axis.Key, value}))
			}
		}
	}
	return all
}

func (s *Settings) apply(fields []Field) error {
	for _, f := range fields {
		if err := s.Set(f.Key, f.Value); err != nil {
			return &results.UsageError{Err: err}
		}
	}
	return nil
}

// normalized resets settings without effect to their defaults and derives unset ones, so
// that equal variants have equal settings.
func (s Settings) normalized() Settings {
	n := s
	defaults := DefaultSettings()
	for _, k := range s.All() {
		if !s.uses(k.Name) {
			if err := n.Set(k.Name, defaults.Get(k.Name)); err != nil {
				panic(fmt.Sprintf("default of %s is refused: %v", k.Name, err)) // settings can read their own output
			}
		}
	}
	return n.effective()
}

// add appends a point as a variant, unless it is impossible or there already.
// It returns the variant's index, or -1.
func (m *Matrix) add(p point, role string) int {
	settings := p.settings.normalized()
	params := make(map[string]string)
	var name []string
	for _, key := range m.Axes {
		if p.fields.has(key) && p.settings.uses(key) {
			params[key] = settings.Get(key)
			name = append(name, key+"="+params[key])
		}
	}
	if reason := p.settings.infeasibleReason(); reason != "" {
		ofOthers := func(f Field) bool { return p.settings.unmetRequirement(f.Key) == ofRaftkv }
		m.skip(paramsOf(slices.DeleteFunc(slices.Clone(p.fields), ofOthers)), reason)
		return -1
	}
	if few := p.settings.Client.Conns; few > 0 && few < settings.Client.Conns {
		m.skip(map[string]string{"conns": strconv.Itoa(few)},
			fmt.Sprintf("%d clients need %d connections", settings.Load.Clients, settings.Client.Conns))
	}
	config := settings.Map()
	all := fmt.Sprint(config)
	if i, ok := m.seen[all]; ok {
		return i
	}
	m.seen[all] = len(m.Variants)
	// These nodes have settings of their own.
	if settings.Cluster.Topology == cluster.External || driver.LookupSystem(settings.Target) != nil {
		maps.DeleteFunc(config, func(key, _ string) bool { return !p.settings.uses(key) })
	}
	m.Variants = append(m.Variants, Variant{
		Variant: results.Variant{
			ID: variantID(len(m.Variants)), Name: cmp.Or(strings.Join(name, "/"), "default"), Role: role,
			Params: params, Config: config, Baseline: role == results.RoleMeasured && m.isBaseline(settings),
		},
		Settings: settings, asked: p,
	})
	return len(m.Variants) - 1
}

// variantID returns the ID of the variant at an index.
func variantID(i int) string { return fmt.Sprintf("v%02d", i+1) }

// skip lists settings as skipped, once.
func (m *Matrix) skip(params map[string]string, reason string) {
	same := func(s results.Skipped) bool { return s.Reason == reason && maps.Equal(s.Params, params) }
	if !slices.ContainsFunc(m.Skipped, same) {
		m.Skipped = append(m.Skipped, results.Skipped{Params: params, Reason: reason})
	}
}

// tellInert lists the settings without effect as skipped. It rejects those that the user chose.
// Errors are *UsageError.
func (m *Matrix) tellInert(points []point) error {
	impossible := func(p point) bool { return p.settings.infeasibleReason() != "" } // skipped by themselves
	points = slices.DeleteFunc(slices.Clone(points), impossible)
	if len(points) == 0 {
		return nil
	}
	system := points[0].settings.Target
	var given []Axis // first what is fixed
	for _, f := range m.experiment.Fixed {
		onlyWay := f.Key == "calls" && f.Value == results.CallsUnary && driver.LookupSystem(system) != nil // of clients of other systems
		if !f.isDefault() && !onlyWay {
			given = append(given, Axis{f.Key, []string{f.Value}})
		}
	}
	fixed := len(given)
	for _, key := range m.Axes {
		axis := Axis{Key: key}
		for _, p := range points {
			for _, f := range p.fields {
				if f.Key == key && !slices.Contains(axis.Values, f.Value) {
					axis.Values = append(axis.Values, f.Value)
				}
			}
		}
		given = append(given, axis)
	}
	for i, axis := range given {
		e := m.experiment
		key := axis.Key
		value := strings.Join(axis.Values, ",")
		overridden := slices.Contains(e.Overridden, key)
		// A flag such as --endpoints may take the effect from a setting of a file, which is no mistake in that file.
		asked := overridden || e.IsExplicit(key) && len(e.Overridden) == 0
		flag := "--set"
		switch {
		case !overridden:
			flag = "experiment " + e.Name + ":"
		case i >= fixed:
			flag = "--vary"
		}
		what := points[0].settings.unmetRequirement(key)
		switch {
		case len(axis.Values) == 0, slices.ContainsFunc(points, func(p point) bool { return p.settings.uses(key) }):
		case asked && what == ofRaftkv:
			return results.Usagef("%s %s=%s is for raftkv: leave it out. The command show --fields lists the settings of target %s",
				flag, key, value, system)
		case asked:
			return results.Usagef("%s %s=%s has no effect without %s", flag, key, value, what)
		case driver.LookupSystem(system) == nil || e.IsExplicit(key): // else a built-in experiment sets it for raftkv
			m.skip(map[string]string{key: value}, "no effect without "+what)
		}
	}
	return nil
}

// isBaseline reports whether a variant has all settings of the baseline, unset ones
// derived.
func (m *Matrix) isBaseline(s Settings) bool {
	baseline := s
	if len(m.experiment.Baseline) == 0 || baseline.apply(m.experiment.Baseline) != nil {
		return false
	}
	m.resolveFastPath(&baseline)
	baseline = baseline.effective()
	return !slices.ContainsFunc(m.experiment.Baseline, func(f Field) bool { return s.uses(f.Key) && s.Get(f.Key) != baseline.Get(f.Key) })
}

// linkBaselines links each variant to its own baseline. Errors are *UsageError.
func (m *Matrix) linkBaselines() error {
	known := func(f Field) bool { // Expand says why there is no variant
		return len(m.Variants) > 0 && m.Variants[0].Settings.unmetRequirement(f.Key) != ofRaftkv
	}
	found := !slices.ContainsFunc(m.experiment.Baseline, known)
	for i := range m.Variants {
		v := &m.Variants[i]
		if v.Baseline {
			found = true
			continue
		}
		agrees := func(b Variant) bool { // on all axes that both read, except those of the baseline itself
			return b.Baseline && !slices.ContainsFunc(m.Axes, func(key string) bool {
				both := v.Settings.uses(key) && b.Settings.uses(key)
				return both && !m.experiment.Baseline.has(key) && v.Settings.Get(key) != b.Settings.Get(key)
			})
		}
		if b := slices.IndexFunc(m.Variants, agrees); b >= 0 {
			v.BaselineID = m.Variants[b].ID
		}
	}
	const reason = "no variant has the baseline's settings"
	switch {
	case found:
	case len(m.experiment.Overridden) == 0: // then the experiment itself is wrong
		return results.Usagef(reason)
	default:
		m.skip(paramsOf(m.experiment.Baseline), "there are no verdicts, since "+reason)
	}
	return nil
}

func paramsOf(fields []Field) map[string]string {
	params := make(map[string]string)
	for _, f := range fields {
		params[f.Key] = f.Value
	}
	return params
}

// addCeilings adds target echo with each load by gRPC. Gets share the ceiling of puts: their messages are the
// same, mirrored.
func (m *Matrix) addCeilings() {
	for i := range len(m.Variants) {
		s := m.Variants[i].Settings
		// The throughput of paced clients says nothing about servers.
		if s.Load.Rate > 0 || !s.calls(results.CallsUnaryRaw, results.CallsUnary) || s.Cluster.Topology == cluster.External {
			continue
		}
		s.Target, s.Op, s.Client.Conns = results.TargetEcho, "put", 0
		p := point{settings: s, fields: []Field{{"target", results.TargetEcho}}}
		for _, key := range m.Axes {
			if key != "target" && key != "op" && key != "conns" && s.uses(key) {
				p.fields = append(p.fields, Field{key, s.Get(key)})
			}
		}
		axes := m.Axes
		if !slices.Contains(m.Axes, "target") {
			m.Axes = slices.Concat([]string{"target"}, m.Axes)
		}
		if j := m.add(p, results.RoleEcho); j >= 0 {
			m.Variants[i].EchoIDs = []string{m.Variants[j].ID}
		}
		m.Axes = axes
	}
}

// addAA measures baselines twice: one for each answer with verdicts, or, if nothing is
// compared, one for each answer.
func (m *Matrix) addAA() {
	done, compared := map[string]bool{}, map[string]bool{}
	for _, v := range m.Variants {
		if v.BaselineID != "" {
			compared[v.BaselineID] = true
		}
	}
	for _, v := range slices.Clone(m.Variants) {
		if !v.Baseline || len(compared) > 0 && !compared[v.ID] {
			continue
		}
		var conditions []string
		for _, key := range m.experiment.GroupBy {
			conditions = append(conditions, v.Params[key])
		}
		answer := strings.Join(conditions, "/")
		if done[answer] {
			continue
		}
		done[answer] = true
		aa := v
		aa.ID, aa.Role, aa.Baseline, aa.BaselineID = variantID(len(m.Variants)), results.RoleAA, false, v.ID
		aa.Name += "/arm=aa"
		m.Variants = append(m.Variants, aa)
	}
}

// ShuffledOrder returns the order of n variants in a block, shuffled by the run's seed.
func ShuffledOrder(seed uint64, repetition, n int) []int {
	return rand.New(rand.NewPCG(seed, uint64(repetition))).Perm(n) //nolint:gosec // a schedule, not a secret
}
