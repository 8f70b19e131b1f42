package results

// SimulatedLabel is what every report and file says about results from virtual time.
const SimulatedLabel = "simulated: computing takes no time"

// IsSimulated reports whether the variant's trials ran in virtual time.
func (v *Variant) IsSimulated() bool { return v.Config["topology"] == "simulated" }

// SimulationNote returns [SimulatedLabel] if all variants of the runs are simulated, and "" if none is.
// Otherwise it restricts the label to topology=simulated.
func SimulationNote(runs ...*Run) string {
	var hasSimulated, hasReal bool
	for _, run := range runs {
		for _, v := range run.MeasuredVariants() {
			hasSimulated = hasSimulated || v.IsSimulated()
			hasReal = hasReal || !v.IsSimulated()
		}
	}
	switch {
	case !hasSimulated:
		return ""
	case hasReal:
		return "topology=" + SimulatedLabel
	}
	return SimulatedLabel
}
