package main

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/experiment/arithmetic"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/kv/setting"
)

// maxBandwidthShare allows for the operations at the edges of a measurement window.
const maxBandwidthShare = 1.01

// checkHardware returns an error if a row claims more writes than its links, interfaces or disks can carry.
func checkHardware(r *report.Report) error {
	for _, row := range report.WorkingVariants(r) {
		share, err := bandwidthShare(row.Variant.Config, row.Metrics[results.MetricBytesPerSecond].Center)
		if err != nil {
			return err
		}
		if share > maxBandwidthShare {
			return fmt.Errorf("%s writes %.1f%% of what its bandwidth allows, but the limit is %.0f%%; measure it for longer",
				row.Variant.Name, 100*share, 100*maxBandwidthShare)
		}
	}
	return nil
}

// bandwidthShare returns the part of a variant's narrowest bandwidth that its puts need at least, if all
// its operations move the given bytes of values per second. The recorded utilization cannot reveal an
// overstated throughput, because it is a share of time.
func bandwidthShare(config map[string]string, bytesPerS float64) (float64, error) {
	// TCP's limits are left out, because a run can exceed what is expected under link-loss.
	names := param.Names("nodes", "storage", "op", "read-ratio", "link-bandwidth", "nic-bandwidth", "disk-bandwidth")
	s := experiment.DefaultSettings(experiment.NewRegistry())
	for key, value := range config {
		if !slices.Contains(names, setting.NameOf(key)) {
			continue
		}
		if err := s.Set(key, value); err != nil {
			return 0, err
		}
	}
	spec := s.Spec()
	written := bytesPerS * spec.Load.PutRatio()
	if param.Compression.In(config) != param.CompressionNone {
		written *= 1 - param.ValueCompressibility.Of(config)
	}
	shareOf := func(bandwidth setting.Rate) float64 {
		if bandwidth == 0 {
			return 0
		}
		return written / float64(bandwidth)
	}
	path := arithmetic.WritePath(spec)
	followers := float64(s.Cluster.Nodes - 1)
	return max(followers*shareOf(path.NICBandwidth), shareOf(path.LinkBandwidth), shareOf(path.DiskBandwidth)), nil
}
