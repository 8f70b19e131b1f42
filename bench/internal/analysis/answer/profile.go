package answer

import "raftlab/bench/internal/results"

// Profiles says where the CPU time of the leader goes.
type Profiles struct {
	// Unit is the unit of work to which all CPU times refer.
	Unit results.WorkUnit `json:"unit"`
	// Leaders has the profile of each variant that has one. The deciding pair comes first.
	Leaders []LeaderProfile `json:"leaders"`
	// Change compares the first two Leaders. It is nil unless they are comparable.
	Change *ProfileChange `json:"change,omitempty"`
	// Missing lists the profile trials that yielded no CPU profile of a leader.
	Missing []MissingProfile `json:"missing,omitempty"`
}

// LeaderProfile is the CPU profile of one variant's leader.
type LeaderProfile struct {
	// Variant is the ID of the variant.
	Variant string `json:"variant"`
	// Dir is the directory of the profile, relative to the run directory.
	Dir string `json:"dir"`
	// Shared reports that the profile also covers the followers and the load generator.
	Shared bool `json:"shared,omitempty"`
	// Samples is the number of samples.
	Samples int64 `json:"samples"`
	// FewSamples reports that Samples is below [results.MinProfileSamples].
	FewSamples bool `json:"few_samples,omitempty"`
	// DurationS is the time that the profile covers, in seconds.
	DurationS float64 `json:"duration_s"`
	// Cores is the number of cores that the leader kept busy, according to the samples.
	Cores float64 `json:"cores"`
	// CPUNs is the CPU time per unit of work, in nanoseconds. It is that of the variant's measured
	// trials, which the profile only divides. If they have none, it is the sampled time.
	CPUNs float64 `json:"cpu_ns"`
	// Layers splits the CPU time by [results.Layer]. This and the other lists are in descending order,
	// and omit what has fewer than [MinSamples].
	Layers []CPUShare `json:"layers"`
	// Flat has the top functions by their own CPU time.
	Flat []CPUShare `json:"flat"`
	// Cumulative has the top functions by their CPU time including callees. It omits wrappers, which
	// would only repeat the time of their callee.
	Cumulative []CPUShare `json:"cumulative"`
}

// CPUShare is the CPU time of a function or of a layer.
type CPUShare struct {
	Name  string  `json:"name"`   // of the function or the layer
	Share float64 `json:"share"`  // fraction of all samples
	CPUNs float64 `json:"cpu_ns"` // per unit of work
}

// ProfileChange says how the CPU time per unit of work differs between a baseline and a variant.
type ProfileChange struct {
	// Layers has every layer of either profile. This and Functions start with the largest change.
	Layers []CPUChange `json:"layers"`
	// Functions has the functions whose cumulative time changed most, if it changed by more than the
	// sampling noise. It omits wrappers.
	Functions []CPUChange `json:"functions"`
}

// CPUChange is the CPU time per unit of work that a function or a layer takes in two variants.
type CPUChange struct {
	Name         string  `json:"name"`          // of the function or the layer
	BaselineNs   float64 `json:"baseline_ns"`   // 0 if the baseline's summary does not list it
	VariantNs    float64 `json:"variant_ns"`    // 0 if the variant's summary does not list it
	ExceedsNoise bool    `json:"exceeds_noise"` // sampling alone does not explain the change
}

// DeltaNs returns the time that the variant takes more than the baseline.
func (c CPUChange) DeltaNs() float64 { return c.VariantNs - c.BaselineNs }

// MissingProfile is a profile trial without a CPU profile of the leader.
type MissingProfile struct {
	Variant string `json:"variant"` // the ID of the variant
	Reason  string `json:"reason"`  // as the trial recorded it
}
