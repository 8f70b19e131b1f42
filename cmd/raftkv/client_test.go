package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/clienttest"
	"raftlab/internal/dial"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// outcome is the result of a run of the program.
type outcome struct {
	code           int
	stdout, stderr string
}

// raftkv runs the program in this process.
func raftkv(ctx context.Context, stdin string, args ...string) outcome {
	var stdout, stderr bytes.Buffer
	code := run(ctx, args, strings.NewReader(stdin), &stdout, &stderr)
	return outcome{code, stdout.String(), stderr.String()}
}

func TestClientCommands(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	t.Setenv("RAFTKV_ENDPOINTS", cluster.Node(2).Address+","+cluster.Node(1).Address)
	steps := []struct {
		args  []string
		stdin string
		want  outcome
	}{
		{args: []string{"get", "a"}, want: outcome{exitNoKey, "", "raftkv: no such key: a\n"}},
		{args: []string{"put", "a", "hello"}, want: outcome{0, "version 1, revision 2, index N\n", ""}},
		{args: []string{"get", "a"}, want: outcome{0, "hello", ""}},
		{args: []string{"get", "a", "--read", "stale"}, want: outcome{0, "hello", ""}},
		{args: []string{"get", "a", "--read=lease"}, want: outcome{0, "hello", ""}},
		{args: []string{"scan", "a", "--read", "follower"}, want: outcome{0, "a\thello\n# keys: 1, crc32: 6b03ab1c\n", ""}},
		{args: []string{"put", "a", "-"}, stdin: "from\x00stdin\n", want: outcome{0, "version 2, revision 3, index N\n", ""}},
		{args: []string{"get", "a"}, want: outcome{0, "from\x00stdin\n", ""}},
		{args: []string{"put", "--", "dash", "-5"}, want: outcome{0, "version 1, revision 4, index N\n", ""}},
		{
			args: []string{"cas", "a", "--expect", "other", "x"},
			want: outcome{exitMismatch, "from\x00stdin\n", "raftkv: mismatch: a has a different value, version 2\n"},
		},
		{
			args: []string{"cas", "a", "--expect-absent", "x"},
			want: outcome{exitMismatch, "from\x00stdin\n", "raftkv: mismatch: a has a different value, version 2\n"},
		},
		{
			args: []string{"cas", "gone", "--expect", "", "x"},
			want: outcome{exitMismatch, "", "raftkv: mismatch: gone does not exist\n"},
		},
		{
			args:  []string{"cas", "a", "--expect", "from\x00stdin\n", "-"},
			stdin: "new",
			want:  outcome{0, "version 3, revision 5, index N\n", ""},
		},
		{args: []string{"cas", "b", "--expect-absent", "1"}, want: outcome{0, "version 1, revision 6, index N\n", ""}},
		{args: []string{"scan", ""}, want: outcome{0, "a\tnew\nb\t1\ndash\t-5\n# keys: 3, crc32: 2c657e2e\n", ""}},
		{args: []string{"scan", "", "--limit", "2"}, want: outcome{0, "a\tnew\nb\t1\n# keys: 2, crc32: 8902afdb\n", ""}},
		{args: []string{"scan", "d"}, want: outcome{0, "dash\t-5\n# keys: 1, crc32: 37cfc40b\n", ""}},
		{args: []string{"scan", "none"}, want: outcome{0, "# keys: 0, crc32: 00000000\n", ""}},
		{args: []string{"del", "b"}, want: outcome{0, "deleted, revision 7, index N\n", ""}},
		{args: []string{"del", "b"}, want: outcome{0, "not found, revision 7, index N\n", ""}},
		{args: []string{"put", "y z", "a\tb"}, want: outcome{0, "version 1, revision 8, index N\n", ""}},
		{args: []string{"scan", "y"}, want: outcome{0, "y z\t\"a\\tb\"\n# keys: 1, crc32: 5577dd11\n", ""}},
		{args: []string{"cluster", "init"}, want: outcome{0, "node 2: cluster ID created\n", ""}},
		{
			args: []string{"cluster", "transfer-leadership", "--to", "3"},
			want: outcome{0, "node 3 is the leader in term 4\n", ""},
		},
	}
	for _, step := range steps {
		got := raftkv(t.Context(), step.stdin, step.args...)
		got.stdout = regexp.MustCompile(`index \d+\n`).ReplaceAllString(got.stdout, "index N\n")
		got.stdout = regexp.MustCompile(`cluster [0-9a-f]{16}`).ReplaceAllString(got.stdout, "cluster ID")
		assert.Equal(t, step.want, got, "raftkv %q", step.args)
	}
}

func TestClientCommandsJSON(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	t.Setenv("RAFTKV_ENDPOINTS", cluster.Node(1).Address)
	for _, step := range []struct {
		code int
		args []string
		want string // expected fields in JSON
	}{
		{0, []string{"put", "a", "hello"}, `{"version":"1","mod_revision":"2"}`},
		{0, []string{"get", "a"}, `{"found":true,"value":"aGVsbG8="}`},
		{exitNoKey, []string{"get", "gone"}, `{"found":false,"value":""}`},
		{exitMismatch, []string{"cas", "a", "--expect", "x", "y"}, `{"succeeded":false,"found":true,"value":"aGVsbG8="}`},
		{0, []string{"del", "gone"}, `{"deleted":false}`},
		{0, []string{"cluster", "init"}, `{"created":true,"node_id":"1"}`},
		{0, []string{"cluster", "status"}, `{"node_id":"1","leader_id":"1","term":"3"}`},
	} {
		got := raftkv(t.Context(), "", append(step.args, "-o", "json")...)
		var have, want map[string]any
		require.NoError(t, json.Unmarshal([]byte(got.stdout), &have), "%q printed %q", step.args, got.stdout)
		require.NoError(t, json.Unmarshal([]byte(step.want), &want))
		assert.Subset(t, have, want, "%q", step.args)
		assert.Equal(t, step.code, got.code, "%q", step.args)
		assert.Equal(t, 1, strings.Count(got.stdout, "\n"), "one line of %q", got.stdout)
	}
}

// Invalid usage is reported on one line that names the cause.
func TestClientUsage(t *testing.T) {
	for command, wantErr := range map[string]string{
		"put k":                       "accepts 2 arg(s), received 1; usage: raftkv put KEY VALUE",
		"get k --attempt-timeout -1s": "attempt-timeout=-1s must not be negative",
		"get k --attempt-timeout 10s": "attempt-timeout=10s must be less than timeout=10s",
		"cluster remove-node --id 2 --attempt-timeout 1s": "unknown flag --attempt-timeout (did you mean --timeout?)",
		"get k --exactly-once":                            "unknown flag --exactly-once",
		"get k --nosuch":                                  "--nosuch",
		"cas k v":                                         "expect",
		"cas k v --expect x --expect-absent":              "expect",
		"scan k --limit -1":                               `limit="-1" is not a whole number from 0 to 4294967295`,
		"cas k v --expect-absent=maybe":                   `expect-absent="maybe" is not true or false`,
		"get k --read dirty":                              `read="dirty" is not one of linearizable, lease, follower, stale`,
		"scan k --read=":                                  `read="" is not one of linearizable, lease, follower, stale`,
		"get k --endpoints 127.0.0.1:99999":               `endpoint="127.0.0.1:99999" has a port outside 1 to 65535`,
		"get k --endpoints localhost":                     `endpoint="localhost" is not host:port`,
		"get k --endpoints=":                              "no endpoints",
		"cluster remove-node":                             "id",
		"cluster change-membership --voters 1,1":          "ID 1 occurs twice",
		"cluster change-membership --voters 1,b":          `"b"`,
		"cluster status --watch -o json":                  "--watch only prints text",
		"get k -o yaml":                                   "yaml",
		"cluster explode":                                 "explode",
	} {
		got := raftkv(t.Context(), "", strings.Fields(command)...)
		assert.EqualValues(t, exitUsage, got.code, command)
		assert.Contains(t, got.stderr, wantErr, command)
		assert.Equal(t, 1, strings.Count(got.stderr, "\n"), got.stderr)
		assert.Empty(t, got.stdout, command)
	}
}

// Each kind of failure has its exit code and one line that names the cause.
func TestClientExitCodes(t *testing.T) {
	testutil.SkipIfShort(t)
	reject := func(code codes.Code, message string) clienttest.Step {
		return clienttest.Step{Err: clienttest.Rejection(code, message)}
	}
	hang := clienttest.Step{Delay: time.Minute}
	// The cases mostly wait, so they all run concurrently, regardless of the number of cores.
	var cases sync.WaitGroup
	defer cases.Wait()
	for name, tc := range map[string]struct {
		method  string
		step    clienttest.Step
		args    string
		code    int
		wantErr string
	}{
		"invalid": {
			clienttest.Put, reject(codes.InvalidArgument, "key is empty"), "put '' v", exitUsage, "key is empty",
		},
		"retried":          {clienttest.Put, reject(codes.Unavailable, "stopping"), "put k v", exitOK, ""},
		"write timed out":  {clienttest.Put, hang, "put k v --timeout 3s", exitUnknown, "outcome unknown"},
		"delete timed out": {clienttest.Delete, hang, "del k --timeout 3s", exitUnknown, "outcome unknown"},
		"cas timed out": {
			clienttest.CompareAndSwap, hang, "cas k --expect a b --timeout 3s", exitUnknown, "outcome unknown",
		},
		"leadership lost": {
			clienttest.Put,
			clienttest.Step{Err: clienttest.UnknownOutcome(codes.Unavailable, "leadership lost")},
			"put k v",
			exitUnknown, "leadership lost",
		},
		"read timed out":   {clienttest.Get, hang, "get k --timeout 100ms", exitFailure, "DeadlineExceeded"},
		"scan timed out":   {clienttest.Scan, hang, "scan '' --timeout 100ms", exitFailure, "(--timeout is 100ms)"},
		"status timed out": {clienttest.Status, hang, "cluster status --timeout 100ms", exitFailure, "DeadlineExceeded"},
		"membership timed out": {
			clienttest.ChangeMembership, hang, "cluster change-membership --voters 1 --timeout 3s", exitUnknown,
			"outcome unknown",
		},
		"membership rejected": {
			clienttest.ChangeMembership, reject(codes.FailedPrecondition, "node 9 is unknown"),
			"cluster change-membership --voters 9", exitFailure, "node 9 is unknown",
		},
		"init rejected": {
			clienttest.Init, reject(codes.FailedPrecondition, "node 1 is in another cluster"), "cluster init", exitFailure,
			"another cluster",
		},
		"nothing listening": {
			"",
			clienttest.Step{},
			"put k v --endpoints 127.0.0.1:1 --timeout 3s", exitFailure,
			"127.0.0.1:1: connect: connection refused (start a node with raftkv serve;",
		},
		"no node responds": {
			"",
			clienttest.Step{},
			"get k --endpoints 127.0.0.1:1,127.0.0.1:2 --timeout 1m", exitFailure,
			"connect: connection refused (start a node with raftkv serve;",
		},
		"no such file": {
			"", clienttest.Step{}, "load " + filepath.Join(t.TempDir(), "none"), exitFailure, "no such file",
		},
		"nothing to load": {
			"", clienttest.Step{}, "load " + os.DevNull, exitFailure, "trailer with the number of keys is missing",
		},
		"retries timed out": {clienttest.Put, hang, "put k v --exactly-once --timeout 3s", exitUnknown, "outcome unknown"},
		"no session": {
			clienttest.OpenSession, hang, "put k v --exactly-once --timeout 100ms", exitFailure, "OpenSession: DeadlineExceeded",
		},
	} {
		test := func(t *testing.T) {
			cluster := clienttest.Start(t, 1)
			if tc.method != "" {
				cluster.Node(1).Script(tc.method, tc.step)
			}
			args := strings.Split(strings.ReplaceAll(tc.args, "''", ""), " ") // '' is an empty argument
			if !slices.Contains(args, "--endpoints") {
				args = append(args, "--endpoints", cluster.Node(1).Address)
			}
			got := raftkv(t.Context(), "", args...)
			assert.Equal(t, tc.code, got.code, "stderr: %q", got.stderr)
			assert.Contains(t, got.stderr, tc.wantErr)
			if lines := strings.Count(got.stderr, "\n"); tc.code != exitOK && lines != 1 {
				t.Errorf("%d lines on stderr: %q", lines, got.stderr)
			}
			if tc.code != exitOK && got.stdout != "" {
				t.Errorf("stdout %q", got.stdout)
			}
		}
		cases.Go(func() { t.Run(name, test) })
	}
}

func TestFrozenNodeNeedsNoStarting(t *testing.T) {
	unreachable := &client.Error{Unreachable: true}
	assert.ErrorContains(t, new(globalOptions).annotateError(unreachable), "start a node")
	frozen := fmt.Errorf("%s: %w", dial.FrozenNode, unreachable)
	assert.Equal(t, frozen, new(globalOptions).annotateError(frozen))
}

// With --exactly-once, each write is applied once even if responses are lost, and no session is
// left open.
func TestExactlyOnce(t *testing.T) {
	for _, c := range []struct {
		method string
		args   []string
		want   string
	}{
		{clienttest.Put, []string{"put", "k", "v"}, "version 2, revision 3, "},
		{clienttest.CompareAndSwap, []string{"cas", "k", "--expect", "before", "v"}, "version 2, revision 3, "},
		{clienttest.Delete, []string{"del", "k"}, "deleted, revision 3, "},
	} {
		cluster := clienttest.Start(t, 1)
		raftkv(t.Context(), "", "put", "k", "before", "--endpoints", cluster.Node(1).Address)
		lost := clienttest.Step{Err: clienttest.UnknownOutcome(codes.Unavailable, "leadership lost"), Apply: true}
		cluster.Node(1).Script(c.method, lost, lost)
		got := raftkv(t.Context(), "", append(c.args, "--exactly-once", "--endpoints", cluster.Node(1).Address)...)
		assert.Equal(t, exitOK, got.code, "%q: %+v", c.args, got)
		assert.Contains(t, got.stdout, c.want, "%q", c.args)
		assert.Equal(t, 1, cluster.Node(1).CallCount("CloseSession"), c.args)
	}
}

// A write that may have been applied is repeated until a node is available again.
func TestExactlyOnceOutlastsARestart(t *testing.T) {
	testutil.SkipIfShort(t)
	cluster := clienttest.Start(t, 1)
	node := cluster.Node(1)
	restarted := make(chan struct{})
	node.Script(clienttest.Put, clienttest.Step{
		Apply: true,
		Err:   clienttest.UnknownOutcome(codes.Unavailable, "stopping"),
		Before: func() {
			go func() {
				node.Stop()
				time.Sleep(unreachableTimeout + 500*time.Millisecond)
				node.Restart()
				close(restarted)
			}()
		},
	})
	got := raftkv(t.Context(), "", "put", "k", "v", "--exactly-once", "--timeout", "30s", "--endpoints", node.Address)
	<-restarted
	assert.Equal(t, exitOK, got.code)
	assert.EqualValues(t, 1, cluster.WriteCount("k"))
}

// With --attempt-timeout, a command fails over from a node that doesn't respond.
func TestAttemptTimeout(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, c := range []struct {
		method string // the RPC that hangs
		args   []string
	}{
		{clienttest.Get, []string{"get", "k"}},
		{clienttest.Scan, []string{"scan", ""}},
		{clienttest.Status, []string{"cluster", "status"}},
		{clienttest.OpenSession, []string{"put", "k", "v", "--exactly-once"}},
		{clienttest.Put, []string{"put", "k", "v", "--exactly-once"}},
	} {
		cluster := clienttest.Start(t, 2)
		require.Equal(t, exitOK, raftkv(t.Context(), "", "put", "k", "v", "--endpoints", cluster.Node(1).Address).code)
		cluster.Node(1).Script(c.method, clienttest.Step{Delay: time.Minute, Before: func() { cluster.SetLeader(2) }})
		got := raftkv(t.Context(), "",
			append(c.args, "--attempt-timeout", "500ms", "--endpoints", strings.Join(cluster.Addresses(), ","))...)
		assert.EqualValues(t, exitOK, got.code, "%q: %+v", c.args, got)
	}
}

func TestInterrupted(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	ctx, cancel := context.WithCancel(t.Context())
	cluster.Node(1).Script(clienttest.Put, clienttest.Step{Before: cancel, Delay: time.Minute})
	got := raftkv(ctx, "", "put", "k", "v", "--endpoints", cluster.Node(1).Address)
	assert.EqualValues(t, exitUnknown, got.code, "%+v", got)
}

// A command can be interrupted while it is blocked on a terminal or pipe.
func TestTimeoutWhileReadingStdin(t *testing.T) {
	endpoint := clienttest.Start(t, 1).Node(1).Address
	for _, command := range []string{"put k -", "cas k --expect-absent -", "load -"} {
		stdin, stdinWriter := io.Pipe()
		code := make(chan int, 1)
		go func() {
			args := append(strings.Fields(command), "--endpoints", endpoint, "--timeout", "100ms")
			code <- run(t.Context(), args, stdin, io.Discard, io.Discard)
		}()
		select {
		case got := <-code:
			assert.EqualValues(t, exitFailure, got, "%s: exit %d", command, got)
		case <-time.After(time.Minute):
			t.Fatalf("%s goes on", command)
		}
		_ = stdinWriter.Close()
	}
}

// Exit code 1 means that nothing was written, so a failure to print the response must not cause it.
func TestResponseCannotBePrinted(t *testing.T) {
	endpoint := clienttest.Start(t, 1).Node(1).Address
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip(err)
	}
	defer func() { _ = full.Close() }()
	for _, c := range []struct {
		command string
		code    int
	}{
		{"put k v", exitUnknown},
		{"cas k --expect v w", exitUnknown},
		{"cas k --expect v w", exitFailure}, // a mismatch writes nothing
		{"del k", exitUnknown},
	} {
		args := append(strings.Fields(c.command), "--endpoints", endpoint)
		code := run(t.Context(), args, strings.NewReader(""), full, io.Discard)
		assert.Equal(t, c.code, code, "%s: exit %d", c.command, code)
	}
}

func TestPrintStatus(t *testing.T) {
	members := &kvv1.Membership{
		Voters: []uint64{1, 2}, VotersOutgoing: []uint64{1, 3}, Learners: []uint64{4}, RemovedIds: []uint64{5},
	}
	for id := range uint64(4) {
		members.Nodes = append(members.Nodes, &kvv1.Member{Id: id + 1, Address: fmt.Sprint("10.0.0.", id+1, ":21001")})
	}
	leader := &clusterv1.StatusResponse{
		NodeId: 1, ClusterId: 0xfeedbeef, Term: 7, LeaderId: 1, LogLastIndex: 120033, Membership: members,
		Role: clusterv1.Role_ROLE_LEADER,
		Progress: []*clusterv1.PeerProgress{
			{Id: 2, MatchIndex: 120033}, {Id: 3, MatchIndex: 120032, RecentActive: true}, {Id: 4, MatchIndex: 10}, {Id: 6},
		},
		Transport: []*clusterv1.PeerTransport{
			{Id: 2, Problem: "of another build", Counters: map[string]uint64{"rejected": 1}},
			{Id: 3, Problem: "message too large: 2048 bytes exceed the limit of 1024"},
			{Id: 4, Problem: "connection refused"},
			{Id: 5, Problem: "it was removed"},
			{Id: 6, PeerAddress: "10.0.0.6:22001"},
		},
		Counters:       map[string]uint64{"append_nanos": 2e9, "client_rejecting": 1, "admission_rejecting": 1},
		WriteRejection: "memory is full",
	}
	running := statuses{
		2: {Counters: map[string]uint64{"wal_recent_fsync_nanos": 410_000}},
		3: {Counters: map[string]uint64{"wal_recent_fsync_nanos": 80_300_000}},
		6: {},
	}
	for _, test := range []struct {
		st   *clusterv1.StatusResponse
		want string
	}{
		{leader, "cluster 00000000feedbeef: node 1 is the leader in term 7\n" +
			"  node 1  voter    10.0.0.1:21001  leader\n" +
			"  node 2  voter    10.0.0.2:21001  0 entries behind  fsync 0.41 ms\n" +
			"  node 3  voter    10.0.0.3:21001  1 entry behind    fsync 80.30 ms\n" +
			"  node 4  learner  10.0.0.4:21001  unreachable\n" +
			"! node 1: rejects all writes except deletes, because memory is full\n" +
			"! node 1: rejects some calls, because requests and responses in flight exceed their share of memory-limit: " +
			"make fewer calls at a time, check that clients read their responses, or raise memory-limit\n" +
			"! node 1: rejects some calls, because the operations in flight are too many or exceed admission-bytes: " +
			"make fewer calls at a time, or raise admission-bytes if they are large\n" +
			"! node 1: the disk is slow: a WAL append takes 2s. Reduce the load on the disk, or replace the node\n" +
			"! node 2: of another build\n" +
			"! node 3: message too large: 2048 bytes exceed the limit of 1024\n" +
			"! node 4: connection refused. Restart it, or replace it if its data is lost\n" +
			"! node 6: no response. It is running, so check that the other nodes can reach 10.0.0.6:22001\n"},
		{&clusterv1.StatusResponse{NodeId: 3}, "node 3 is not in a cluster yet: use raftkv cluster init or add-learner\n"},
		{
			&clusterv1.StatusResponse{NodeId: 3, ClusterId: 1},
			"cluster 0000000000000001: node 3 has an empty log and is waiting for a leader. If that is true of all nodes, " +
				"their data is lost: delete their data directories\n",
		},
		{
			&clusterv1.StatusResponse{NodeId: 3, ClusterId: 1, Membership: &kvv1.Membership{Voters: []uint64{1, 2, 3}}},
			"cluster 0000000000000001: no leader: a quorum of nodes 1,2,3 must be running and able to reach each other. " +
				"If their data is lost, export what is left (raftkv scan \"\" --read stale --endpoints ) and load it into a " +
				"new cluster\n",
		},
	} {
		var got bytes.Buffer
		require.NoError(t, printStatus(&got, test.st, running, nodeProblems(test.st)))
		assert.Equal(t, test.want, got.String())
	}
}

// Node 2 has only just been killed, and node 3 has frozen so recently that the leader has not noticed.
func TestStatusRowOfUnreachableNode(t *testing.T) {
	leader := &clusterv1.StatusResponse{
		NodeId: 1, LeaderId: 1, LogLastIndex: 13,
		Membership: &kvv1.Membership{Nodes: []*kvv1.Member{{Id: 2, Address: "b:1"}, {Id: 3, Address: "c:1"}}},
		Progress:   []*clusterv1.PeerProgress{{Id: 2, RecentActive: true}, {Id: 3, RecentActive: true}},
		Transport:  []*clusterv1.PeerTransport{{Id: 2, Counters: map[string]uint64{"link_broken": 1}}},
	}
	var got bytes.Buffer
	require.NoError(t, printStatus(&got, leader, statuses{1: leader}, nil))
	assert.Contains(t, got.String(), "b:1  unreachable\n")
	assert.Contains(t, got.String(), "c:1  unreachable from this host\n")
}

// status tries the endpoints until one responds.
func TestStatusTriesEachEndpoint(t *testing.T) {
	cluster := clienttest.Start(t, 2)
	cluster.Node(1).Script(clienttest.Status, clienttest.Step{Err: status.Error(codes.Unavailable, "stopping")})
	got := raftkv(t.Context(), "", "cluster", "status", "--endpoints", strings.Join(cluster.Addresses(), ","))
	require.EqualValues(t, exitOK, got.code, "%+v", got)
	require.Contains(t, got.stdout, "node 1 is the leader", "%+v", got)
	require.Equal(t, 1, cluster.Node(2).CallCount(clienttest.Status), "%+v", got)
}

// status reports the problems of all members, whichever one it queries first.
func TestStatusAsksAllMembers(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	cluster.Node(2).Problem = "its disk is gone"
	got := raftkv(t.Context(), "", "cluster", "status", "--endpoints", cluster.Node(3).Address)
	require.Contains(t, got.stdout, "! node 2: its disk is gone\n", "%+v", got)
}

// Commands work through forwarded ports, even though the nodes' advertised addresses are
// unreachable.
func TestForwardedPorts(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	ports := cluster.Addresses()
	cluster.SetLeader(3)
	for id := range uint64(3) {
		cluster.Node(id + 1).Address = "127.0.0.1:1"
	}
	got := raftkv(t.Context(), "", "put", "k", "v", "--endpoints", strings.Join(ports, ","))
	require.EqualValues(t, exitOK, got.code, "%+v", got)

	advertised := cluster.Node(3).Address
	got = raftkv(t.Context(), "", "cluster", "status", "--endpoints", strings.Join(append(ports, advertised), ","))
	require.Contains(t, got.stdout, "node 3 is the leader")
	require.NotContains(t, got.stdout, "the leader is unreachable from this host")
}
