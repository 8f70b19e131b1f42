package results

// TopologySimulated is the value of the topology setting with which a trial runs in virtual time.
const TopologySimulated = "simulated"

// IsSimulated reports whether the variant's trials ran in virtual time, in which computing takes none.
func (v *Variant) IsSimulated() bool { return v.Config["topology"] == TopologySimulated }
