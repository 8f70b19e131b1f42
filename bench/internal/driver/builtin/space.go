package builtin

import (
	"cmp"
	"context"
	"time"

	"raftlab/bench/target"
	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// statusTimeout limits the status request to one endpoint, which may be down.
const statusTimeout = 2 * time.Second

// Space implements target.SpaceReporter. It describes the endpoint with the least free space, and
// fails only if no endpoint responds.
func (c *goClient) Space(ctx context.Context) (target.Space, error) {
	var (
		fullest target.Space
		found   bool
		lastErr error
	)
	for _, endpoint := range c.cfg.Endpoints {
		attemptCtx, cancel := context.WithTimeout(ctx, statusTimeout)
		st, err := c.kv.Status(attemptCtx, endpoint, false)
		cancel()
		if err != nil {
			lastErr = err
			continue
		}
		if s := nodeSpace(st); !found || s.Quota-s.Used < fullest.Quota-fullest.Used {
			fullest = s
			found = true
		}
	}
	if !found {
		return target.Space{}, lastErr
	}
	return fullest, nil
}

// nodeSpace returns the space of a raftkv node in bytes of memory. If the disk would fill up before
// the memory does, the quota is lowered accordingly.
func nodeSpace(st *clusterv1.StatusResponse) target.Space {
	const (
		// The allocator rounds sizes up.
		memoryAmplification = 1.25
		// The disk holds two snapshots, a WAL as large as a snapshot, and room for the next snapshot.
		diskAmplification = 4
	)
	gauge := func(name string) int64 { return int64(st.GetCounters()[name]) }
	sizeSetting := func(name string) int64 {
		value, _ := setting.ParseSize(st.GetConfig()[name]) // 0 if the node lacks the setting
		return int64(value)
	}
	diskToMemory := func(bytes int64) int64 {
		return int64(float64(bytes) * memoryAmplification / diskAmplification)
	}

	s := target.Space{
		Used:              gauge("memory_live_bytes"),
		Quota:             gauge("memory_max_live_bytes"),
		OverwritesInPlace: true,
		LogSize:           max(0, sizeSetting("log-retention")-int64(st.GetLogBytes())),
		Amplification:     memoryAmplification,
	}
	if _, hasDisk := st.GetCounters()["disk_free_bytes"]; hasDisk {
		free := diskToMemory(max(0, gauge("disk_free_bytes")-gauge("disk_reserve_bytes")))
		s.Quota = min(cmp.Or(s.Quota, target.DefaultQuota), max(1, s.Used+free))
		s.LogSize = max(s.LogSize, diskToMemory(sizeSetting("snapshot-threshold-size")))
	}
	return s
}
