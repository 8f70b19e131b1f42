package node

import (
	"context"

	"raftlab/internal/metric"
	"raftlab/kv/internal/replica"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// Stages returns the node's histograms since its start. It doesn't block.
func (n *Node) Stages() *labv1.StagesResponse {
	resp := &labv1.StagesResponse{}
	n.eachMetric(replica.Status{}, func(_ uint64, m metric.Metric) {
		if m.Kind != metric.KindHistogram {
			return
		}
		s := m.Histogram.Snapshot()
		h := &labv1.Histogram{Name: m.Name, Sum: s.Sum, Parts: m.Histogram.Parts}
		for _, b := range s.Buckets {
			h.Buckets = append(h.Buckets, &labv1.Bucket{UpperBound: b.UpperBound, Count: b.Count, Sums: b.Sums})
		}
		resp.Histograms = append(resp.Histograms, h)
	})
	return resp
}

// Stages implements Lab.
func (s labService) Stages(context.Context, *labv1.StagesRequest) (*labv1.StagesResponse, error) {
	return s.n.Stages(), nil
}
