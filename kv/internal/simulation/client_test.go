package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
	"raftlab/internal/shaper"
	"raftlab/internal/timer"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// newClient returns a client that runs on host and has the given machines as endpoints.
func (s *simulation) newClient(host string, rng *rand.Rand, machines ...*machine) *client.Client {
	var endpoints []string
	for _, i := range rng.Perm(len(machines)) {
		endpoints = append(endpoints, machines[i].address())
	}
	c, err := client.New(client.Config{
		Endpoints:      endpoints,
		Unary:          rng.IntN(4) == 0,
		AttemptTimeout: time.Duration(rng.IntN(2)) * 2 * time.Second,
		DialOptions:    []grpc.DialOption{grpc.WithContextDialer(s.clientDialer(host))},
	})
	if err != nil {
		panic(err)
	}
	return c
}

// clientDialer returns the dialer of a client. For half of the seeds, every other host is distant, and so learns
// of each fault only after a delay.
func (s *simulation) clientDialer(host string) dial.Func {
	connect := s.net.Dialer(host)
	if isDistant := s.seed%13%2 == 0 && host[len(host)-1]%2 == 1; !isDistant {
		return connect
	}
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := connect(ctx, address)
		if err != nil {
			return nil, err
		}
		return shaper.Delay(conn, 20*time.Millisecond), nil
	}
}

// writer is the part of the API that a client and a session have in common.
type writer interface {
	Put(ctx context.Context, key, value []byte) (*kvv1.WriteResponse, error)
	Delete(ctx context.Context, key []byte) (*kvv1.DeleteResponse, error)
	CompareAndSwap(ctx context.Context, req *kvv1.CompareAndSwapRequest) (*kvv1.CompareAndSwapResponse, error)
}

// user is a closed-loop client: it runs one random operation at a time and records its result.
type user struct {
	s           *simulation
	name        string
	rng         *rand.Rand
	client      *client.Client
	writer      writer
	lastSeen    map[string]string // the last value that the user saw for each key
	lastSuccess time.Duration     // start of the last successful operation; guarded by simulation.mu
}

// newUser returns a user whose endpoints are the machines that exist right now.
func (s *simulation) newUser(number int) *user {
	u := &user{
		s:        s,
		name:     fmt.Sprintf("127.0.2.%d", number),
		rng:      rand.New(rand.NewPCG(s.seed, 1000+uint64(number))),
		lastSeen: map[string]string{},
	}
	u.client = s.newClient(u.name, u.rng, s.allMachines()...)
	u.writer = u.client
	s.users = append(s.users, u)
	return u
}

// run runs operations until ctx is done, and waits for the last one to complete. A third of the
// users write through a session.
func (u *user) run(ctx context.Context) {
	defer u.client.Close() //nolint:errcheck // always nil
	for needsSession := u.rng.IntN(3) == 0; needsSession && ctx.Err() == nil; {
		attemptCtx, cancel := context.WithTimeout(ctx, 5*time.Second)
		if session, err := u.client.OpenSession(attemptCtx, 0); err == nil {
			u.writer = session
			needsSession = false
		}
		cancel()
	}
	for count := 0; ctx.Err() == nil; count++ {
		timeout := time.Duration(1+u.rng.IntN(10)) * time.Second
		if u.s.rollingRestartSince.Load() > 0 {
			timeout = 10 * time.Second
		}
		attemptCtx, cancel := context.WithTimeout(context.Background(), timeout)
		mode := client.ReadMode(u.rng.IntN(3))
		if mode == client.ReadLease && u.s.leaseReadsPaused.Load() {
			mode = client.ReadLinearizable
		}
		if u.rng.IntN(20) == 0 {
			_ = u.scan(attemptCtx, mode)
		} else {
			u.runOperation(attemptCtx, fmt.Sprintf("%s.%d", u.name, count), mode)
		}
		cancel()
		_ = timer.Sleep(ctx, time.Duration(u.rng.Int64N(int64(u.s.maxThinkTime))))
	}
}

// runOperation runs one random operation. If that is a write, it uses the given unique value.
func (u *user) runOperation(ctx context.Context, value string, mode client.ReadMode) {
	o := operation{
		client: u.name,
		key:    fmt.Sprint("k", u.rng.IntN(u.s.keys)),
		value:  absent,
		got:    absent,
		call:   u.s.now(),
	}
	o.expect = u.lastSeen[o.key]
	if o.expect == "" {
		o.expect = absent
	}
	if u.rng.IntN(u.s.largeValueOdds) == 0 {
		value += strings.Repeat("x", u.rng.IntN(u.s.maxValueSize))
	}
	var err error
	var r interface{ GetRevision() uint64 }
	switch p := u.rng.IntN(100); {
	case p < 35:
		o.kind = put
		o.value = value
		r, err = u.writer.Put(ctx, []byte(o.key), []byte(value))
	case p < 60:
		o.kind = swap
		o.value = value
		req := &kvv1.CompareAndSwapRequest{Key: []byte(o.key), Value: []byte(value), ExpectAbsent: o.expect == absent}
		if !req.GetExpectAbsent() {
			req.Expect = []byte(o.expect)
		}
		r, err = u.writer.CompareAndSwap(ctx, req)
	case p < 65:
		o.kind = del
		r, err = u.writer.Delete(ctx, []byte(o.key))
	default:
		o.kind = get
		r, err = u.client.Get(ctx, []byte(o.key), mode)
	}
	o.setResult(r)
	u.record(o, err)
	switch {
	case err != nil:
	case o.kind == put || (o.kind == swap && o.ok):
		u.lastSeen[o.key] = o.value
	case o.kind != del && o.got != omitted:
		u.lastSeen[o.key] = o.got
	}
}

// newPinnedUser returns a user that calls only one machine. The caller must close its client.
func (s *simulation) newPinnedUser(m *machine) *user {
	u := &user{s: s, name: "127.0.3.1"}
	var err error
	u.client, err = client.New(client.Config{
		Endpoints:     []string{m.address()},
		EndpointsOnly: true,
		DialOptions:   []grpc.DialOption{grpc.WithContextDialer(s.net.Dialer(u.name))},
	})
	if err != nil {
		panic(err)
	}
	return u
}

// putFirstKey writes k0 and records the result.
func (u *user) putFirstKey(ctx context.Context, value string) operation {
	o := operation{client: u.name + "/put", kind: put, key: "k0", value: value, got: absent, call: u.s.now()}
	r, err := u.client.Put(ctx, []byte(o.key), []byte(value))
	o.setResult(r)
	return u.record(o, err)
}

// getFirstKey reads k0 and records the result.
func (u *user) getFirstKey(ctx context.Context, mode client.ReadMode) operation {
	o := operation{client: u.name + "/get", kind: get, key: "k0", value: absent, got: absent, call: u.s.now()}
	r, err := u.client.Get(ctx, []byte(o.key), mode)
	o.setResult(r)
	return u.record(o, err)
}

// repeatAt sends lease reads or puts of one key to one machine until ctx is done.
func (s *simulation) repeatAt(ctx context.Context, m *machine, kind string) {
	u := s.newPinnedUser(m)
	defer u.client.Close() //nolint:errcheck // always nil
	for count := 0; timer.Sleep(ctx, 50*time.Millisecond) == nil; count++ {
		if kind == put {
			u.putFirstKey(ctx, fmt.Sprintf("%s.%d", u.name, count))
		} else {
			u.getFirstKey(ctx, client.ReadLease)
		}
	}
}

// record adds an operation to the history, unless it definitely had no effect. It returns the
// completed operation.
func (u *user) record(o operation, err error) operation {
	s := u.s
	o.returned = s.now()
	o.unknown = err != nil
	s.logf("%v %v", o, err)

	restartSince := time.Duration(s.rollingRestartSince.Load())
	duringRestart := restartSince > 0 && o.call > restartSince
	if duringRestart && err != nil && status.Code(err) != codes.InvalidArgument {
		s.failf("an operation of %s failed during a rolling restart: %s %s: %v", u.name, o.kind, o.key, err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		u.lastSuccess = max(u.lastSuccess, o.call)
	}
	if err == nil || (o.kind != get && client.Applied(err) != kvv1.Applied_APPLIED_NO) {
		s.history = append(s.history, o)
	}
	return o
}

// scan reads all keys with one scan, and records a get for each of them.
func (u *user) scan(ctx context.Context, mode client.ReadMode) error {
	start := u.s.now()
	found := map[string]*kvv1.KeyValue{}
	for item, err := range u.client.Scan(ctx, &kvv1.ScanRequest{Prefix: []byte("k"), Limit: 2}, mode) {
		if err != nil {
			return err
		}
		found[string(item.GetKey())] = item
	}
	for i := range u.s.keys {
		o := operation{client: u.name, kind: get, key: fmt.Sprint("k", i), value: absent, got: absent, call: start}
		if item := found[o.key]; item != nil {
			o.got = string(item.GetValue())
			o.version = item.GetVersion()
		}
		u.record(o, nil)
	}
	return nil
}
