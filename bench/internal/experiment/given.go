package experiment

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/results"
)

// checkGivenValues holds that each value which the user gave, with a flag or in a file, is measured as
// it was given or listed as skipped. Otherwise it returns a *results.UsageError.
func (m *Matrix) checkGivenValues(candidates []candidate) error {
	byField := map[Field][]candidate{}
	for _, c := range candidates {
		for key, value := range slices.Concat(m.experiment.Fixed, c.fields).Map() {
			if f := (Field{Key: key, Value: value}); m.IsExplicit(key) {
				byField[f] = append(byField[f], c)
			}
		}
	}
	isChecked := map[string]bool{} // each alternative repeats the axes under "vary"
	for _, axis := range m.experiment.givenValues() {
		measuresAxis := func(c candidate) bool { return c.measures(axis.Key) }
		// checkUnusedSettings has dealt with a setting of which no value has an effect.
		if isChecked[fmt.Sprint(axis)] || !slices.ContainsFunc(candidates, measuresAxis) {
			continue
		}
		isChecked[fmt.Sprint(axis)] = true
		earlier := map[string]string{} // the values so far, by their fingerprints
		for _, value := range axis.Values {
			f := Field{Key: axis.Key, Value: value}
			fingerprints, err := m.variantsWith(f, byField[f])
			if err != nil {
				return err
			}
			variants := strings.Join(fingerprints, "\n")
			if twin, ok := earlier[variants]; ok && len(fingerprints) > 0 {
				return results.Usagef("%s=%s is the same as %[1]s=%[3]s with these settings; remove one of them",
					axis.Key, value, twin)
			}
			earlier[variants] = value
		}
	}
	return nil
}

// givenValues returns the axes that the user chose, and an axis of one value for each such fixed setting.
func (e *Experiment) givenValues() []Axis {
	given := slices.Concat(e.Alternatives...)
	for _, f := range e.Fixed {
		isReplacedByFlag := e.isOverridden(f.Key) && slices.Contains(e.axisKeys(), f.Key)
		if !isReplacedByFlag {
			given = append(given, Axis{Key: f.Key, Values: []string{f.Value}})
		}
	}
	return slices.DeleteFunc(given, func(axis Axis) bool { return !e.IsExplicit(axis.Key) })
}

// measures reports whether the candidate is feasible, and a setting has an effect on it.
func (c candidate) measures(key string) bool { return !c.isInfeasible() && c.settings.Uses(key) }

// variantsWith returns the fingerprints of the variants that measure a value as it was given, among the
// candidates that have it. If there is none, the error says what became of the value, unless
// Matrix.Skipped does.
func (m *Matrix) variantsWith(f Field, candidates []candidate) ([]string, error) {
	if len(candidates) == 0 {
		return nil, results.Usagef(`%s=%s is never measured, because "vary" or "include" gives every variant `+
			"another value; remove it", f.Key, f.Value)
	}

	var fingerprints []string
	var limit string
	for _, c := range candidates {
		switch reason := c.settings.clampReason(f.Key); {
		case !c.measures(f.Key):
		case reason != "":
			limit = reason
			m.skip(Fields{f}.Map(), reason)
		default:
			fingerprints = append(fingerprints, c.fingerprint)
		}
	}
	switch {
	case len(fingerprints) > 0:
		return fingerprints, nil
	case limit != "":
		return nil, results.Usagef("%s=%s is out of range, because %s; change one of the two", f.Key, f.Value, limit)
	case f.isDefault(m.experiment.targets), slices.ContainsFunc(candidates, candidate.isInfeasible):
		return nil, nil
	}
	return nil, m.checkUsed(candidates, f.Key, f.Value)
}
