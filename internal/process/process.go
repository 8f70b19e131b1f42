// Package process reports on the running raftlab process: its build, its resource usage, and its
// pprof profiles, which it serves on a debug port.
package process

import (
	"os"
	"runtime"
	"runtime/metrics"
	"syscall"

	"github.com/prometheus/procfs"

	labv1 "raftlab/proto/raftlab/lab/v1"
)

// SetGOMAXPROCS sets runtime.GOMAXPROCS until restore is called. After that, GOMAXPROCS follows the
// container's CPU limit again, unless the environment variable sets it. Calls must not overlap.
func SetGOMAXPROCS(n int) (restore func()) {
	before := runtime.GOMAXPROCS(n)
	if os.Getenv("GOMAXPROCS") != "" { // SetDefaultGOMAXPROCS ignores it
		return func() { runtime.GOMAXPROCS(before) }
	}
	return runtime.SetDefaultGOMAXPROCS
}

// Ready is the JSON line that a server prints to stdout once it accepts connections. An address is
// empty if its port is disabled.
type Ready struct {
	Event     string `json:"event"` // always "ready"
	ID        uint64 `json:"id"`
	Addr      string `json:"addr"`
	PeerAddr  string `json:"peer_addr"`
	DebugAddr string `json:"debug_addr"`
	HTTPAddr  string `json:"http_addr"`
	PID       int    `json:"pid"`
	Version   string `json:"version"`
}

// Usage returns the resources that this process has used so far. Values that the system does not
// provide are 0.
func Usage(req *labv1.UsageRequest) *labv1.UsageResponse {
	if req.GetCollectGarbage() {
		runtime.GC()
	}
	usage := &labv1.UsageResponse{}
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/heap/allocs:objects"},
	}
	metrics.Read(samples)
	usage.HeapLiveBytes = samples[0].Value.Uint64()
	usage.AllocatedBytes = samples[1].Value.Uint64()
	usage.AllocatedObjects = samples[2].Value.Uint64()

	var ru syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &ru); err == nil {
		usage.CpuUserNanos = nanos(ru.Utime)
		usage.CpuSystemNanos = nanos(ru.Stime)
	}
	self, err := procfs.Self()
	if err != nil {
		return usage // the system has no /proc
	}
	if status, err := self.NewStatus(); err == nil {
		usage.PeakRssBytes = status.VmHWM
	}
	return usage
}

func nanos(t syscall.Timeval) uint64 {
	return uint64(max(0, t.Nano()))
}
