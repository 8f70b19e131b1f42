package cluster_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/subprocess"
	"raftlab/internal/testutil"
	"raftlab/internal/timer"
	"raftlab/kv/client"
	transportv1 "raftlab/proto/raftlab/transport/v1"
	"raftlab/transport"
)

// Unauthenticated peers hold thousands of half-open handshakes on the leader's ports. Without TLS,
// one of them also impersonates a follower and sends invalid messages. Meanwhile, a client at 50
// ops/s sees no errors and new clients can connect. The leader frees the memory afterward.
func TestHandshakeFlood(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipWithoutProc(t)
	for _, tls := range []string{cluster.TLSOff, cluster.TLSOn} {
		t.Run("tls="+tls, func(t *testing.T) { testHandshakeFlood(t, tls) })
	}
}

func testHandshakeFlood(t *testing.T, tls string) {
	period := testutil.SoakSize(t, time.Second, 20*time.Second)
	numAttackers := testutil.SoakSize(t, 2000, 10_000)
	strict := testutil.IsSoak(t) // only a soak has the machine to itself, and can check the latency
	cfg := clustertest.WithStableLeader(cluster.Config{Topology: cluster.MultiProcess, ServerBin: serverBin, TLS: tls})
	cfg.Node.HTTPAddr = "127.0.0.1:0"
	c := clustertest.Start(t, cfg)
	ctx := testutil.ContextWithTimeout(t, 3*period+2*time.Minute)
	leader, err := c.Leader(ctx)
	require.NoError(t, err)
	established := newClient(t, c)
	put := func() error {
		_, err := established.Put(ctx, []byte("k"), []byte("v"))
		return err
	}
	connect := func() error {
		fresh, err := client.New(client.Config{
			Endpoints:   []string{leader.Addr},
			DialOptions: []grpc.DialOption{c.Certificate().DialOption(0)},
		})
		if err != nil {
			return err
		}
		_, err = fresh.Put(ctx, []byte("k"), []byte("v"))
		return errors.Join(err, fresh.Close())
	}
	measure := func() (established, connecting time.Duration) {
		var both sync.WaitGroup
		both.Go(func() { established = measureP99(t, period, 50, put) })
		both.Go(func() { connecting = measureP99(t, period, 10, connect) })
		both.Wait()
		return established, connecting
	}

	_, err = established.Put(ctx, []byte("data"), make([]byte, 8<<20))
	require.NoError(t, err)
	if strict {
		measure() // warmup
	}
	baseline, baselineConnect := measure()
	before := liveHeap(ctx, t, c, leader)
	filesBefore := countOpenFiles(t, leader)

	attackCtx, stopAttack := context.WithCancel(ctx)
	defer stopAttack()
	ports := []string{leader.Addr, leader.PeerAddr, leader.DebugAddr, leader.HTTPAddr}
	summary := startAttackers(attackCtx, t, tls, numAttackers, ports)
	var impostor sync.WaitGroup
	if tls == cluster.TLSOff {
		impostor.Go(func() { impersonate(attackCtx, t, c, leader) })
	}
	_ = timer.Sleep(ctx, time.Duration(numAttackers)*connectInterval) // until all have connected
	attacked, attackedConnect := measure()
	files := countOpenFiles(t, leader)
	heapDuring := liveHeap(ctx, t, c, leader)
	stopAttack()
	impostor.Wait()
	t.Log(summary())

	// Each attacker had a goroutine, and the Go runtime keeps their descriptors for reuse.
	const goroutineDescriptorSize = 512
	maxHeap := before + before/5 + uint64(numAttackers)*goroutineDescriptorSize
	after := liveHeap(ctx, t, c, leader)
	deadline := time.Now().Add(20 * time.Second)
	for after > maxHeap && time.Now().Before(deadline) {
		_ = timer.Sleep(ctx, 100*time.Millisecond)
		after = liveHeap(ctx, t, c, leader)
	}
	assert.LessOrEqual(t, after, maxHeap, "the live heap is %d KiB, before it was %d", after>>10, before>>10)
	t.Logf("p99 %v, baseline %v; with a new connection %v, baseline %v",
		attacked, baseline, attackedConnect, baselineConnect)
	t.Logf("live heap %d KiB before, %d during, %d after; open files %d before, %d during",
		before>>10, heapDuring>>10, after>>10, filesBefore, files)
	maxFiles := filesBefore + numAttackers + 100 // one socket per attacker, plus those of the real clients
	assert.LessOrEqual(t, files, maxFiles, "open files of the leader")
	if strict && attacked > 5*baseline {
		t.Errorf("p99 is %v under attack, but %v otherwise", attacked, baseline)
	}
}

// connectInterval is the time between the first connections of consecutive attackers.
const connectInterval = 500 * time.Microsecond

// startAttackers runs the attackers in a child process until ctx is done. The child has a low
// priority and leaves the CPU to the nodes, as if it were on another machine. The returned function
// waits for the child and returns its summary.
func startAttackers(
	ctx context.Context, t *testing.T, tls string, numAttackers int, ports []string,
) (summary func() string) {
	t.Helper()
	args := append([]string{"-n", "19", os.Args[0], tls, strconv.Itoa(numAttackers)}, ports...)
	cmd := exec.CommandContext(ctx, "nice", args...)
	cmd.Env = append(os.Environ(), "RAFTLAB_TEST_ATTACKERS=1")
	cmd.SysProcAttr = subprocess.Attributes()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	var output strings.Builder
	cmd.Stdout = &output
	cmd.Stderr = os.Stderr
	require.NoError(t, cmd.Start())
	return func() string {
		_ = cmd.Wait() // it was interrupted
		return strings.TrimSpace(output.String())
	}
}

// runAttackers is the main function of the child process of TestHandshakeFlood. It runs until it is
// interrupted. Each attacker reconnects when its previous handshake would have timed out.
func runAttackers(withTLS, count string, ports []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	numAttackers, _ := strconv.Atoi(count)
	preambles := []string{"", "PRI * HTTP/2.0\r\n", "GET / HTTP/1.1\r\nHost: "}
	if withTLS == cluster.TLSOn {
		preambles = []string{"", "\x16\x03\x01\x02\x00\x01", clientHello()}
	}
	const handshakeTimeout = 5 * time.Second
	var all sync.WaitGroup
	var attempts, closed atomic.Int64
	for i := range numAttackers {
		all.Go(func() {
			_ = timer.Sleep(ctx, time.Duration(i)*connectInterval)
			for ctx.Err() == nil {
				next := time.Now().Add(handshakeTimeout)
				attempts.Add(1)
				if holdHandshake(ctx, ports[i%len(ports)], preambles[i/len(ports)%len(preambles)]) {
					closed.Add(1)
				}
				_ = timer.Sleep(ctx, time.Until(next))
			}
		})
	}
	all.Wait()
	fmt.Printf("%d half-open handshakes from %d attackers, %d closed by the node\n",
		attempts.Load(), numAttackers, closed.Load())
	return 0
}

// holdHandshake sends the beginning of a handshake and then waits. It reports whether the node
// closed the connection.
func holdHandshake(ctx context.Context, addr, preamble string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_, _ = io.WriteString(conn, preamble)
	_, _ = io.Copy(io.Discard, conn)
	return ctx.Err() == nil
}

// clientHello returns the first message of a TLS client. Responding to it is most of a server's
// work in a handshake.
func clientHello() string {
	client, server := net.Pipe()
	defer func() { _ = server.Close() }()
	go func() {
		config := &tls.Config{ServerName: "node", NextProtos: []string{"h2", "http/1.1"}}
		_ = tls.Client(client, config).Handshake() //nolint:noctx // returns when the pipe is closed
	}()
	message := make([]byte, 16<<10)
	n, _ := server.Read(message)
	return string(message[:n])
}

// impersonate poses as a follower and sends messages with a wrong sender, with absurd sizes, and
// with fragmented entries that it never completes.
func impersonate(ctx context.Context, t *testing.T, c *cluster.Cluster, victim *cluster.Node) {
	st, err := c.Status(ctx, victim)
	if err != nil {
		t.Error(err)
		return
	}
	nodes := st.GetMembership().GetNodes()
	self := nodes[victim.ID-1]
	other := nodes[victim.ID%3]
	conn, err := grpc.NewClient(victim.PeerAddr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Error(err)
		return
	}
	defer func() { _ = conn.Close() }()
	peer := transportv1.NewRaftTransportClient(conn)
	const epoch = 1 << 62 // later than any real one
	hello := &transportv1.HelloRequest{
		Protocol:          transport.ProtocolVersion,
		ClusterId:         st.GetMembership().GetClusterId(),
		ReceiveLimitBytes: 4096,
		Epoch:             epoch,
		From:              other.GetId(),
		FromIncarnation:   other.GetIncarnation(),
		To:                self.GetId(),
		ToIncarnation:     self.GetIncarnation(),
	}
	if _, err := peer.Hello(ctx, hello); err != nil {
		t.Error(err)
		return
	}
	send := func(from uint64, fragment *transportv1.Fragment, want codes.Code) bool {
		header, _ := proto.Marshal(&pb.Message{Type: pb.MsgApp.Enum(), From: &from, To: &self.Id, Term: new(uint64(1000))})
		frame := &transportv1.Frame{From: other.GetId(), To: self.GetId(), Epoch: epoch, Header: header, Fragment: fragment}
		_, err := peer.Send(ctx, frame)
		if status.Code(err) != want && ctx.Err() == nil {
			t.Errorf("from node %d, of %d bytes: %v, want %v", from, fragment.GetTotal(), err, want)
		}
		return status.Code(err) == want
	}
	data := make([]byte, 1<<10)
	for send(99, nil, codes.PermissionDenied) &&
		send(other.GetId(), &transportv1.Fragment{Total: 1 << 40, Data: data}, codes.ResourceExhausted) &&
		send(other.GetId(), &transportv1.Fragment{Total: 1 << 16, Data: data}, codes.OK) {
		_ = timer.Sleep(ctx, 10*time.Millisecond)
	}
}

// measureP99 calls do rate times per second for the given period, and returns the p99 latency.
// Every call must succeed.
func measureP99(t *testing.T, period time.Duration, rate int, do func() error) time.Duration {
	t.Helper()
	var latencies []time.Duration
	ticks := time.NewTicker(time.Second / time.Duration(rate))
	defer ticks.Stop()
	for end := time.Now().Add(period); time.Now().Before(end); <-ticks.C {
		start := time.Now()
		assert.NoError(t, do(), "an operation failed")
		latencies = append(latencies, time.Since(start))
	}
	slices.Sort(latencies)
	return latencies[len(latencies)*99/100]
}

func countOpenFiles(t *testing.T, n *cluster.Node) int {
	t.Helper()
	files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID))
	require.NoError(t, err)
	return len(files)
}
