package labsim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// storeSettings are the settings of the simulated store.
type storeSettings struct {
	Build  string `setting:"build" values:"old,new" usage:"the program"`
	Cache  string `setting:"cache" values:"off,small,large" usage:"memory for values"`
	Shards int    `setting:"shards" min:"1" max:"64" usage:"parts of the store"`
}

// groundTruth is what the lab has to find out. Operations are served one after the other, each in an exponential time
// (M/M/1), so throughput and latencies are known exactly.
type groundTruth struct {
	Throughput        float64            // operations a second with the default values
	Deterministic     bool               // all operations take the same time (M/D/1)
	Effects           map[string]float64 // logarithms of what values do to the speed, by "cache=large" or "cache=large build=new"
	Spread            float64            // standard deviation of the speed's logarithm from start to start
	SlowStartFraction float64            // share of the starts that are half as fast
	RoundTrip         time.Duration      // round trip
	PeriodicStall     time.Duration      // it stops the store every 5 s
	DoublingKeys      float64            // of this number, an operation takes twice as long
	ErrorRate         float64            // share of operations that fail
	LosesWrites       string             // the value with which acknowledged writes get lost, such as "build=new"
	FailsToStart      string             // the value with which the store doesn't start
	HealsAfter        time.Duration      // from then on nothing gets lost; 0 for never

	PutDelay map[string]time.Duration // extra time of a put that holds up no other operation, by values
	GetDelay map[string]time.Duration // likewise
	PutsFail string                   // the value with which every put of the load fails
	Cold     string                   // the value with which the store is slow after each start
	// ColdSlowdown returns how many times as long an operation takes at an age of such a store.
	ColdSlowdown func(age time.Duration) float64
}

// matches reports whether settings have these values.
func (k *storeSettings) matches(values string) bool {
	for v := range strings.FieldsSeq(values) {
		name, value, _ := strings.Cut(v, "=")
		if s, _ := setting.Lookup(k, name); s.String() != value {
			return false
		}
	}
	return values != ""
}

// throughputOf returns the true throughput.
func (t *groundTruth) throughputOf(k *storeSettings) float64 {
	speed := t.Throughput
	for values, effect := range t.Effects {
		if k.matches(values) {
			speed *= math.Exp(effect)
		}
	}
	return speed
}

// simulation has the stores of one command.
type simulation struct {
	groundTruth
	random *rand.Rand
	begin  time.Time
	mu     sync.Mutex
	stores []*store
}

var current *simulation // of target sim

func init() {
	err := experiment.RegisterSystem(target.System{
		Name: "sim", Usage: "a simulated store", Settings: &storeSettings{"old", "off", 1},
		Start: func(_ context.Context, c target.Cluster) (*target.Servers, error) { return current.start(c) },
		Connect: func(_ context.Context, c target.Connection) (target.Client, error) {
			current.mu.Lock()
			defer current.mu.Unlock()
			i := slices.IndexFunc(current.stores, func(s *store) bool { return s.name == c.Endpoints[0] })
			return current.stores[i], nil
		},
	})
	if err != nil {
		panic(err)
	}
}

func (w *simulation) start(c target.Cluster) (*target.Servers, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	k := c.Settings.(*storeSettings)
	if k.matches(w.FailsToStart) {
		return nil, errors.New("it broke")
	}
	s := &store{
		simulation: w, name: fmt.Sprint("sim-", len(w.stores)), losesWrites: k.matches(w.LosesWrites), values: map[string][]byte{}, started: time.Now(),
		throughput: w.throughputOf(k) * math.Exp(w.Spread*w.random.NormFloat64()),
	}
	s.cold = k.matches(w.Cold)
	if w.random.Float64() < w.SlowStartFraction {
		s.throughput /= 2
	}
	s.putDelay = delayOf(w.PutDelay, k)
	s.getDelay = delayOf(w.GetDelay, k)
	s.putsFail = k.matches(w.PutsFail)
	w.stores = append(w.stores, s)
	return &target.Servers{Endpoints: []string{s.name}}, nil
}

// delayOf adds up the delays that apply to some settings.
func delayOf(delays map[string]time.Duration, k *storeSettings) (sum time.Duration) {
	for values, delay := range delays {
		if k.matches(values) {
			sum += delay
		}
	}
	return sum
}

// store is a running store, and its client.
type store struct {
	*simulation
	name        string
	throughput  float64
	losesWrites bool
	cold        bool
	started     time.Time
	idleAt      time.Time // when it can serve the next operation
	values      map[string][]byte

	putDelay, getDelay time.Duration
	putsFail           bool
	gets               int
}

// serve waits until an operation has been served, and applies it then.
func (s *store) serve(ctx context.Context, apply func()) error {
	s.mu.Lock()
	const every = 5 * time.Second
	t := time.Now().Add(s.RoundTrip / 2)
	if s.idleAt.Before(t) {
		s.idleAt = t
	}
	if since := s.idleAt.Sub(s.started) % every; since < s.PeriodicStall {
		s.idleAt = s.idleAt.Add(s.PeriodicStall - since)
	}
	took := 1 / s.throughput
	if !s.Deterministic {
		took *= s.random.ExpFloat64()
	}
	if s.cold {
		took *= s.ColdSlowdown(s.idleAt.Sub(s.started))
	}
	if s.DoublingKeys > 0 {
		took *= 1 + float64(len(s.values))/s.DoublingKeys
	}
	failed := s.random.Float64() < s.ErrorRate
	s.idleAt = s.idleAt.Add(time.Duration(took * float64(time.Second)))
	wait := time.NewTimer(time.Until(s.idleAt.Add(s.RoundTrip / 2)))
	s.mu.Unlock()
	defer wait.Stop()
	select {
	case <-wait.C:
	case <-ctx.Done():
		return ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if failed {
		return errors.New("it failed")
	}
	apply()
	return nil
}

func (s *store) Put(ctx context.Context, key, value []byte) error {
	s.mu.Lock()
	readOnly := s.putsFail && s.gets > 10 // so that the preload works
	s.mu.Unlock()
	if readOnly {
		return errors.New("it is read-only")
	}
	time.Sleep(s.putDelay)
	return s.serve(ctx, func() {
		if !s.losesWrites || s.HealsAfter > 0 && time.Since(s.begin) > s.HealsAfter || s.random.Float64() > 0.5 {
			s.values[string(key)] = bytes.Clone(value)
		}
	})
}

func (s *store) Get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	time.Sleep(s.getDelay)
	err = s.serve(ctx, func() {
		s.gets++
		value, found = s.values[string(key)]
	})
	return value, found, err
}

func (s *store) Close() error { return nil }
