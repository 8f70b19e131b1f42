package experiment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/ycsb"
)

// Matrix is an experiment that has been expanded into variants.
type Matrix struct {
	// Variants are the configurations to measure.
	Variants []Variant
	// Skipped lists the settings that are infeasible or have no effect.
	Skipped []results.Skipped
	// Axes are the names of the settings that vary, in the order of the experiment.
	Axes []string
	// Notes tells the user where the variants differ from their defaults, or from the YCSB workload
	// that they name.
	Notes []string

	workloads     map[string]*ycsb.Workload // by the value of the workload setting
	experiment    *Experiment
	indexByConfig map[string]int // index into Variants, to merge identical variants
	fastPath      string         // what peer-fast-path=auto means in all variants
}

// Variant is one configuration to measure.
type Variant struct {
	results.Variant
	// Settings are the effective settings, including derived values.
	Settings Settings

	requested candidate
}

// candidate is a combination of settings that becomes a variant, unless it is infeasible or
// identical to another one.
type candidate struct {
	fields   Fields   // the values of the axes
	settings Settings // all settings, before they are normalized
}

// Expand computes the variants of an experiment. The result depends only on e. Errors are of type
// *results.UsageError.
func Expand(e *Experiment) (*Matrix, error) {
	m := &Matrix{Axes: e.axisKeys(), experiment: e, indexByConfig: map[string]int{}}
	m.workloads = map[string]*ycsb.Workload{}
	candidates, err := m.candidates()
	if err != nil {
		return nil, err
	}
	for _, c := range candidates {
		if reason := c.noChunkingReason(candidates[0]); e.OneAtATime && reason != "" {
			m.skip(c.fields.toMap(), reason)
			continue
		}
		m.add(c, results.RoleMeasured)
	}

	targets := m.groupByTarget(candidates)
	if err := m.checkFeasibleTargets(targets); err != nil {
		return nil, err
	}
	if err := m.checkUnusedSettings(candidates); err != nil {
		return nil, err
	}
	if err := m.linkBaselines(); err != nil {
		return nil, err
	}
	if err := m.validate(candidates); err != nil {
		return nil, err
	}
	if err := m.checkTargets(targets); err != nil {
		return nil, err
	}

	m.addCeilings()
	if !e.SkipAA {
		m.addAAControls()
	}
	return m, nil
}

// candidates returns every combination of each alternative. In a ranking, these are followed by
// each combination with each of the changes.
func (m *Matrix) candidates() ([]candidate, error) {
	e := m.experiment
	base := DefaultSettings(e.targets)
	if err := base.apply(e.Fixed); err != nil {
		return nil, err
	}

	var combinations []Fields
	for _, axes := range e.Alternatives {
		combinations = append(combinations, crossProduct(axes)...)
	}
	for _, unchanged := range slices.Clone(combinations) {
		for _, change := range e.Changes {
			// When a built-in ranking is run on another system, raftkv's settings are left out.
			irrelevant := base.isOtherSystem() && !base.uses(change.Key) && !e.IsExplicit(change.Key)
			if !irrelevant {
				combinations = append(combinations, append(slices.Clone(unchanged), change))
			}
		}
	}

	var candidates []candidate
	for _, fields := range combinations {
		c := candidate{fields: fields, settings: base}
		if err := c.settings.apply(fields); err != nil {
			return nil, err
		}
		if err := c.settings.rejectedValue(); err != nil {
			return nil, results.Usagef("target=%s: %w", c.settings.Target, err)
		}
		if c.settings.isOtherSystem() && !fields.has("topology") && !e.Fixed.has("topology") {
			c.settings.Cluster.Topology = cluster.Processes
		}
		if err := m.applyWorkload(&c); err != nil {
			return nil, err
		}
		c.settings.loadTime = e.Measure.Warmup + e.Measure.Duration
		m.scaleToValueSize(&c)
		m.keepKilledLeaderDown(&c)
		if err := c.settings.Events.validateWindow(e.Measure.Duration); err != nil {
			return nil, &results.UsageError{Err: err}
		}
		candidates = append(candidates, c)
	}
	m.scaleToRate(candidates)
	m.pinFastPath(candidates)
	return candidates, nil
}

// keepKilledLeaderDown removes the restart of a killed leader from the events that a built-in
// experiment plans for another system. The restart is timed to follow raftkv's election. If a store
// takes longer, the node would come back in time to vote, and shorten the downtime. A single node
// is still restarted, because no other node can take over.
func (m *Matrix) keepKilledLeaderDown(c *candidate) {
	plan := c.settings.Events
	killsLeader := slices.ContainsFunc(plan, func(s Step) bool { return s.Action == ActionKill && s.Node == NodeLeader })
	hasSuccessor := c.settings.Cluster.Nodes > 1
	if killsLeader && hasSuccessor && c.settings.isOtherSystem() && !m.experiment.IsExplicit("events") {
		c.settings.Events = slices.DeleteFunc(slices.Clone(plan), func(s Step) bool { return s.Action == ActionRestart })
	}
}

// validate returns an error if so much was skipped that the experiment has become pointless.
func (m *Matrix) validate(candidates []candidate) error {
	switch {
	case len(m.Variants) == 0 && len(m.Skipped) > 0:
		return results.Usagef("no variant is feasible: %s", m.Skipped[0].Reason)
	case len(m.Variants) == 0:
		return results.Usagef("the experiment has no variants")
	case !slices.ContainsFunc(m.Variants, func(v Variant) bool { return !v.Settings.HasOversizedValues() }):
		return results.Usagef("no variant is feasible: %s", m.Variants[0].Settings.oversizedValuesReason())
	}

	if !m.HasEvents() {
		for _, c := range candidates {
			if reason := c.settings.Events.infeasibleReason(&c.settings); reason != "" {
				return results.Usagef("no event is feasible: %s", reason)
			}
		}
	}

	e := m.experiment
	first := &m.Variants[0].Settings
	nothingToRank := e.OneAtATime && first.isOtherSystem() && len(m.Variants) == 1
	switch {
	case nothingToRank && first.isExternal():
		return results.Usagef("experiment %s has to start servers with different settings; remove --endpoints", e.Name)
	case nothingToRank:
		return results.Usagef("experiment %s compares settings of raftkv, which target=%s does not have; "+
			"use --vary to compare its own settings", e.Name, first.Target)
	}
	return nil
}

// add turns a candidate into a variant and returns its index. If an identical variant exists, it
// returns the index of that one. If the candidate is infeasible, it is skipped and add returns -1.
func (m *Matrix) add(c candidate, role string) int {
	if reason := m.infeasibleReason(c); reason != "" {
		// Users of another system should not be told about raftkv's settings.
		relevant := slices.DeleteFunc(slices.Clone(c.fields), func(f Field) bool { return c.settings.isRaftkvOnly(f.Key) })
		m.skip(relevant.toMap(), reason)
		return -1
	}

	settings := c.settings.normalized()
	if conns := c.settings.Client.Conns; conns > 0 && conns < settings.Client.Conns {
		reason := fmt.Sprintf("%d clients need %d connections", settings.Load.Clients, settings.Client.Conns)
		m.skip(map[string]string{"conns": strconv.Itoa(conns)}, reason)
	}

	config := settings.Map()
	fingerprint := fmt.Sprint(config)
	if i, ok := m.indexByConfig[fingerprint]; ok {
		return i
	}
	index := len(m.Variants)
	m.indexByConfig[fingerprint] = index

	if settings.isExternal() || settings.isOtherSystem() {
		// These servers have their own configuration, so recording raftkv's defaults would be wrong.
		maps.DeleteFunc(config, func(key, _ string) bool { return !c.settings.uses(key) })
	}

	params := make(map[string]string)
	var nameParts []string
	for _, key := range m.Axes {
		if c.fields.has(key) && c.settings.uses(key) {
			params[key] = settings.Get(key)
			nameParts = append(nameParts, key+"="+params[key])
		}
	}

	m.Variants = append(m.Variants, Variant{
		Variant: results.Variant{
			ID:       variantID(index),
			Name:     cmp.Or(strings.Join(nameParts, "/"), "default"),
			Role:     role,
			Baseline: role == results.RoleMeasured && m.isBaseline(settings),
			Params:   params,
			Config:   config,
		},
		Settings:  settings,
		requested: c,
	})
	return index
}

// AddCombined adds a variant that applies several changes at once to the variant at index baseline,
// with which it is compared. Errors are of type *results.UsageError.
func (m *Matrix) AddCombined(baseline int, params map[string]string) (*Variant, error) {
	var changes Fields
	for _, key := range slices.Sorted(maps.Keys(params)) {
		changes = append(changes, Field{Key: key, Value: params[key]})
	}
	base := m.Variants[baseline]
	c := candidate{fields: slices.Concat(base.requested.fields, changes), settings: base.requested.settings}
	if err := c.settings.apply(changes); err != nil {
		return nil, err
	}

	i := m.add(c, results.RoleCombined)
	if i < 0 {
		return nil, results.Usagef("the recommended settings cannot be combined: %s", m.Skipped[len(m.Skipped)-1])
	}
	m.Variants[i].BaselineID = base.ID
	return &m.Variants[i], nil
}

// HasEvents reports whether any variant injects faults or other events.
func (m *Matrix) HasEvents() bool {
	return slices.ContainsFunc(m.Variants, func(v Variant) bool { return len(v.Settings.Events) > 0 })
}

// skip adds an entry to m.Skipped, unless it is already there.
func (m *Matrix) skip(params map[string]string, reason string) {
	isDuplicate := func(s results.Skipped) bool { return s.Reason == reason && maps.Equal(s.Params, params) }
	if !slices.ContainsFunc(m.Skipped, isDuplicate) {
		m.Skipped = append(m.Skipped, results.Skipped{Params: params, Reason: reason})
	}
}

// variantID returns the ID of the variant at an index of Matrix.Variants.
func variantID(index int) string { return fmt.Sprintf("v%02d", index+1) }
