package report

// WithholdAbsolutes leaves only the comparisons between the variants, and what their trials have counted. It must
// follow the wording of the findings, which needs the figures.
func (r *Report) WithholdAbsolutes() {
	for i := range r.Summary.Variants {
		v := &r.Summary.Variants[i]
		clear(v.Metrics)
		v.Latency, v.OperationLatency, v.Utilization = nil, nil, nil
	}
	for i := range r.Answer.Results {
		r.Answer.Results[i].Attribution = nil
	}
}
