package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"net"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/process"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// cores are those that this process may use: Go takes the quota of a container into account.
var cores = runtime.GOMAXPROCS(0)

// A connection that is silent for so long is asked for a sign of life, and closed without
// one after as long again: a caller whose machine sleeps must not leave its load behind.
const keepaliveTimeout = 5 * time.Second

// Serve serves a generator until ctx ends: tasks, the use of resources and profiles. A task
// ends with its caller, and leaves nothing.
func Serve(ctx context.Context, lis net.Listener) error {
	s := grpc.NewServer(grpc.MaxRecvMsgSize(math.MaxInt32), grpc.WaitForHandlers(true))
	g := &server{taskLock: make(chan struct{}, 1)}
	labv1.RegisterGeneratorServer(s, g)
	labv1.RegisterLabServer(s, g)
	h := process.DebugServer(s, http.NewServeMux(), nil)
	h.HTTP2 = &http.HTTP2Config{SendPingTimeout: keepaliveTimeout, PingTimeout: keepaliveTimeout}
	defer s.Stop()
	defer context.AfterFunc(ctx, func() { _ = h.Close() })()
	if err := h.Serve(lis); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

type server struct {
	labv1.UnimplementedGeneratorServer
	labv1.UnimplementedLabServer

	taskLock    chan struct{} // taken by the task under way
	windowStart time.Time     // the window of the latest load
}

func (*server) Usage(_ context.Context, req *labv1.UsageRequest) (*labv1.UsageResponse, error) {
	return process.Usage(req), nil
}

// wireResult is a Result as it travels.
type wireResult struct {
	Result
	Error     string // the task's error
	Permanent bool   // see load.IsPermanent
}

func (s *server) Drive(req *labv1.DriveRequest, stream grpc.ServerStreamingServer[labv1.DriveResponse]) error {
	var t Task
	if err := json.Unmarshal(req.GetTask(), &t); err != nil {
		return status.Errorf(codes.InvalidArgument, "task: %v", err)
	}
	if own := process.CurrentBuild(); !own.Matches(t.Build) {
		return status.Errorf(codes.FailedPrecondition,
			"it was built from commit %s dirty %s, raftbench from %s dirty %s; build both again",
			own.Commit, own.Dirty, t.Build.Commit, t.Build.Dirty)
	}
	ctx := stream.Context()
	select {
	case s.taskLock <- struct{}{}:
		defer func() { <-s.taskLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	t.OnInterval = func(iv load.Interval) {
		data, _ := json.Marshal(iv)
		// Without a caller ctx ends.
		_ = stream.Send(&labv1.DriveResponse{Event: &labv1.DriveResponse_Interval{Interval: data}})
	}
	r, err := s.run(ctx, &t)
	a := wireResult{Result: *r}
	if err != nil {
		a.Error = err.Error()
		a.Permanent = load.IsPermanent(err)
	}
	data, err := json.Marshal(a)
	if err != nil {
		return err
	}
	return stream.Send(&labv1.DriveResponse{Event: &labv1.DriveResponse_Result{Result: data}})
}

func (s *server) run(ctx context.Context, t *Task) (r *Result, err error) {
	if t.Kind == Describe {
		return &Result{Environment: Environment(process.CurrentBuild())}, nil
	}
	if t.Options.Certificate, err = t.Certificate.Load(); err != nil {
		return &Result{}, err
	}
	on, err := driver.NewClient(t.Target, t.Options)
	if err != nil {
		return &Result{}, err
	}
	if t.Kind == Measure {
		defer RaiseGOMAXPROCS(t.Load.Rate)()
		runtime.GC() // the garbage of the last trial is not for this one to collect
	}
	t.Since = s.windowStart // readings and histories have one clock, this one
	if r, err = t.Run(ctx, on); r.Recording != nil {
		s.windowStart = r.Recording.Start
	}
	return r, errors.Join(err, on.Close())
}

// Environment returns the machine and the build of this process.
func Environment(build process.Build) results.Environment {
	e := results.Environment{
		Commit: build.Commit, Dirty: build.Dirty, Go: runtime.Version(),
		OS: runtime.GOOS, Arch: runtime.GOARCH,
		CPU: results.Unavailable, Kernel: results.Unavailable, Governor: results.Unavailable,
		Cores: cores, GOMAXPROCS: runtime.GOMAXPROCS(0),
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		e.Race = slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
	}
	if text, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		e.Kernel = strings.TrimSpace(string(text))
	}
	if text, err := os.ReadFile("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor"); err == nil {
		e.Governor = strings.TrimSpace(string(text))
	}
	e.CPU = cmp.Or(cpuModel(), e.CPU)
	e.MemoryBytes, _ = memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)() // 0 is unknown
	return e
}
