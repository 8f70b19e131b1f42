package intercept

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"raftlab/internal/host"
	"raftlab/internal/shaper"
	"raftlab/internal/testutil"
)

// A busy machine can only make things take longer, so the tests have lower bounds on time, and count the rest.

const (
	ms       = time.Millisecond
	patience = 30 * time.Second
)

// guest is the test's end of a child process.
type guest struct {
	t       *testing.T
	cmd     *exec.Cmd
	input   io.Writer
	answers chan string
	wait    func() error
}

func startGuest(t *testing.T, script string, cfg Config) *guest {
	t.Helper()
	g := &guest{t: t, cmd: guestCommand(script), answers: make(chan string, 1)}
	var err error
	g.input, err = g.cmd.StdinPipe()
	require.NoError(t, err)
	output, err := g.cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, Start(g.cmd, cfg))
	g.wait = sync.OnceValue(g.cmd.Wait)
	t.Cleanup(func() {
		cfg.Host.Kill()
		_ = g.wait()
	})
	go func() {
		defer close(g.answers)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			g.answers <- lines.Text()
		}
	}()
	g.must("") // it is ready
	return g
}

func (g *guest) begin(command string) { _, _ = fmt.Fprintln(g.input, command) } // the answer tells

// answer returns "" if the guest has exited.
func (g *guest) answer() string {
	g.t.Helper()
	select {
	case answer := <-g.answers:
		return answer
	case <-time.After(patience):
		require.FailNow(g.t, "the guest does not answer")
		return ""
	}
}

func (g *guest) do(command string) string {
	g.t.Helper()
	g.begin(command)
	return g.answer()
}

func (g *guest) must(command string) {
	g.t.Helper()
	require.Equal(g.t, "ok", g.do(command), command)
}

func (g *guest) assertWaiting() {
	g.t.Helper()
	time.Sleep(100 * ms)
	assert.Empty(g.t, g.answers, "the guest should still wait")
}

// lab has a guest on host 1. The test itself is the program of host 2.
type lab struct {
	*guest

	network    *host.Network
	self, peer *host.Host
	listener   *net.TCPListener // of the peer
	addr       string           // of listener
	owner      atomic.Int64     // of every port
	syncs      atomic.Int64     // that have begun
}

func requireSupport(t *testing.T) {
	t.Helper()
	if err := Check(); err != nil && testing.Short() {
		t.Skip(err)
	}
}

func newLab(t *testing.T, hardware host.Hardware) *lab {
	t.Helper()
	return newLabWithScript(t, hardware, `exec "$0"`)
}

func newLabWithScript(t *testing.T, hardware host.Hardware, script string) *lab {
	t.Helper()
	requireSupport(t)
	l := &lab{network: host.NewNetwork(2, nil)}
	machine := host.Machine{Hardware: hardware, HasDisk: true}
	l.self, l.peer = l.network.Boot(1, machine), l.network.Boot(2, machine)
	t.Cleanup(l.peer.Kill)
	var err error
	l.listener, err = net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.listener.Close() })
	l.addr = l.listener.Addr().String()
	l.owner.Store(2)
	l.guest = startGuest(t, script, Config{
		Host:  l.self,
		Owner: func(int) int { return int(l.owner.Load()) },
		Sync: func() {
			l.syncs.Add(1)
			l.self.Sync(0)
		},
	})
	return l
}

func (l *lab) accept() *net.TCPConn {
	l.t.Helper()
	require.NoError(l.t, l.listener.SetDeadline(time.Now().Add(patience)))
	conn, err := l.listener.AcceptTCP()
	require.NoError(l.t, err)
	l.t.Cleanup(func() { _ = conn.Close() })
	require.NoError(l.t, conn.SetDeadline(time.Now().Add(patience)))
	return conn
}

// connectToEcho returns a connection that the guest has dialed, and on which it echoes.
func (l *lab) connectToEcho() *net.TCPConn {
	l.t.Helper()
	l.must("dial " + l.addr)
	l.begin("echo")
	conn := l.accept()
	l.echo(conn, "hello")
	return conn
}

func (l *lab) echo(conn net.Conn, text string) {
	l.t.Helper()
	go func() { _, _ = io.WriteString(conn, text) }() // the read tells
	got := make([]byte, len(text))
	_, err := io.ReadFull(conn, got)
	require.NoError(l.t, err)
	require.Equal(l.t, text, string(got))
}

func (l *lab) setFaults(faults host.Faults) { require.NoError(l.t, l.self.SetFaults(nil, faults)) }

func (l *lab) counter(name string) uint64 { return l.self.LinkCounters()[uint64(l.owner.Load())][name] }

func timeOf(fn func()) time.Duration {
	start := time.Now()
	fn()
	return time.Since(start)
}

func TestConnectionsTakeTheDelayOfTheLinks(t *testing.T) {
	const delay = 20 * ms
	for _, dial := range []string{
		"dial 127.0.0.1", "dial localhost", "dial-blocking 127.0.0.1", "dial-blocking 0.0.0.0",
		"dial-blocking [::ffff:127.0.0.1]",
	} {
		t.Run(dial, func(t *testing.T) {
			l := newLab(t, host.Hardware{LinkDelay: delay})
			_, port, _ := strings.Cut(l.addr, ":")
			assert.GreaterOrEqual(t, timeOf(func() { l.must(dial + ":" + port) }), 2*delay)
			l.begin("echo")
			conn := l.accept()
			assert.GreaterOrEqual(t, timeOf(func() { l.echo(conn, "hello") }), 2*delay)

			assert.GreaterOrEqual(t, timeOf(func() {
				require.NoError(t, conn.CloseWrite())
				rest, err := io.ReadAll(conn)
				require.NoError(t, err)
				assert.Equal(t, "bye", string(rest), "the other direction stays open")
			}), 2*delay)
			assert.EqualValues(t, len("hellobye"), l.counter("wire_sent_bytes"))
		})
	}
}

func TestConnectionsHaveTheBandwidthOfTheLinks(t *testing.T) {
	l := newLab(t, host.Hardware{LinkBandwidth: 10e6})
	conn := l.connectToEcho()
	assert.GreaterOrEqual(t, timeOf(func() { l.echo(conn, strings.Repeat("0123456789", 200_000)) }), 190*ms)
}

func TestAHostThatHasJoinedCanBeReached(t *testing.T) {
	l := newLab(t, host.Hardware{})
	t.Cleanup(l.network.Boot(3, host.Machine{}).Kill)
	l.owner.Store(3)
	require.NoError(t, l.connectToEcho().CloseWrite())
	assert.Eventually(t, func() bool { return l.counter("wire_sent_bytes") == 8 }, patience, ms)
}

func TestLittleWaitsBetweenAProgramAndItsLink(t *testing.T) {
	l := newLab(t, host.Hardware{})
	other := startGuest(t, `exec "$0"`, Config{Host: l.peer, Owner: func(int) int { return 0 }})
	l.must("dial " + other.do("listen"))
	other.must("accept")
	for _, h := range []*host.Host{l.self, l.peer} {
		require.NoError(t, h.SetFaults(nil, host.Faults{Partition: true}))
	}
	for _, g := range []*guest{l.guest, other} {
		queued, err := strconv.Atoi(g.do("flood"))
		require.NoError(t, err)
		assert.Less(t, queued, 1<<20)
	}
}

func TestOtherConnectionsAreUntouched(t *testing.T) {
	l := newLab(t, host.Hardware{})
	l.setFaults(host.Faults{Partition: true})

	packets, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp4", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = packets.Close() }()
	l.must("send-udp " + packets.LocalAddr().String())
	require.NoError(t, packets.SetDeadline(time.Now().Add(patience)))
	_, _, err = packets.ReadFrom(make([]byte, 1))
	require.NoError(t, err)

	local, err := new(net.ListenConfig).Listen(t.Context(), "unix", filepath.Join(t.TempDir(), "s"))
	require.NoError(t, err)
	defer func() { _ = local.Close() }()
	l.must("send-unix " + local.Addr().String())

	for _, owner := range []int64{0, 1} {
		l.owner.Store(owner)
		l.must("dial " + l.addr)
	}
}

func TestAConnectWaitsUntilAPartitionHeals(t *testing.T) {
	for _, dial := range []string{"dial ", "dial-blocking "} {
		t.Run(dial, func(t *testing.T) {
			l := newLab(t, host.Hardware{})
			l.setFaults(host.Faults{Partition: true, TimedOut: true})
			assert.Contains(t, l.do("dial-briefly "+l.addr), "timeout", "a non-blocking call returns")
			l.begin(dial + l.addr)
			l.assertWaiting()

			l.setFaults(host.Faults{})
			require.Equal(t, "ok", l.answer())
			l.begin("echo")
			l.echo(l.accept(), "the abandoned attempt has not arrived")
		})
	}
}

func TestAPartitionHoldsBytesBack(t *testing.T) {
	l := newLab(t, host.Hardware{})
	conn := l.connectToEcho()
	l.setFaults(host.Faults{Partition: true})
	assert.GreaterOrEqual(t, timeOf(func() {
		time.AfterFunc(100*ms, func() { _ = l.self.SetFaults(nil, host.Faults{}) })
		l.echo(conn, "held")
	}), 100*ms)
}

func TestADeadPeerResetsAndRefusesUntilItRestarts(t *testing.T) {
	l := newLab(t, host.Hardware{})
	l.connectToEcho()
	l.peer.Kill()
	assert.Contains(t, l.answer(), "connection reset")
	assert.Contains(t, l.do("dial "+l.addr), "connection refused")
	assert.Contains(t, l.do("dial-blocking "+l.addr), "connection refused")

	t.Cleanup(l.network.Boot(2, host.Machine{}).Kill)
	l.connectToEcho()
}

func TestAPeerThatDoesNotListenResets(t *testing.T) {
	l := newLab(t, host.Hardware{})
	require.NoError(t, l.listener.Close())
	answer := l.do("dial " + l.addr)
	if answer == "ok" { // it has seen the connection before the reset
		answer = l.do("echo")
	}
	assert.Contains(t, answer, "connection reset")
}

func TestResetsArrive(t *testing.T) {
	l := newLab(t, host.Hardware{LinkDelay: ms})
	conn := l.connectToEcho()
	require.NoError(t, conn.SetLinger(0))
	require.NoError(t, conn.Close())
	assert.Contains(t, l.answer(), "connection reset")

	l.must("dial " + l.addr)
	conn = l.accept()
	l.must("reset")
	_, err := conn.Read(make([]byte, 1))
	assert.ErrorIs(t, err, unix.ECONNRESET)
}

func TestEachKindOfSyncTakesTheDelayOfTheDisk(t *testing.T) {
	const delay = 20 * ms
	l := newLab(t, host.Hardware{DiskDelay: delay})
	for _, how := range []string{"fsync", "fdatasync", "syncfs", "msync"} {
		assert.GreaterOrEqual(t, timeOf(func() { l.must("sync " + how) }), delay*9/10, how)
	}
	l.must("sync msync-async")
	assert.EqualValues(t, 4, l.syncs.Load())
	assert.Equal(t, unix.EBADF.Error(), l.do("sync closed"), "the real call follows")
}

func TestSignalsDoNotRestartAStalledSync(t *testing.T) {
	l := newLab(t, host.Hardware{})
	l.must("catch-signals")
	l.self.SetDiskFaults(shaper.DiskFaults{Stall: true})
	l.begin("sync fsync")
	require.Eventually(t, func() bool { return l.syncs.Load() == 1 }, patience, ms)

	pid := l.cmd.Process.Pid
	threads, err := procfs.AllThreads(pid)
	require.NoError(t, err)
	for _, thread := range threads {
		require.NoError(t, unix.Tgkill(pid, thread.PID, unix.SIGUSR1))
	}
	l.assertWaiting()
	l.self.SetDiskFaults(shaper.DiskFaults{})
	assert.Equal(t, "ok", l.answer())
	assert.EqualValues(t, 1, l.syncs.Load())
}

func TestAGrandchildIsInterceptedAndKilled(t *testing.T) {
	l := newLabWithScript(t, host.Hardware{}, `"$0"; exit`)
	l.peer.Kill()
	assert.Contains(t, l.do("dial "+l.addr), "connection refused")

	l.self.SetDiskFaults(shaper.DiskFaults{Stall: true})
	l.begin("sync fsync")
	require.Eventually(t, func() bool { return l.syncs.Load() == 1 }, patience, ms)
	l.self.Kill()
	assert.Empty(t, l.answer(), "the fsync must not return")
}

func TestAnotherABIEndsTheProgram(t *testing.T) {
	l := newLab(t, host.Hardware{})
	require.NoError(t, unix.Prlimit(l.cmd.Process.Pid, unix.RLIMIT_CORE, &unix.Rlimit{}, nil))
	assert.Empty(t, l.do("x32"))
	assert.ErrorContains(t, l.wait(), unix.SIGSYS.String())
}

// unfiltered returns a guest without a filter, which can supervise one of its own.
func unfiltered(t *testing.T) *guest {
	t.Helper()
	requireSupport(t)
	return startGuest(t, `exec "$0"`, Config{Host: host.NewNetwork(1, nil).Boot(1, host.Machine{})})
}

func TestStartNamesWhatTheEnvironmentForbids(t *testing.T) {
	for call, requirement := range map[string]string{
		"seccomp": "Linux 5.19", "process_vm_readv": "ptrace_scope", "pidfd_getfd": "ptrace_scope",
	} {
		g := unfiltered(t)
		g.must("forbid " + call)
		assert.Regexp(t, requirement+".*: "+call+": operation not permitted$", g.do("supervise 127.0.0.1:0"))
	}
}

func TestAConnectFailsIfItCannotBeInspected(t *testing.T) {
	l := newLab(t, host.Hardware{})
	for _, call := range []string{"process_vm_readv", "pidfd_getfd"} {
		g := unfiltered(t)
		g.must("check")
		g.must("forbid " + call)
		assert.Contains(t, g.do("supervise "+l.addr), "connect: operation not permitted")
	}
}

func TestAnAbandonedAttemptLeavesNothing(t *testing.T) {
	l := newLab(t, host.Hardware{})
	l.setFaults(host.Faults{Partition: true})
	// Linux lets connections to different addresses share a port, so some attempt would meet one of these.
	for range 10 {
		other := testutil.Listen(t).Addr().String()
		for range 100 {
			require.NoError(t, testutil.Connect(t, other).(*net.TCPConn).SetLinger(0))
		}
	}
	before := openSockets(t)
	for range 30 {
		assert.Contains(t, l.do("dial-briefly "+l.addr), "timeout")
	}
	assert.Eventually(t, func() bool { return isSubset(openSockets(t), before) }, patience, ms)
}

func TestKillingTheHostsLeavesNothing(t *testing.T) {
	before := openSockets(t)
	t.Run("run", func(t *testing.T) {
		l := newLab(t, host.Hardware{LinkDelay: ms})
		l.must("dial " + l.addr)
		l.accept()
		l.setFaults(host.Faults{Partition: true})
		l.do("flood")
		l.begin("dial " + l.addr)
		l.assertWaiting()
	})
	assert.Eventually(t, func() bool { return isSubset(openSockets(t), before) }, patience, ms)

	filtersOf := func(path string) string {
		text, _ := os.ReadFile(path) // a thread may have ended
		_, filters, _ := strings.Cut(string(text), "Seccomp_filters:")
		filters, _, _ = strings.Cut(filters, "\n")
		return filters
	}
	assert.Eventually(t, func() bool {
		threads, _ := filepath.Glob("/proc/self/task/*/status")
		usual := filtersOf("/proc/self/status")
		return !slices.ContainsFunc(threads, func(path string) bool { return filtersOf(path) != usual })
	}, patience, ms, "a thread with the filter remains")
}

// openSockets returns the sockets and the seccomp listeners of this process.
func openSockets(t *testing.T) []string {
	t.Helper()
	self, err := procfs.Self()
	require.NoError(t, err)
	files, err := self.FileDescriptorTargets()
	require.NoError(t, err)
	return slices.DeleteFunc(files, func(name string) bool {
		return !strings.Contains(name, "socket") && !strings.Contains(name, "seccomp")
	})
}

func isSubset(some, all []string) bool {
	return !slices.ContainsFunc(some, func(name string) bool { return !slices.Contains(all, name) })
}

func TestADisposableThreadHasNoChildren(t *testing.T) {
	g := unfiltered(t) // any thread may have started it
	for range 100 {
		done := make(chan struct{})
		goOnDisposableThread(func() { close(done) })
		<-done
	}
	g.must("")
}
