package replica

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const (
	modelStep      = 50 * time.Microsecond // the resolution of time in batchModel
	modelWriteSize = 10
	// modelReturnTime is the longest time that a punctual client takes from a commit to its next write.
	modelReturnTime = 500 * time.Microsecond
)

// batchPhase is a period with a steady load and disk.
type batchPhase struct {
	duration time.Duration
	fsync    time.Duration // varies by 2%
	network  time.Duration // from the end of an fsync to the commit
	isPacing bool

	clients  int           // of a closed loop
	lateness time.Duration // each client takes up to this much longer to return
	rate     float64       // of an open loop, in writes per second
	isEven   bool          // whether the open loop has even instead of Poisson arrivals
}

// batchResult describes the writes that arrived during a phase.
type batchResult struct {
	latencies   []time.Duration
	proposals   int
	held        int // writes that were not proposed on arrival
	longestHold time.Duration
}

func (r batchResult) percentile(p int) time.Duration {
	return slices.Sorted(slices.Values(r.latencies))[(len(r.latencies)-1)*p/100]
}

// batchModel runs a batcher as the core does, but simulates the commits: a single disk with group
// commit stands for the cluster.
type batchModel struct {
	t       *testing.T
	cfg     Batching
	batcher batcher
	state   batchState
	wakeAt  time.Duration // when the batcher has asked to be called again

	phase   batchPhase
	index   int // of the phase
	results []batchResult

	// Each source of randomness is separate, so that all strategies get the same open loop.
	arrivalRNG, clientRNG, diskRNG *rand.Rand
	nextArrival                    time.Duration   // of the open loop
	clients                        int             // that have a write or will return
	returns                        []time.Duration // when the clients without a write send the next one

	inFlight  []modelEntry // oldest first
	diskUntil time.Duration
	lastFsync time.Duration
}

// modelEntry is a proposal. The Tag of its writes is their phase, and their Stream is 1 in a closed loop.
type modelEntry struct {
	writes              []Write
	durableAt, commitAt time.Duration // 0 until its fsync starts
	fsync               time.Duration
}

// runBatchModel runs the phases in order, waits for all writes, and returns a result for each phase.
func runBatchModel(t *testing.T, cfg Batching, phases ...batchPhase) []batchResult {
	t.Helper()
	m := &batchModel{
		t:          t,
		cfg:        cfg,
		batcher:    LookupBatching(cfg.Strategy).newBatcher(cfg),
		results:    make([]batchResult, len(phases)),
		arrivalRNG: rand.New(rand.NewPCG(1, 0)),
		clientRNG:  rand.New(rand.NewPCG(2, 0)),
		diskRNG:    rand.New(rand.NewPCG(3, 0)),
	}
	for m.index, m.phase = range phases {
		m.state.isPacing = m.phase.isPacing
		m.nextArrival = m.state.now
		for end := m.state.now + m.phase.duration; m.state.now < end; {
			m.step()
		}
	}
	m.phase.clients = 0
	m.phase.rate = 0
	for end := m.state.now + time.Minute; len(m.state.queue)+len(m.inFlight) > 0; m.step() {
		if m.state.now > end {
			t.Fatalf("%d writes remain queued, and %d in flight", len(m.state.queue), m.state.inFlight)
		}
	}
	return m.results
}

func (m *batchModel) step() {
	m.state.now += modelStep
	hasCommitted := m.commit()
	hasArrived := m.arrive()
	if hasCommitted || hasArrived || m.state.now >= m.wakeAt {
		m.propose()
	}
	m.startFsync()
}

func (m *batchModel) commit() (hasCommitted bool) {
	for len(m.inFlight) > 0 && m.inFlight[0].commitAt > 0 && m.inFlight[0].commitAt <= m.state.now {
		e := m.inFlight[0]
		m.inFlight = m.inFlight[1:]
		m.state.inFlight -= len(e.writes)
		m.state.fsync = min(e.fsync, m.lastFsync)
		m.lastFsync = e.fsync
		m.batcher.committed(m.state, committedEntry{writes: len(e.writes), networkTime: m.state.now - e.durableAt})
		for _, w := range e.writes {
			r := &m.results[w.Tag]
			r.latencies = append(r.latencies, m.state.now-w.arrivedAt)
			m.clients -= int(w.Stream)
		}
		hasCommitted = true
	}
	return hasCommitted
}

func (m *batchModel) arrive() (hasArrived bool) {
	add := func(stream uint64) {
		m.batcher.arrived(m.state, 1)
		m.state.queue = append(m.state.queue,
			Write{Tag: m.index, Stream: stream, size: modelWriteSize, arrivedAt: m.state.now})
		m.state.bytes += modelWriteSize
		hasArrived = true
	}
	for ; m.clients < m.phase.clients; m.clients++ {
		delay := time.Duration(1 + m.clientRNG.Int64N(int64(modelReturnTime+m.phase.lateness)))
		m.returns = append(m.returns, m.state.now+delay)
		slices.Sort(m.returns)
	}
	for ; len(m.returns) > 0 && m.returns[0] <= m.state.now; m.returns = m.returns[1:] {
		add(1)
	}
	for m.phase.rate > 0 && m.nextArrival <= m.state.now {
		add(0)
		gap := float64(time.Second) / m.phase.rate
		if !m.phase.isEven {
			gap *= m.arrivalRNG.ExpFloat64()
		}
		m.nextArrival += time.Duration(gap)
	}
	return hasArrived
}

func (m *batchModel) propose() {
	s := &m.state
	for len(s.queue) > 0 {
		n, wait := m.batcher.next(*s)
		switch {
		case n == 0 && wait <= 0:
			m.t.Fatalf("at %v, the queue would never be looked at again", s.now)
		case n == 0:
			m.wakeAt = s.now + wait
			return
		case n < 0 || n > min(len(s.queue), m.cfg.MaxCount, m.cfg.MaxBytes/modelWriteSize):
			m.t.Fatalf("at %v, a batch of %d out of %d writes violates %+v", s.now, n, len(s.queue), m.cfg)
		}
		m.results[s.queue[0].Tag].proposals++
		for _, w := range s.queue[:n] {
			if r := &m.results[w.Tag]; w.arrivedAt < s.now {
				r.held++
				r.longestHold = max(r.longestHold, s.now-w.arrivedAt)
			}
		}
		m.inFlight = append(m.inFlight, modelEntry{writes: s.queue[:n]})
		s.queue = s.queue[n:]
		s.bytes -= n * modelWriteSize
		s.inFlight += n
	}
}

// startFsync lets an idle disk write all entries that wait for it.
func (m *batchModel) startFsync() {
	waiting := len(m.inFlight)
	for m.state.now >= m.diskUntil && waiting > 0 && m.inFlight[waiting-1].commitAt == 0 {
		waiting--
	}
	if waiting == len(m.inFlight) {
		return
	}
	fsync := time.Duration(float64(m.phase.fsync) * (0.98 + 0.04*m.diskRNG.Float64()))
	m.diskUntil = m.state.now + fsync
	for i := range m.inFlight[waiting:] {
		e := &m.inFlight[waiting+i]
		e.fsync = fsync
		e.durableAt = m.diskUntil
		e.commitAt = m.diskUntil + m.phase.network
	}
}
