package generator

import (
	"context"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/driver/kube"
	"raftlab/bench/internal/load"
	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
	labv1 "raftlab/proto/raftlab/lab/v1"
	"raftlab/transport/auth"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testToken = "token of the run"

// serve runs a server on a free port until the test ends.
func serve(t *testing.T, server func(context.Context, net.Listener) error) (addr string) {
	t.Helper()
	lis, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- server(ctx, lis) }()
	t.Cleanup(func() {
		cancel()
		assert.NoError(t, <-done)
	})
	return lis.Addr().String()
}

// connect returns a client for the load generator at addr.
func connect(t *testing.T, addr string) *Client {
	t.Helper()
	r, err := Dial(t.Context(), addr, testToken)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, r.Close())
	})
	return r
}

// newTask starts a fake raftkv node and returns a task that measures it.
func newTask(t *testing.T, clients int, length time.Duration) *Task {
	return &Task{
		Kind:    Measure,
		Options: driver.Options{Endpoints: clienttest.Start(t, 1).Addresses(), Node: node.DefaultConfig()},
		Load: load.Plan{
			Config:   load.Config{Clients: clients, Keys: 10, ValueSize: 8},
			Duration: length,
		},
	}
}

// A remote load generator sends all operations that are due and streams its intervals. A subsequent
// read-back uses the same clock as the measurement.
func TestClientRunsTasks(t *testing.T) {
	r := connect(t, serve(t, serveBuiltIn))
	task := newTask(t, 5, 200*time.Millisecond)
	task.Load.Rate = 1000
	task.Load.Warmup = 50 * time.Millisecond
	task.Load.SampledKeys = 1
	began := 0
	seen := uint64(0)
	task.OnInterval = func(iv load.Interval) {
		if iv.BeginsWindow() {
			began++
		}
		seen += iv.Operations
	}
	got, err := r.Run(t.Context(), task)
	require.NoError(t, err)
	measured := got.Load
	require.EqualValues(t, 200, measured.Operations+measured.Unfinished, "operations that were due")
	require.EqualValues(t, measured.Operations, measured.Response(load.SmallPut).TotalCount())
	require.Equal(t, 1, began, "intervals that begin the window")
	require.NotZero(t, seen, "no intervals were streamed")
	accesses := measured.Histories[0].Accesses
	got, err = r.Run(t.Context(), &Task{
		Kind: ReadBack, Options: task.Options, Load: measured.Plan, Keys: []int{0}, MinKeys: 1,
	})
	require.NoError(t, err)
	require.Greater(t, got.Readings[0].Call, accesses[len(accesses)-1].Return)

	task.Options.Endpoints = nil
	_, err = r.Run(t.Context(), task)
	require.ErrorContains(t, err, ": target raftkv has no endpoints")
}

// The lab times its samples and profiles by the window that the load generator announces.
func TestClientAnnouncesAnExtendedWindow(t *testing.T) {
	task := newTask(t, 1, time.Nanosecond)
	task.Load.Warmup = time.Nanosecond
	task.Load.WarmupRange.Max = 10 * time.Second
	task.Load.DurationRange.Max = 20 * time.Second
	var announced time.Duration
	task.OnInterval = func(iv load.Interval) { announced += iv.Window }
	got, err := connect(t, serve(t, serveBuiltIn)).Run(t.Context(), task)
	require.NoError(t, err)
	assert.Greater(t, announced, task.Load.Duration)
	assert.Equal(t, announced, got.Load.Plan.Duration)
}

// A private key is sent to a load generator only over loopback.
func TestPrivateKeyRequiresLoopback(t *testing.T) {
	ca, err := auth.OpenCA(t.TempDir())
	require.NoError(t, err)
	files, err := ca.Issue(auth.Identity{Admin: true, Name: "admin"}, nil, time.Hour)
	require.NoError(t, err)
	task := &Task{Kind: Preload}
	if task.Options.Certificate, err = auth.Load(files, nil); err != nil {
		t.Fatal(err)
	}
	r := &Client{addr: "192.0.2.1:21010"}
	_, err = r.Run(t.Context(), task)
	require.ErrorContains(t, err, "would cross the network in plaintext")
}

// A load generator rejects malformed tasks, unknown tasks, and tasks from a different build.
func TestRejectedTasks(t *testing.T) {
	ctx := metadata.AppendToOutgoingContext(t.Context(), tokenKey, testToken)
	r := connect(t, serve(t, serveBuiltIn))
	for task, want := range map[string]struct {
		code    codes.Code
		message string
	}{
		`{"Kind": "run", "Build": {"commit": "abc", "dirty": "true"}}`: {
			codes.FailedPrecondition, "raftbench from abc (dirty=true)",
		},
		`{"Kind": 5}`: {codes.InvalidArgument, "cannot unmarshal number"},
	} {
		stream, err := labv1.NewGeneratorClient(r.conn).Drive(ctx, &labv1.DriveRequest{Task: []byte(task)})
		require.NoError(t, err)
		_, err = stream.Recv()
		assert.Equal(t, want.code, status.Code(err), task)
		assert.ErrorContains(t, err, want.message)
	}
	task := newTask(t, 1, time.Millisecond)
	task.Kind = "sleep"
	_, err := r.Run(t.Context(), task)
	assert.ErrorContains(t, err, `task "sleep" is not one of`)
}

// A load generator reports the CPU time of its process.
func TestUsage(t *testing.T) {
	r := connect(t, serve(t, serveBuiltIn))
	used, err := labv1.NewLabClient(r.conn).Usage(t.Context(), &labv1.UsageRequest{})
	require.NoError(t, err)
	assert.Positive(t, used.GetCpuUserNanos()+used.GetCpuSystemNanos())
}

// freezableProxy is a TCP proxy that can be frozen. Its connections then stay open but carry no
// data, like those of a suspended machine.
type freezableProxy struct {
	to string
	mu sync.RWMutex // held for writing while frozen
}

func (f *freezableProxy) serve(ctx context.Context, lis net.Listener) error {
	defer context.AfterFunc(ctx, func() { _ = lis.Close() })()
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		in, err := lis.Accept()
		if err != nil {
			return nil // the listener was closed
		}
		out, err := new(net.Dialer).DialContext(ctx, "tcp", f.to)
		if err != nil {
			return err
		}
		for _, way := range [][2]net.Conn{{in, out}, {out, in}} {
			wg.Go(func() {
				defer context.AfterFunc(ctx, func() { _ = way[0].Close() })()
				_, _ = io.Copy(way[1], io.TeeReader(way[0], f))
			})
		}
	}
}

func (f *freezableProxy) Write(p []byte) (int, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return len(p), nil
}

// If the caller's machine is suspended, the load generator cancels its task and accepts the next
// one. The suspended caller gets an error that names the load generator.
func TestKeepaliveCancelsAbandonedTask(t *testing.T) {
	testutil.SkipIfShort(t)
	addr := serve(t, serveBuiltIn)
	f := &freezableProxy{to: addr}
	suspended := connect(t, serve(t, f.serve))
	other := connect(t, addr)
	t.Cleanup(f.mu.Unlock)
	long := newTask(t, 1, time.Hour)
	long.OnInterval = func(iv load.Interval) {
		if iv.BeginsWindow() {
			f.mu.Lock()
		}
	}
	failed := make(chan error)
	go func() {
		_, err := suspended.Run(t.Context(), long)
		failed <- err
	}()
	for f.mu.TryLock() { // until the window has begun
		f.mu.Unlock()
		time.Sleep(time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := other.Run(ctx, newTask(t, 1, 10*time.Millisecond))
	assert.NoError(t, err, "the next task")
	if err := <-failed; err == nil || !strings.HasPrefix(err.Error(), "load generator at "+suspended.addr) {
		t.Errorf("the suspended caller got %v", err)
	}
}

// After an open loop, GOMAXPROCS follows the CPU limit again. A closed loop does not raise it.
func TestRaiseGOMAXPROCS(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	runtime.GOMAXPROCS(1)
	RaiseGOMAXPROCS(0)
	assert.Equal(t, 1, runtime.GOMAXPROCS(0), "in a closed loop")
	RaiseGOMAXPROCS(100)()
	got := runtime.GOMAXPROCS(0)
	runtime.SetDefaultGOMAXPROCS()
	assert.Equal(t, runtime.GOMAXPROCS(0), got, "GOMAXPROCS is %d", got)
}

func TestRaiseGOMAXPROCSHonorsEnvironment(t *testing.T) {
	t.Setenv("GOMAXPROCS", "1")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer RaiseGOMAXPROCS(100)()
	assert.Equal(t, 1, runtime.GOMAXPROCS(0))
	assert.Equal(t, runtime.NumCPU(), countCores(), "the nodes can still use the other cores")
}

// serveBuiltIn runs a load generator for raftkv.
func serveBuiltIn(ctx context.Context, lis net.Listener) error {
	return Serve(ctx, lis, builtin.Raftkv(), kube.TokenDigest(testToken))
}

func TestTasksRequireTheToken(t *testing.T) {
	const rejection = "only from the run that started it"
	addr := serve(t, serveBuiltIn)
	for _, token := range []string{"", "token of another run", kube.TokenDigest(testToken)} {
		_, err := Dial(t.Context(), addr, token)
		require.ErrorContains(t, err, rejection, token)
	}

	stream, err := labv1.NewGeneratorClient(connect(t, addr).conn).Drive(t.Context(), &labv1.DriveRequest{})
	require.NoError(t, err)
	_, err = stream.Recv()
	require.ErrorContains(t, err, rejection, "without metadata")

	addr = serve(t, func(ctx context.Context, lis net.Listener) error { return Serve(ctx, lis, nil, "") })
	_, err = Dial(t.Context(), addr, "")
	require.ErrorContains(t, err, rejection, "without a digest")
}

func TestRemoteClientsThink(t *testing.T) {
	task := newTask(t, 1, 100*time.Millisecond)
	task.Load.ThinkTime = time.Hour
	got, err := connect(t, serve(t, serveBuiltIn)).Run(t.Context(), task)
	require.NoError(t, err)
	assert.Equal(t, time.Hour, got.Load.Plan.ThinkTime)
	assert.Zero(t, got.Load.Operations)
}

func TestClientEndsTheWindow(t *testing.T) {
	r := connect(t, serve(t, serveBuiltIn))
	task := newTask(t, 1, time.Minute)
	end := make(chan struct{})
	task.EndWindow = end
	task.OnInterval = func(iv load.Interval) {
		if iv.BeginsWindow() {
			close(end)
		}
	}
	got, err := r.Run(t.Context(), task)
	require.NoError(t, err)
	assert.Less(t, got.Load.Window(), time.Minute)
}
