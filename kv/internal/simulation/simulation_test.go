// Package simulation runs whole clusters in one process and in virtual time: complete nodes with their disks, the
// network between them, users and an administrator. A seed decides about all faults.
//
//	RAFTLAB_SEED=7 go test -count=1 -v ./kv/internal/simulation     # one simulation, with all events
//	RAFTLAB_SIMULATE=10m go test -timeout 0 ./kv/internal/simulation # new ones for ten minutes
//
// It does not decide when goroutines run. So a rare failure may take several attempts.
package simulation

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

func TestSimulation(t *testing.T) {
	if given := os.Getenv("RAFTLAB_SEED"); given != "" {
		seed, err := strconv.ParseUint(given, 10, 64)
		require.NoError(t, err)
		simulate(t, seed)
		return
	}
	for seed := range uint64(5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { simulate(t, seed) })
	}
	length, _ := time.ParseDuration(os.Getenv("RAFTLAB_SIMULATE"))
	for began := time.Now(); time.Since(began) < length; {
		seed := uint64(rand.Uint32())
		t.Run(fmt.Sprint(seed), func(t *testing.T) { simulate(t, seed) })
	}
}

func simulate(t *testing.T, seed uint64) {
	cryptotest.SetGlobalRandom(t, seed)
	// A channel of one bubble can't be used in another. Two collections empty all pools.
	runtime.GC()
	runtime.GC()
	s := &simulation{seed: seed, rng: rand.New(rand.NewPCG(seed, 0))}
	synctest.Test(t, func(*testing.T) {
		s.startTime = time.Now()
		s.run()
	})
	s.failures = append(s.failures, checkHistory(s.history)...)
	if len(s.failures) > 0 || os.Getenv("RAFTLAB_SEED") != "" {
		t.Log(strings.Join(s.events, "\n"))
	}
	for _, f := range s.failures {
		t.Errorf("%s\nrepeat it: RAFTLAB_SEED=%d go test -count=1 -v ./kv/internal/simulation", f, seed)
	}
}

// simulation is a cluster with its machines, network and users.
type simulation struct {
	seed      uint64
	rng       *rand.Rand // for the goroutine that decides
	startTime time.Time
	net       *testutil.Network
	users     []*user

	settings     map[string]string // of all nodes
	joinCount    int               // number of first members that make a cluster by themselves; 0 is none
	keys         int               // that the users share
	maxValueSize int               // value, in bytes
	maxThinkTime time.Duration     // the longest between two operations of a user

	rollingRestartSince atomic.Int64 // since when only planned stops happen, as in now; 0 is never

	mu           sync.Mutex
	machines     []*machine
	allocatedIDs uint64
	history      []operation
	events       []string
	failures     []string
}

func (s *simulation) now() time.Duration { return time.Since(s.startTime) }

func (s *simulation) allMachines() []*machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.machines)
}

// logf records an event.
func (s *simulation) logf(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, fmt.Sprintf("%9.4f ", s.now().Seconds())+fmt.Sprintf(format, args...))
}

// failf records a fault of the cluster. The run goes on.
func (s *simulation) failf(format string, args ...any) {
	s.logf("FAULT: "+format, args...)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = append(s.failures, fmt.Sprintf(format, args...))
}
