package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// newClient returns a client on a host of its own. It knows the given machines.
func (s *simulation) newClient(host string, rng *rand.Rand, machines ...*machine) *client.Client {
	var endpoints []string
	for _, i := range rng.Perm(len(machines)) {
		endpoints = append(endpoints, machines[i].address())
	}
	c, err := client.New(client.Config{
		Endpoints: endpoints, Unary: rng.IntN(4) == 0, AttemptTimeout: time.Duration(rng.IntN(2)) * 2 * time.Second,
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(s.net.Dialer(host))},
	})
	if err != nil {
		panic(err)
	}
	return c
}

// writer is a client or a session.
type writer interface {
	Put(ctx context.Context, key, value []byte) (*kvv1.WriteResponse, error)
	Delete(ctx context.Context, key []byte) (*kvv1.DeleteResponse, error)
	CompareAndSwap(ctx context.Context, req *kvv1.CompareAndSwapRequest) (*kvv1.CompareAndSwapResponse, error)
}

// user makes one operation after the other.
type user struct {
	s           *simulation
	name        string
	rng         *rand.Rand
	client      *client.Client
	writer      writer
	lastSeen    map[string]string // last values that it knows
	lastSuccess time.Duration     // begin of the last operation that succeeded; simulation.mu guards it
}

// newUser returns a user who knows only the machines that are there.
func (s *simulation) newUser(number int) *user {
	u := &user{
		s: s, name: fmt.Sprintf("127.0.2.%d", number), rng: rand.New(rand.NewPCG(s.seed, 1000+uint64(number))),
		lastSeen: map[string]string{},
	}
	u.client = s.newClient(u.name, u.rng, s.allMachines()...)
	u.writer = u.client
	s.users = append(s.users, u)
	return u
}

// run makes operations until ctx ends, and returns after the answer to the last one.
func (u *user) run(ctx context.Context) {
	defer u.client.Close() //nolint:errcheck // always nil
	for wants := u.rng.IntN(3) == 0; wants && ctx.Err() == nil; {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		if session, err := u.client.OpenSession(attempt, 0); err == nil {
			u.writer, wants = session, false
		}
		cancel()
	}
	for count := 0; ctx.Err() == nil; count++ {
		timeout := time.Duration(1+u.rng.IntN(10)) * time.Second
		if u.s.rollingRestartSince.Load() > 0 {
			timeout = 10 * time.Second
		}
		attempt, cancel := context.WithTimeout(context.Background(), timeout)
		if how := client.ReadMode(u.rng.IntN(3)); u.rng.IntN(20) == 0 {
			_ = u.scan(attempt, how)
		} else {
			u.runOperation(attempt, fmt.Sprintf("%s.%d", u.name, count), how)
		}
		cancel()
		_ = testutil.Sleep(ctx, time.Duration(u.rng.Int64N(int64(u.s.maxThinkTime))))
	}
}

// runOperation makes one operation, perhaps with this new value.
func (u *user) runOperation(ctx context.Context, value string, how client.ReadMode) {
	o := operation{client: u.name, key: fmt.Sprint("k", u.rng.IntN(u.s.keys)), value: absent, got: absent, call: u.s.now()}
	if o.expect = u.lastSeen[o.key]; o.expect == "" {
		o.expect = absent
	}
	if u.rng.IntN(20) == 0 {
		value += strings.Repeat("x", u.rng.IntN(u.s.maxValueSize))
	}
	var err error
	var r interface{ GetRevision() uint64 }
	switch p := u.rng.IntN(100); {
	case p < 35:
		o.kind, o.value = put, value
		r, err = u.writer.Put(ctx, []byte(o.key), []byte(value))
	case p < 60:
		o.kind, o.value = swap, value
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
		r, err = u.client.Get(ctx, []byte(o.key), how)
	}
	o.setResult(r)
	u.record(o, err)
	switch {
	case err != nil:
	case o.kind == put || o.kind == swap && o.ok:
		u.lastSeen[o.key] = o.value
	case o.kind != del && o.got != omitted:
		u.lastSeen[o.key] = o.got
	}
}

// record adds an operation to the history, unless it certainly had no effect.
func (u *user) record(o operation, err error) {
	s := u.s
	o.returned, o.unknown = s.now(), err != nil
	s.logf("%v %v", o, err)
	if since := time.Duration(s.rollingRestartSince.Load()); since > 0 && o.call > since && err != nil && status.Code(err) != codes.InvalidArgument {
		s.failf("a planned stop disturbs %s: %s %s: %v", u.name, o.kind, o.key, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		u.lastSuccess = max(u.lastSuccess, o.call)
	}
	if err == nil || o.kind != get && client.Applied(err) != kvv1.Applied_APPLIED_NO {
		s.history = append(s.history, o)
	}
}

// scan reads all keys at once, and records a read of each.
func (u *user) scan(ctx context.Context, how client.ReadMode) error {
	began, found := u.s.now(), map[string]*kvv1.KeyValue{}
	for item, err := range u.client.Scan(ctx, &kvv1.ScanRequest{Prefix: []byte("k"), Limit: 2}, how) {
		if err != nil {
			return err
		}
		found[string(item.GetKey())] = item
	}
	for i := range u.s.keys {
		o := operation{client: u.name, kind: get, key: fmt.Sprint("k", i), value: absent, got: absent, call: began}
		if item := found[o.key]; item != nil {
			o.got, o.version = string(item.GetValue()), item.GetVersion()
		}
		u.record(o, nil)
	}
	return nil
}
