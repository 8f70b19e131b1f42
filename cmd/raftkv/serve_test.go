package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/clienttest"
	"raftlab/internal/dial"
	"raftlab/internal/process"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// serving is a "raftkv serve" command that runs in this process.
type serving struct {
	ready  process.Ready
	stdin  *io.PipeWriter
	stderr bytes.Buffer // complete when code is available
	code   chan int
	stop   context.CancelFunc
}

// startServe runs node 1 on a free port with a new data directory, unless args say otherwise.
func startServe(t *testing.T, args ...string) *serving {
	t.Helper()
	return runServe(t, append([]string{"--id", "1", "--addr", "127.0.0.1:0", "--data-dir", t.TempDir()}, args...)...)
}

// runServe runs serve until the test ends and waits for its ready line.
func runServe(t *testing.T, args ...string) *serving {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	s := &serving{code: make(chan int, 1), stop: stop}
	stdin, stdinEnd := io.Pipe()
	stdout, stdoutEnd := io.Pipe()
	s.stdin = stdinEnd
	go func() {
		code := run(ctx, append([]string{"serve"}, args...), stdin, stdoutEnd, &s.stderr)
		_ = stdoutEnd.Close()
		s.code <- code
	}()
	t.Cleanup(func() {
		stop()
		_ = stdinEnd.Close()
		s.wait(t) // a leader that hands over to a stopped node takes longer than the leak check waits
	})
	line, err := bufio.NewReader(stdout).ReadBytes('\n')
	if err != nil {
		t.Fatalf("no ready line: %v; exit code %d: %s", err, s.wait(t), &s.stderr)
	}
	require.NoError(t, json.Unmarshal(line, &s.ready), "ready line %q", line)
	return s
}

func (s *serving) wait(t *testing.T) int {
	t.Helper()
	select {
	case code := <-s.code:
		s.code <- code
		return code
	case <-time.After(20 * time.Second):
		t.Fatal("serve did not exit")
		return 0
	}
}

func TestReadyLine(t *testing.T) {
	s := startServe(t, "--debug-addr", "127.0.0.1:0", "--log-format", "json")
	assert.EqualValues(t, "ready", s.ready.Event)
	assert.EqualValues(t, 1, s.ready.ID)
	assert.EqualValues(t, os.Getpid(), s.ready.PID)
	assert.NotZero(t, s.ready.Version)
	for _, addr := range []string{s.ready.Addr, s.ready.PeerAddr, s.ready.DebugAddr} {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		if err != nil {
			t.Errorf("nothing listens at %q: %v", addr, err)
			continue
		}
		_ = conn.Close()
	}
	s.stop() // like SIGINT and SIGTERM
	if code := s.wait(t); code != exitOK {
		t.Errorf("exit code %d: %s", code, &s.stderr)
	}
	for line := range strings.Lines(s.stderr.String()) {
		assert.True(t, json.Valid([]byte(line)), "log line %q is not JSON", line)
	}
}

// Without a debug port, only a flag makes a node emulate its network.
func TestServeEmulatesTheInterface(t *testing.T) {
	s := startServe(t, "--nic-bandwidth", "1MB/s")
	conn, err := dial.To(s.ready.Addr)
	require.NoError(t, err)
	defer func() { _ = conn.Close() }()
	var st *clusterv1.StatusResponse
	for range 2 { // the first response occupies the interface
		st, err = clusterv1.NewClusterClient(conn).Status(t.Context(), &clusterv1.StatusRequest{})
		require.NoError(t, err)
	}
	assert.Positive(t, st.GetCounters()["nic_busy_nanos"])
}

func TestServeExitsWithStdin(t *testing.T) {
	s := startServe(t, "--exit-with-stdin", "--log-level", "error")
	require.NoError(t, s.stdin.Close())
	if code := s.wait(t); code != exitOK || s.stderr.Len() > 0 {
		t.Errorf("exit code %d: %s", code, &s.stderr)
	}
}

// A node keeps running, and shuts down gracefully, even if its log is not being read.
func TestServeWithUnreadLog(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		lose func(t *testing.T, reader, writer *os.File)
	}{
		{"closed", func(t *testing.T, reader, _ *os.File) {
			require.NoError(t, reader.Close())
		}},
		{"blocked", func(t *testing.T, _, writer *os.File) {
			fd := int(writer.Fd())
			require.NoError(t, syscall.SetNonblock(fd, true))
			for err := error(nil); err == nil; { // fill the pipe
				_, err = syscall.Write(fd, make([]byte, 64<<10))
			}
			require.NoError(t, syscall.SetNonblock(fd, false))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			reader, writer, err := os.Pipe()
			require.NoError(t, err)
			defer writer.Close() //nolint:errcheck // the test is over
			defer reader.Close() //nolint:errcheck // may be closed already
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel() // kills the process
			cmd := exec.CommandContext(ctx, os.Args[0], "serve", "--id", "1", "--addr", "127.0.0.1:0")
			cmd.Dir = t.TempDir()
			cmd.Env = append(os.Environ(), asProgram+"=1")
			cmd.Stdout = writer
			cmd.Stderr = writer
			require.NoError(t, cmd.Start())
			var ready process.Ready
			for lines := bufio.NewScanner(reader); ready.Event == "" && lines.Scan(); {
				_ = json.Unmarshal(lines.Bytes(), &ready) // the other lines are logs
			}
			c.lose(t, reader, writer)
			for _, args := range []string{"cluster init", "put k v"} {
				got := raftkv(ctx, "", append(strings.Fields(args), "--endpoints", ready.Addr)...)
				assert.EqualValues(t, exitOK, got.code, "%s: exit code %d: %s", args, got.code, got.stderr)
			}
			assert.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
			err = cmd.Wait()
			assert.NoError(t, err, "exit status of the node")
		})
	}
}

// When idle connections exhaust the file descriptors for clients, the node can still save
// snapshots. It accepts new clients again once the idle connections have timed out.
func TestIdleClientsLeaveDescriptors(t *testing.T) {
	testutil.SkipIfShort(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel() // kills the process
	dir := t.TempDir()
	cmd := exec.CommandContext(ctx, "sh", "-c", `ulimit -n 256; exec "$0" "$@"`, os.Args[0],
		"serve", "--id", "1", "--addr", "127.0.0.1:0", "--storage", "wal", "--data-dir", dir,
		"--snapshot-threshold-size", "1")
	cmd.Env = append(os.Environ(), asProgram+"=1")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	var ready process.Ready
	require.NoError(t, json.NewDecoder(stdout).Decode(&ready))
	got := raftkv(ctx, "", "cluster", "init", "--endpoints", ready.Addr)
	require.EqualValues(t, exitOK, got.code, got.stderr)
	early, err := client.New(client.Config{Endpoints: []string{ready.Addr}})
	require.NoError(t, err)
	defer early.Close() //nolint:errcheck // the test is over
	put := func() {
		t.Helper()
		_, err := early.Put(ctx, []byte("k"), []byte("v"))
		require.NoError(t, err, "a client that is connected")
	}
	put()
	for rejected := false; !rejected; {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", ready.Addr)
		require.NoError(t, err)
		defer conn.Close()                                    //nolint:errcheck // the test is over
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute)) // never fails
		_, err = conn.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"))
		require.NoError(t, err)
		_, err = conn.Read(make([]byte, 1))
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "a connection is neither served nor rejected")
		rejected = err != nil
	}
	put()
	for saved := []string(nil); len(saved) == 0; put() {
		if saved, err = filepath.Glob(filepath.Join(dir, "snapshot-*[0-9]")); err != nil {
			t.Fatal(err)
		}
	}
	for raftkv(ctx, "", "put", "k", "v", "--endpoints", ready.Addr).code != exitOK {
		require.NoError(t, ctx.Err(), "new clients are locked out")
	}
	assert.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	assert.NoError(t, cmd.Wait())
	assert.Contains(t, stderr.String(), "rejected connections")
}

func TestServeWithClosedStdout(t *testing.T) {
	reader, stdout := io.Pipe()
	_ = reader.Close() // never fails
	ctx, stop := context.WithCancel(t.Context())
	stop()
	args := []string{"serve", "--id", "1", "--addr", "127.0.0.1:0", "--storage", "memory"}
	code := run(ctx, args, os.Stdin, stdout, io.Discard)
	assert.EqualValues(t, exitOK, code)
}

// An invalid command line produces the right exit code and a one-line error. Package kv/node tests
// the validation of each setting.
func TestServeRejectsInvalidFlags(t *testing.T) {
	taken := testutil.Listen(t)
	t.Chdir(t.TempDir())
	for _, test := range []struct {
		args string
		code int
		want string
	}{
		{"serve", 2, "id=0 must be at least 1 unless join is set"},
		{"serve --id x", 2, `id="x" is not an integer from 0 to 18446744073709551615`},
		{
			"serve --id 1 --addr 127.0.0.1:65000", 2,
			`peer-addr="127.0.0.1:66000" has a port outside 0 to 65535 (it defaults to the client port + 1000)`,
		},
		{"serve --id 1 --timeout 5", 2, `timeout="5" is not a duration such as 500ms or 2s`},
		{"serve --id 1 --storage memory --sync never", 2, "sync=never has no effect without storage=wal"},
		{
			"serve --id 1 --storage memory --data-dir d", 2,
			`data-dir="d" requires storage=wal: storage=memory writes nothing to disk`,
		},
		{"serve --id 1 --data-dir=", 2, "data-dir must be set with storage=wal"}, // as with an unset variable
		{
			"serve --id 1 --endpoints a:1,b:1", 2,
			"endpoints=a:1,b:1 has no effect on serve: use --join to name the nodes of a cluster",
		},
		{
			"serve --id 1 --addr 127.0.0.1:0 --debug-addr 0.0.0.0:0", 2,
			`debug-addr=0.0.0.0:0 is reachable from other machines but has no TLS: set tls-cert, tls-key and tls-ca ` +
				`('raftkv certs' creates them)`,
		},
		{"serve --id 1 --max-size-per-msg 1MiB", 2, "unknown flag --max-size-per-msg (did you mean --append-size?); " +
			"--append-size is the maximum total size of the entries in one Raft append"},
		{"serve --id 1 --zebra red", 2, "unknown flag --zebra; see raftkv serve --help"},
		{"serve --id 1 more", 2, `unknown command "more" for "raftkv serve"; usage: raftkv serve --id N [flags]`},
		{"serve --id 1 --log-level loud", 2, `log-level="loud" is not one of debug, info, warn, error`},
		{"serve --id 1 --log-format xml", 2, `log-format="xml" is not one of text, json`},
		{"serve --id 1 --timeout 0s", 2, "timeout=0s must be greater than 0"},
		{
			"serve --id 1 --addr " + taken.Addr().String(), 1,
			"addr=" + taken.Addr().String() + ": listen tcp " + taken.Addr().String() + ": bind: address already in use",
		},
		{"version -o yaml", 2, `output="yaml" is not one of text, json`},
		{"sing", 2, `unknown command "sing"; raftkv --help lists the commands`},
		{"srve", 2, `unknown command "srve" (did you mean serve?)`},
		{"set k v", 2, `unknown command "set" (did you mean put?)`},
		{"get k --json", 2, "unknown flag --json (did you mean --log-format json or --output json?)"},
		{"serve localhost:1", 2, "localhost:1 is an address (did you mean raftkv serve --addr localhost:1?)"},
		{"get localhost:1 k", 2, "localhost:1 is an address (did you mean raftkv get --endpoints localhost:1?)"},
		{"cluster statsu", 2, `unknown command "statsu" (did you mean status?)`},
	} {
		t.Run(test.args, func(t *testing.T) {
			got := raftkv(t.Context(), "", strings.Fields(test.args)...)
			assert.Equal(t, outcome{test.code, "", "raftkv: " + test.want + "\n"}, got)
			assert.Empty(t, listCurrentDir(t))
		})
	}
}

func TestNoCommandIsAUsageError(t *testing.T) {
	got := raftkv(t.Context(), "")
	assert.Equal(t, outcome{exitUsage, "", got.stderr}, got)
	assert.Contains(t, got.stderr, "serve")
}

func TestVersion(t *testing.T) {
	got := raftkv(t.Context(), "", "version", "-o", "json")
	var v process.Build
	err := json.Unmarshal([]byte(got.stdout), &v)
	assert.EqualValues(t, exitOK, got.code)
	require.NoError(t, err)
	assert.Equal(t, process.Version, v.Version)
	assert.NotZero(t, v.Commit)
	assert.NotZero(t, v.Go)
	assert.Equal(t, got, raftkv(t.Context(), "", "--version", "-o", "json"))

	want := outcome{exitOK, "raftkv " + v.Label() + " " + v.Go + "\n", ""}
	assert.Equal(t, want, raftkv(t.Context(), "", "version"))
	assert.Equal(t, want, raftkv(t.Context(), "", "--version"))
}

// A node without a cluster is ready only while it waits for one that may start after it.
func TestReady(t *testing.T) {
	waiting := startServe(t, "--join", "127.0.0.1:1")
	plain := startServe(t)
	command := func(s *serving, timeout string, words ...string) outcome {
		return raftkv(t.Context(), "",
			append([]string{"cluster", "--endpoints", s.ready.Addr, "--timeout", timeout}, words...)...)
	}
	// Until then, ready would wait for a leader for its whole timeout.
	testutil.Eventually(t, "the node has asked the other one", func() bool {
		return strings.Contains(command(waiting, "1m", "status").stdout, "127.0.0.1:1 may have a cluster but is unavailable")
	})
	assert.Equal(t, exitOK, command(waiting, "1m", "ready").code)
	assert.Equal(t, exitFailure, command(plain, "50ms", "ready").code)
	require.Equal(t, exitOK, command(plain, "1m", "init").code)
	assert.Equal(t, exitOK, command(plain, "1m", "ready").code)
}

// Nodes that were bootstrapped separately form two clusters, and status reports that.
func TestStatusOfTwoClusters(t *testing.T) {
	first := startServe(t)
	second := startServe(t, "--id", "2")
	for _, s := range []*serving{first, second} {
		got := raftkv(t.Context(), "", "cluster", "init", "--endpoints", s.ready.Addr)
		require.Equal(t, exitOK, got.code, "%+v", got)
	}
	got := raftkv(t.Context(), "", "cluster", "status", "--endpoints", first.ready.Addr+","+second.ready.Addr)
	require.Contains(t, got.stdout, "! node 2 at "+second.ready.Addr+" belongs to another cluster, ", "%+v", got)
	assert.Contains(t, got.stdout, "correct --endpoints")
	assert.Contains(t, got.stdout, "has its data in "+string(filepath.Separator))
	assert.NotRegexp(t, "empty|delete", got.stdout)
	assert.Equal(t, exitFailure, got.code)
	assert.Equal(t, "raftkv: the nodes belong to more than one cluster\n", got.stderr)
}

// A node that is in no cluster does not make the cluster of the next endpoint another one.
func TestStatusOfNewNodeAndLeaderlessCluster(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	cluster.SetLeader(0)
	got := raftkv(t.Context(), "", "cluster", "status", "--endpoints",
		startServe(t, "--id", "2").ready.Addr+","+cluster.Node(1).Address)
	assert.Contains(t, got.stdout, ": no leader: a quorum of nodes 1 ")
	assert.Equal(t, "raftkv: the cluster has no leader\n", got.stderr)
}

// init and status treat the addresses of a host name like listed endpoints.
func TestNameWithSeveralAddresses(t *testing.T) {
	first := startServe(t, "--id", "2")
	second := startServe(t)
	name := testutil.SharedName(t, first.ready.Addr, second.ready.Addr)
	cluster := func(endpoint string, words ...string) outcome {
		return raftkv(t.Context(), "", append([]string{"cluster", "--endpoints", endpoint}, words...)...)
	}
	got := cluster(name, "init")
	require.Contains(t, got.stdout, "node 1: cluster", "the lowest ID; %+v", got)
	got = cluster(name, "init")
	require.Contains(t, got.stdout, "already exists", "%+v", got)
	got = cluster(first.ready.Addr+","+name, "init")
	require.Contains(t, got.stderr, "(an address of "+name+") belongs to cluster", "%+v", got)

	require.Equal(t, exitOK, cluster(first.ready.Addr, "init").code)
	got = cluster(name, "status")
	assert.Equal(t, 1, strings.Count(got.stdout, "belongs to another cluster"), "%+v", got)
}
