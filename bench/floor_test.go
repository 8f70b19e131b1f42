package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/internal/dial"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// BenchmarkFloor measures raftkv beside the floor: three grpc-go processes that replicate each put to a
// quorum, but have no Raft, no log, no store and no limits. Both get the same client and the same options for
// speed, so the difference is the most that tuning raftkv's code could gain. The times mean the same as
// those of [BenchmarkCluster].
func BenchmarkFloor(b *testing.B) {
	s := labSettings(b, "codec=zero-copy") // the default of raftkv serve
	runtimeConfig := s.Node
	defer runtimeConfig.ConfigureRuntime()()
	s.Cluster.Topology = cluster.MultiProcess
	s.Cluster.ServerBin = buildServer(b, b.TempDir())

	raftkv, err := cluster.Start(b.Context(), s.Spec().Cluster)
	require.NoError(b, err)
	defer func() { assert.NoError(b, raftkv.Close()) }()
	first, _ := startFloorProcess(b)
	second, _ := startFloorProcess(b)
	floor, _ := startFloorProcess(b, first, second)

	measure := func(clients int, server, leader string) {
		bed := &testbed{workload: smallValues, value: make([]byte, smallValues.valueSize)}
		bed.clients = clients
		bed.senders = slices.Repeat([]load.Sender{newPlainSender(b, leader)}, clients)
		require.NoError(b, bed.warmUp(b.Context()))
		b.Run(fmt.Sprintf("clients=%d/server=%s", clients, server), bed.timePuts)
	}
	for _, clients := range []int{1, smallValues.clients} {
		measure(clients, "floor", floor)
		measure(clients, "raftkv", raftkv.Endpoints()[0])
	}
}

func TestFloorNeedsOneOfItsFollowers(t *testing.T) {
	first, stopFirst := startFloorProcess(t)
	second, stopSecond := startFloorProcess(t)
	leader, _ := startFloorProcess(t, first, second)
	send := newPlainSender(t, leader)
	put := func(ctx context.Context) error { return send(ctx, &load.Op{Key: []byte("k")}).Err }

	require.NoError(t, put(t.Context()))
	stopFirst()
	require.NoError(t, put(t.Context()))
	stopSecond()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	assert.Equal(t, codes.DeadlineExceeded, status.Code(put(ctx)))
}

// newPlainSender returns a sender that puts with the generated client, because the floor has no cluster to discover.
func newPlainSender(tb testing.TB, leader string) load.Sender {
	conn, err := dialFloor(leader)
	require.NoError(tb, err)
	tb.Cleanup(func() { assert.NoError(tb, conn.Close()) })
	client := kvv1.NewKVClient(conn)
	return func(ctx context.Context, op *load.Op) load.Result {
		_, err := client.Put(ctx, &kvv1.PutRequest{Key: op.Key, Value: op.Value})
		return load.Result{Err: err}
	}
}

// dialFloor connects with static windows, which spare gRPC its pings.
func dialFloor(address string) (*grpc.ClientConn, error) {
	const window = 8 << 20
	return dial.To(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window))
}

// floorVariable makes the test binary a process of the floor. It lists the followers of a leader.
const floorVariable = "RAFTLAB_FLOOR_FOLLOWERS"

// startFloorProcess starts a leader if it is given followers, and otherwise a follower.
func startFloorProcess(tb testing.TB, followers ...string) (address string, stop func()) {
	cmd := exec.CommandContext(tb.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), floorVariable+"="+strings.Join(followers, " "))
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	require.NoError(tb, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(tb, err)
	require.NoError(tb, cmd.Start())
	stop = sync.OnceFunc(func() { _ = errors.Join(stdin.Close(), cmd.Wait()) })
	tb.Cleanup(stop)
	_, err = fmt.Fscanln(stdout, &address)
	require.NoError(tb, err)
	return address, stop
}

// serveFloor prints the address of a new server, and returns when the parent process closes the standard input.
func serveFloor(followers []string) error {
	defaults := experiment.DefaultSettings(nil).Node
	defer defaults.ConfigureRuntime()()
	server := grpc.NewServer(append(defaults.ClientPortTuning(), grpc.UnknownServiceHandler(acknowledgeBatches))...)
	if len(followers) > 0 {
		leader := &floorLeader{replicated: make(chan struct{})}
		for _, address := range followers {
			if err := leader.addFollower(address); err != nil {
				return err
			}
		}
		kvv1.RegisterKVServer(server, leader)
	}
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(listener.Addr())
	go func() { _ = server.Serve(listener) }() // until the process exits
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

// acknowledgeBatches is all that a follower of the floor does.
func acknowledgeBatches(_ any, stream grpc.ServerStream) error {
	for {
		if err := stream.RecvMsg(new(wrapperspb.BytesValue)); err != nil {
			return err
		}
		if err := stream.SendMsg(new(emptypb.Empty)); err != nil {
			return err
		}
	}
}

// floorLeader sends the puts that arrive during one round trip as the next batch.
type floorLeader struct {
	kvv1.UnimplementedKVServer

	mu         sync.Mutex
	followers  []grpc.ClientStream
	batch      []byte
	replicated chan struct{} // is closed once a follower has batch
	batches    int           // sent so far
	inFlight   chan struct{} // what replicated was for the last of them, or nil once it is acknowledged
}

func (l *floorLeader) addFollower(address string) error {
	conn, err := dialFloor(address)
	if err != nil {
		return err
	}
	both := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := conn.NewStream(context.Background(), both, "/floor/Replicate")
	if err != nil {
		return err
	}
	l.followers = append(l.followers, stream)
	go func() {
		for batch := 1; stream.RecvMsg(new(emptypb.Empty)) == nil; batch++ {
			l.acknowledge(batch)
		}
	}()
	return nil
}

func (l *floorLeader) Put(_ context.Context, req *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	l.mu.Lock()
	l.batch = append(append(l.batch, req.GetKey()...), req.GetValue()...)
	replicated := l.replicated
	l.sendIfIdle()
	l.mu.Unlock()
	<-replicated
	return new(kvv1.WriteResponse), nil
}

func (l *floorLeader) acknowledge(batch int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if batch == l.batches && l.inFlight != nil {
		close(l.inFlight)
		l.inFlight = nil
		l.sendIfIdle()
	}
}

func (l *floorLeader) sendIfIdle() {
	if l.inFlight != nil || len(l.batch) == 0 {
		return
	}
	for _, follower := range l.followers {
		_ = follower.SendMsg(wrapperspb.Bytes(l.batch)) // the other one may still respond
	}
	l.batches++
	l.batch = l.batch[:0]
	l.inFlight, l.replicated = l.replicated, make(chan struct{})
}
