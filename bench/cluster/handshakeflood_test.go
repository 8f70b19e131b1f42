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
	"raftlab/bench/internal/clustertest"
	"raftlab/bench/internal/subprocess"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	transportv1 "raftlab/proto/raftlab/transport/v1"
	"raftlab/transport"
)

// Unauthenticated clients ("strangers") hold thousands of half-open handshakes on every port of the
// leader. Without TLS, one also impersonates a follower and sends invalid messages. Meanwhile a
// client with 50 operations a second has no errors, new clients can connect, and the leader frees
// the memory afterwards.
func TestStrangers(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, tls := range []string{cluster.TLSOff, cluster.TLSOn} {
		t.Run("tls="+tls, func(t *testing.T) { testStrangers(t, tls) })
	}
}

func testStrangers(t *testing.T, tls string) {
	last, number := duration(t, "RAFTLAB_STRANGERS", time.Second), 2000
	strict := os.Getenv("RAFTLAB_STRANGERS") != ""
	if strict {
		number = 10_000
	}
	cfg := clustertest.WithStableLeader(cluster.Config{Topology: cluster.Processes, ServerBin: serverBin, TLS: tls})
	cfg.Node.HTTPAddr = "127.0.0.1:0"
	c := clustertest.Start(t, cfg)
	ctx := testutil.ContextWithTimeout(t, 3*last+2*time.Minute)
	leader, err := c.Leader(ctx)
	require.NoError(t, err)
	settled := newClient(t, c)
	put := func() error { _, err := settled.Put(ctx, []byte("k"), []byte("v")); return err }
	connect := func() error {
		newcomer, err := client.New(client.Config{Endpoints: []string{leader.Addr}, DialOptions: []grpc.DialOption{c.Certificate().DialOption(0)}})
		if err != nil {
			return err
		}
		_, err = newcomer.Put(ctx, []byte("k"), []byte("v"))
		return errors.Join(err, newcomer.Close())
	}
	measure := func() (settled, connecting time.Duration) {
		var both sync.WaitGroup
		both.Go(func() { settled = p99(t, last, 50, put) })
		both.Go(func() { connecting = p99(t, last, 10, connect) })
		both.Wait()
		return settled, connecting
	}

	_, err = settled.Put(ctx, []byte("data"), make([]byte, 8<<20))
	require.NoError(t, err)
	if strict {
		measure() // warms up
	}
	usual, usualConnect := measure()
	before, filesBefore := heap(ctx, t, c, leader), openFiles(t, leader)

	hostile, leave := context.WithCancel(ctx)
	defer leave()
	ports := []string{leader.Addr, leader.PeerAddr, leader.DebugAddr, leader.HTTPAddr}
	outcome := sendStrangers(hostile, t, tls, number, ports)
	var impostor sync.WaitGroup
	if tls == cluster.TLSOff {
		impostor.Go(func() { impersonate(hostile, t, c, leader) })
	}
	_ = testutil.Sleep(ctx, time.Duration(number)*knockEvery) // until all have connected
	attacked, attackedConnect := measure()
	files, held := openFiles(t, leader), heap(ctx, t, c, leader)
	leave()
	impostor.Wait()
	t.Log(outcome())

	after := heap(ctx, t, c, leader)
	for end := time.Now().Add(20 * time.Second); after > before+before/5 && time.Now().Before(end); after = heap(ctx, t, c, leader) {
		_ = testutil.Sleep(ctx, 100*time.Millisecond)
	}
	assert.LessOrEqual(t, after, before+before/5, "the live heap is %d KiB, before it was %d", after>>10, before>>10)
	t.Logf("p99 %v, usually %v; with a new connection %v, usually %v", attacked, usual, attackedConnect, usualConnect)
	t.Logf("live heap %d KiB, meanwhile %d, then %d; open files %d, meanwhile %d", before>>10, held>>10, after>>10, filesBefore, files)
	most := filesBefore + number + 100 // a socket each, and those of the honest clients
	assert.LessOrEqual(t, files, most, "%d files are open, more than %d", files, most)
	if strict && attacked > 5*usual {
		t.Errorf("p99 is %v, usually %v", attacked, usual)
	}
}

// knockEvery is the time between the connections of strangers.
const knockEvery = 500 * time.Microsecond

// sendStrangers starts the strangers in a child process until ctx ends. Its low priority leaves the
// CPU to the nodes, as if the strangers were on other machines. outcome waits for the child and
// returns its summary.
func sendStrangers(ctx context.Context, t *testing.T, tls string, number int, ports []string) (outcome func() string) {
	t.Helper()
	cmd := exec.CommandContext(ctx, "nice", append([]string{"-n", "19", os.Args[0], tls, strconv.Itoa(number)}, ports...)...)
	cmd.Env = append(os.Environ(), "RAFTLAB_TEST_STRANGERS=1")
	cmd.SysProcAttr = subprocess.Attributes()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	var said strings.Builder
	cmd.Stdout, cmd.Stderr = &said, os.Stderr
	require.NoError(t, cmd.Start())
	return func() string {
		_ = cmd.Wait() // it was interrupted
		return strings.TrimSpace(said.String())
	}
}

// strangers runs in the child process of TestStrangers until it is interrupted. Each stranger
// connects again when a node would have ended its last handshake.
func strangers(withTLS, count string, ports []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	number, _ := strconv.Atoi(count)
	greetings := []string{"", "PRI * HTTP/2.0\r\n", "GET / HTTP/1.1\r\nHost: "}
	if withTLS == cluster.TLSOn {
		greetings = []string{"", "\x16\x03\x01\x02\x00\x01", clientHello()}
	}
	const handshakeTime = 5 * time.Second
	var all sync.WaitGroup
	var knocks, ended atomic.Int64
	for i := range number {
		all.Go(func() {
			_ = testutil.Sleep(ctx, time.Duration(i)*knockEvery)
			for ctx.Err() == nil {
				next := time.Now().Add(handshakeTime)
				knocks.Add(1)
				if knock(ctx, ports[i%len(ports)], greetings[i/len(ports)%len(greetings)]) {
					ended.Add(1)
				}
				_ = testutil.Sleep(ctx, time.Until(next))
			}
		})
	}
	all.Wait()
	fmt.Printf("%d half-open handshakes of %d strangers, %d ended by the node\n", knocks.Load(), number, ended.Load())
	return 0
}

// knock sends a greeting to a port and waits. It reports whether the node closed the connection.
func knock(ctx context.Context, addr, greeting string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_, _ = io.WriteString(conn, greeting)
	_, _ = io.Copy(io.Discard, conn)
	return ctx.Err() == nil
}

// clientHello returns the first message of a TLS client. Answering it is most of a server's work in
// a handshake.
func clientHello() string {
	client, server := net.Pipe()
	defer func() { _ = server.Close() }()
	go func() {
		_ = tls.Client(client, &tls.Config{ServerName: "node", NextProtos: []string{"h2", "http/1.1"}}).Handshake() //nolint:noctx // ends with the pipe
	}()
	message := make([]byte, 16<<10)
	n, _ := server.Read(message)
	return string(message[:n])
}

// impersonate sends messages as a follower: with a wrong sender, with absurd sizes, and with
// entries that it never completes.
func impersonate(ctx context.Context, t *testing.T, c *cluster.Cluster, victim *cluster.Node) {
	st, err := c.Status(ctx, victim)
	if err != nil {
		t.Error(err)
		return
	}
	nodes := st.GetMembership().GetNodes()
	self, other := nodes[victim.ID-1], nodes[victim.ID%3]
	conn, err := grpc.NewClient(victim.PeerAddr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Error(err)
		return
	}
	defer func() { _ = conn.Close() }()
	peer := transportv1.NewRaftTransportClient(conn)
	const epoch = 1 << 62 // later than any real one
	if _, err := peer.Hello(ctx, &transportv1.HelloRequest{
		Protocol: transport.ProtocolVersion, ClusterId: st.GetMembership().GetClusterId(), ReceiveLimitBytes: 4096, Epoch: epoch,
		From: other.GetId(), FromIncarnation: other.GetIncarnation(), To: self.GetId(), ToIncarnation: self.GetIncarnation(),
	}); err != nil {
		t.Error(err)
		return
	}
	send := func(from uint64, fragment *transportv1.Fragment, want codes.Code) bool {
		header, _ := proto.Marshal(&pb.Message{Type: pb.MsgApp.Enum(), From: &from, To: &self.Id, Term: new(uint64(1000))})
		_, err := peer.Send(ctx, &transportv1.Frame{From: other.GetId(), To: self.GetId(), Epoch: epoch, Header: header, Fragment: fragment})
		if status.Code(err) != want && ctx.Err() == nil {
			t.Errorf("from node %d, of %d bytes: %v, want %v", from, fragment.GetTotal(), err, want)
		}
		return status.Code(err) == want
	}
	data := make([]byte, 1<<10)
	for send(99, nil, codes.PermissionDenied) &&
		send(other.GetId(), &transportv1.Fragment{Total: 1 << 40, Data: data}, codes.ResourceExhausted) &&
		send(other.GetId(), &transportv1.Fragment{Total: 1 << 16, Data: data}, codes.OK) {
		_ = testutil.Sleep(ctx, 10*time.Millisecond)
	}
}

// p99 calls do at a rate per second and returns the p99 of its time. No call may fail.
func p99(t *testing.T, last time.Duration, rate int, do func() error) time.Duration {
	t.Helper()
	var took []time.Duration
	ticks := time.NewTicker(time.Second / time.Duration(rate))
	defer ticks.Stop()
	for end := time.Now().Add(last); time.Now().Before(end); <-ticks.C {
		began := time.Now()
		assert.NoError(t, do(), "an operation failed")
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[len(took)*99/100]
}

func openFiles(t *testing.T, n *cluster.Node) int {
	t.Helper()
	files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID))
	require.NoError(t, err)
	return len(files)
}
