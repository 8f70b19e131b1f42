package generator

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/kube"
	"raftlab/bench/internal/load"
	"raftlab/internal/process"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// keepaliveTimeout is how long a connection may be idle before the server pings the client, and
// how long either side waits for the response to a ping. Without keepalives, a client whose machine
// is suspended would leave its load running.
const keepaliveTimeout = 5 * time.Second

// Serve runs a load generator on lis until ctx is done. It serves tasks, resource usage and pprof
// profiles. A task is canceled when its caller disconnects, and leaves nothing running.
//
// It takes tasks only from a caller whose token has the given [kube.TokenDigest], and from nobody if that
// is empty.
func Serve(ctx context.Context, lis net.Listener, raftkv *driver.Driver, tokenDigest string) error {
	grpcServer := grpc.NewServer(
		grpc.MaxRecvMsgSize(math.MaxInt32), grpc.WaitForHandlers(true), grpc.StreamInterceptor(requireToken(tokenDigest)))
	defer grpcServer.Stop()
	s := &server{raftkv: raftkv, taskLock: make(chan struct{}, 1)}
	labv1.RegisterGeneratorServer(grpcServer, s)
	labv1.RegisterLabServer(grpcServer, s)

	httpServer := process.DebugServer(grpcServer, http.NewServeMux(), nil)
	httpServer.HTTP2 = &http.HTTP2Config{SendPingTimeout: keepaliveTimeout, PingTimeout: keepaliveTimeout}
	defer context.AfterFunc(ctx, func() { _ = httpServer.Close() })()
	if err := httpServer.Serve(lis); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// tokenKey is the metadata key of the caller's token.
const tokenKey = "raftlab-token"

// requireToken guards Drive, which is the only streaming RPC, before its request is decoded.
func requireToken(digest string) grpc.StreamServerInterceptor {
	return func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		tokens := metadata.ValueFromIncomingContext(stream.Context(), tokenKey)
		// The digest is public, so the time that the comparison takes reveals nothing.
		if len(tokens) != 1 || kube.TokenDigest(tokens[0]) != digest {
			return status.Error(codes.Unauthenticated, "it takes tasks only from the run that started it")
		}
		return handler(srv, stream)
	}
}

// server implements the Generator service and the Usage RPC of the Lab service.
type server struct {
	labv1.UnimplementedGeneratorServer
	labv1.UnimplementedLabServer

	raftkv *driver.Driver
	// taskLock is held by the running task. It is a channel so that waiting for it can be canceled.
	taskLock chan struct{}
	// windowStart is the start of the most recent measurement window. It is guarded by taskLock.
	windowStart time.Time
	// endWindow closes the load.Hooks.EndWindow of the most recent task.
	endWindow atomic.Pointer[func()]
}

// Usage returns the resource usage of this process.
func (*server) Usage(_ context.Context, req *labv1.UsageRequest) (*labv1.UsageResponse, error) {
	return process.Usage(req), nil
}

// wireResult is the JSON encoding of a task's result and error.
type wireResult struct {
	Result

	Error     string // the error message, or "" if the task succeeded
	Permanent bool   // see load.IsPermanent
}

// Drive runs one task, streaming its intervals and then its result. It waits while another task
// is running.
func (s *server) Drive(req *labv1.DriveRequest, stream grpc.ServerStreamingServer[labv1.DriveResponse]) error {
	var task Task
	if err := json.Unmarshal(req.GetTask(), &task); err != nil {
		return status.Errorf(codes.InvalidArgument, "decode task: %v", err)
	}
	if own := process.CurrentBuild(); !own.Matches(task.Build) {
		return status.Errorf(codes.FailedPrecondition,
			"build mismatch: the load generator is from commit %s (dirty=%s), raftbench from %s (dirty=%s); rebuild both",
			own.Commit, own.Dirty, task.Build.Commit, task.Build.Dirty)
	}

	if task.Kind == endWindow {
		if end := s.endWindow.Load(); end != nil {
			(*end)()
		}
		return nil
	}

	ctx := stream.Context()
	select {
	case s.taskLock <- struct{}{}:
		defer func() { <-s.taskLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	end := make(chan struct{})
	task.EndWindow = end
	s.endWindow.Store(new(sync.OnceFunc(func() { close(end) })))
	task.OnInterval = func(iv load.Interval) {
		data, _ := json.Marshal(iv)
		// Send fails only if the caller is gone, which also cancels ctx and with it the task.
		_ = stream.Send(&labv1.DriveResponse{Event: &labv1.DriveResponse_Interval{Interval: data}})
	}
	result, err := s.run(ctx, &task)

	wire := wireResult{Result: *result}
	if err != nil {
		wire.Error = err.Error()
		wire.Permanent = load.IsPermanent(err)
	}
	data, err := json.Marshal(wire)
	if err != nil {
		return err
	}
	return stream.Send(&labv1.DriveResponse{Event: &labv1.DriveResponse_Result{Result: data}})
}

// run connects to the task's endpoints and runs the task. The result is never nil.
func (s *server) run(ctx context.Context, task *Task) (*Result, error) {
	if task.Kind == Describe {
		return &Result{Environment: Environment(process.CurrentBuild())}, nil
	}
	var err error
	if task.Options.Certificate, err = task.Certificate.Load(); err != nil {
		return &Result{}, err
	}
	tgt, err := s.raftkv.NewClient(task.Options)
	if err != nil {
		return &Result{}, err
	}
	if task.Kind == Measure {
		defer RaiseGOMAXPROCS(task.Load.Rate)()
		runtime.GC() // so that this trial does not pay for the garbage of the previous one
	}

	// A read-back extends the histories of the preceding measurement, so both must use this
	// machine's clock.
	task.Since = s.windowStart
	result, err := task.Run(ctx, tgt)
	if result.Load != nil {
		s.windowStart = result.Load.Start
	}
	return result, errors.Join(err, tgt.Close())
}
