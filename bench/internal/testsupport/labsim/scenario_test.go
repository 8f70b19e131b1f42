package labsim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"raftlab/internal/simnet"
)

const (
	kiB = 1 << 10
	ms  = time.Millisecond

	// A simulation takes as long as its computing does, so these keep a scenario cheap.
	maxOpsPerS   = 300
	maxBytesPerS = 3e6
)

// scenario is a random run of raftkv in virtual time. The laws take their limits from here, and not
// from the settings that the run has recorded.
type scenario struct {
	nodes, clients int
	rate           float64 // 0 for a closed loop
	thinkTime      time.Duration
	readRatio      float64 // the share of gets; it is 0 or 1 only if there is no other operation
	readsAskQuorum bool
	readsAtLeader  bool
	// The values are incompressible. Without large values, largeSize is 0.
	minSize, maxSize, largeSize int
	largeRatio                  float64

	// These are 0 if the hardware has no such limit. Bandwidths are in bytes per second.
	linkBandwidth, nicBandwidth, diskBandwidth    float64
	clientDelay, linkDelay, linkJitter, diskDelay time.Duration
	hasWAL, fsyncsVary                            bool

	events []event
	flags  []string // of raftbench run
}

// event is a step of a scenario's script. No two events of a scenario have the same action.
type event struct {
	action, node string
	at, duration time.Duration
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// newScenario returns the scenario of a seed. A change to what it draws gives every seed a new
// scenario.
func newScenario(seed uint64) *scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	for {
		s := &scenario{}
		s.set("topology", "simulated")
		s.set("seed", seed)
		s.drawHardware(r)
		s.drawLoad(r)
		s.drawEvents(r)
		s.drawSettings(r)
		if s.isCheap() {
			cores := oneOf(r, "0", "0.5", "2")
			if slices.Contains(fixedSeeds, seed) { // their results must not depend on the machine
				cores = "0"
			}
			s.flags = append(s.flags, "--cores", cores)
			s.drawTCP(r)
			if s.nodes > 1 && !strings.Contains(strings.Join(s.flags, " "), "--peer-transport unary") {
				s.flags = append(s.flags, "--merge-appends="+oneOf(r, "false", "true"))
			}
			if s.fsyncsVary = seed%2 == 1; !s.fsyncsVary && s.diskDelay > 0 {
				s.flags = append(s.flags, "--disk-delay-p99", "0")
			}
			if slices.Contains(s.flags, "--link-loss") {
				s.set("warmup", time.Second) // the default waits for dozens of losses, which these laws do not need
			}
			return s
		}
	}
}

// set adds a flag, unless the value is that of a setting that is off.
func (s *scenario) set(name string, value any) {
	if text := fmt.Sprint(value); !slices.Contains([]string{"", "0", "0s", "0B/s"}, text) {
		s.flags = append(s.flags, "--"+name, text)
	}
}

func (s *scenario) drawHardware(r *rand.Rand) {
	s.nodes = oneOf(r, 1, 2, 3, 3, 3, 3, 5)
	s.clientDelay = oneOf(r, 0, 0, 1*ms, 10*ms)
	s.nicBandwidth = oneOf[float64](r, 0, 0, 0, 500e3, 2e6)
	if s.nodes > 1 {
		s.linkDelay = oneOf(r, 0, 1*ms, 5*ms, 25*ms)
		s.linkJitter = oneOf(r, 0, 0, s.linkDelay/2)
		s.linkBandwidth = oneOf[float64](r, 0, 300e3, 1e6)
	}
	if s.hasWAL = r.IntN(2) == 0; s.hasWAL {
		s.set("storage", "wal")
		s.diskDelay = oneOf(r, 0, 2*ms, 10*ms)
		s.flags = append(s.flags, "--disk-delay", s.diskDelay.String()) // 0 is not the default
		s.diskBandwidth = oneOf[float64](r, 0, 1e6)
	}
	s.set("nodes", s.nodes)
	s.set("client-delay", s.clientDelay)
	s.set("link-delay", s.linkDelay)
	s.set("link-jitter", s.linkJitter)
	s.set("link-bandwidth", fmt.Sprintf("%.0fB/s", s.linkBandwidth))
	s.set("nic-bandwidth", fmt.Sprintf("%.0fB/s", s.nicBandwidth))
	s.set("disk-bandwidth", fmt.Sprintf("%.0fB/s", s.diskBandwidth))
	if s.nodes > 2 && r.IntN(6) == 0 { // a distant node makes no quorum faster
		s.set("link-delay@3", s.linkDelay+20*ms)
	}
}

func (s *scenario) drawTCP(r *rand.Rand) {
	if s.linkDelay == 0 {
		return
	}
	s.set("link-loss", oneOf(r, 0, 0, 0.02, 0.005))
	s.set("tcp-buffer", oneOf(r, "", "", "64KiB"))
}

func (s *scenario) drawLoad(r *rand.Rand) {
	s.clients = oneOf(r, 1, 2, 4, 8, 16, 32)
	s.set("clients", s.clients)
	s.set("keys", oneOf(r, 8, 40))
	switch r.IntN(6) {
	case 0:
		s.rate = oneOf[float64](r, 20, 100, 250)
		s.set("rate", s.rate)
		s.set("arrivals", oneOf(r, "random", "even"))
	case 1:
		s.thinkTime = oneOf(r, 10*ms, 100*ms)
		s.set("think-time", s.thinkTime)
	}

	s.minSize = oneOf(r, 256, 256, 4*kiB, 32*kiB)
	s.maxSize = oneOf(r, s.minSize, s.minSize, 4*s.minSize)
	if s.maxSize > s.minSize {
		s.set("value-size", fmt.Sprintf("%d-%d", s.minSize, s.maxSize))
	} else {
		s.set("value-size", s.minSize)
	}

	s.readRatio = oneOf(r, 0, 0, 0, 0, 0.5, 0.5, 1)
	switch s.readRatio {
	case 1:
		s.set("op", "get")
	case 0.5:
		s.set("op", "mixed")
	}
	if s.readRatio > 0 {
		read := oneOf(r, "linearizable", "linearizable", "lease", "follower", "stale")
		s.set("read", read)
		s.readsAskQuorum = read == "linearizable" || read == "follower"
		s.readsAtLeader = read == "linearizable" || read == "lease"
	}

	switch kind := r.IntN(6); {
	case kind < 3 && s.maxSize == s.minSize:
		s.largeSize = oneOf(r, 128*kiB, 512*kiB, 1024*kiB)
		s.largeRatio = oneOf(r, 0.01, 0.05, 0.2)
		s.set("large-value-size", s.largeSize)
		s.set("large-value-ratio", s.largeRatio)
	case kind == 3 && s.readRatio == 0.5:
		s.set(oneOf(r, "insert-ratio", "rmw-ratio"), 0.2)
	}
}

// drawEvents gives a third of the scenarios two events that are close enough to get in each other's
// way.
func (s *scenario) drawEvents(r *rand.Rand) {
	if r.IntN(3) > 0 {
		return
	}
	nodes := []string{"leader", "1"}
	var actions []string
	if s.linkDelay > 0 || s.linkBandwidth > 0 {
		actions = append(actions, "join")
	}
	if s.hasWAL {
		actions = append(actions, "stall-disk")
	}
	if s.nodes > 1 {
		nodes = append(nodes, "follower", "2")
		actions = append(actions, oneOf(r, "partition", "slow"), "transfer-leadership")
	}
	if s.nodes > 2 {
		actions = append(actions, "kill")
	}
	r.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })

	var steps []string
	var killedID string
	at := 200 * ms
	for _, action := range actions[:min(2, len(actions))] {
		e := event{action: action, at: at}
		at += oneOf(r, 50*ms, 150*ms)
		step := fmt.Sprintf("%s at %v", action, e.at)
		if action != "join" && action != "transfer-leadership" {
			e.node = oneOf(r, nodes...)
			for e.node == killedID { // raftbench rejects a fault of a node that is known to be down
				e.node = oneOf(r, nodes...)
			}
			step = fmt.Sprintf("%s %s at %v", action, e.node, e.at)
		}
		if action == "slow" {
			step = fmt.Sprintf("slow %s by 200ms at %v", e.node, e.at)
		}
		if e.node != "" && action != "kill" {
			e.duration = oneOf(r, 300*ms, 700*ms)
			step += fmt.Sprint(" for ", e.duration)
		}
		s.events = append(s.events, e)
		steps = append(steps, step)
		if action == "kill" && e.node != "leader" && e.node != "follower" {
			killedID = e.node
		}
		if action == "kill" && s.hasWAL {
			s.events = append(s.events, event{action: "restart", at: time.Second})
			steps = append(steps, "restart killed at 1s")
		}
	}
	s.set("events", strings.Join(steps, "; "))
}

// drawSettings draws what no law depends on. It either fixes the window, or compares two values of
// a setting, for which the lab sizes the window itself.
func (s *scenario) drawSettings(r *rand.Rand) {
	settings := [][]string{
		{"calls", "unary", "batched"},
		{"batching", "greedy", "none", "linger", "adaptive"},
		{"packing", "packed", "entry"},
	}
	if s.nodes > 1 {
		settings = append(settings,
			[]string{"chunking", "fragment", "paced", "raft"},
			[]string{"peer-transport", "stream", "unary"},
			[]string{"inflight-messages", "1", "4", "256"},
			[]string{"compression", "none", "zstd"})
	}
	if s.readRatio == 1 {
		settings = settings[:1] // the others concern only writes
	}
	r.Shuffle(len(settings), func(i, j int) { settings[i], settings[j] = settings[j], settings[i] })

	compares := r.IntN(2) == 0
	for i, setting := range settings[:min(3, len(settings))] {
		name, values := setting[0], setting[1:]
		r.Shuffle(len(values), func(i, j int) { values[i], values[j] = values[j], values[i] })
		if name == "chunking" {
			s.set("chunk-size", oneOf(r, "16KiB", "64KiB"))
		}
		if i == 0 && compares {
			s.set(name, values[0]+","+values[1])
		} else {
			s.set(name, values[0])
		}
	}
	if compares {
		s.set("repetitions", oneOf(r, 1, 2))
	} else {
		s.set("repetitions", oneOf(r, 2, 3))
		s.set("duration", oneOf(r, 1500*ms, 3*time.Second))
	}
}

// followersInQuorum returns the number of followers that must have a write before it commits.
func (s *scenario) followersInQuorum() float64 { return float64(s.nodes / 2) }

// minLatencies returns the time that the delays of the hardware add to every write and to every
// get. A follower writes to its disk before it acknowledges, so a write waits for a link and a disk
// in sequence. If fsyncs vary, this has their mean.
func (s *scenario) minLatencies() (write, get time.Duration) {
	quorum := minRoundTrip(s.linkDelay - s.linkJitter)
	write = minRoundTrip(s.clientDelay) + quorum + s.diskDelay
	get = minRoundTrip(s.clientDelay)
	if s.readsAskQuorum {
		get += quorum
	}
	return write, get
}

// minRoundTrip allows for the random hop, whose mean is part of a delay.
func minRoundTrip(delay time.Duration) time.Duration {
	return 2 * max(0, delay-(simnet.MeanHopDelay-simnet.MinHopDelay))
}

// isCheap reports whether something keeps the throughput low.
func (s *scenario) isCheap() bool {
	size := (1-s.largeRatio)*float64(s.minSize+s.maxSize)/2 + s.largeRatio*float64(s.largeSize)
	written := (1 - s.readRatio) * size
	write, get := s.minLatencies()
	opsPerS := float64(s.clients) / ((1-s.readRatio)*write.Seconds() + s.readRatio*get.Seconds() + s.thinkTime.Seconds())
	for _, limit := range []float64{
		s.rate,
		s.linkBandwidth / written,
		s.diskBandwidth / written,
		s.nicBandwidth / (s.followersInQuorum()*written + s.readRatio*size),
	} {
		if limit > 0 {
			opsPerS = math.Min(opsPerS, limit)
		}
	}
	return opsPerS <= maxOpsPerS && opsPerS*size <= maxBytesPerS
}

// String returns the command line of the scenario.
func (s *scenario) String() string {
	words := []string{"raftbench", "run"}
	for _, flag := range s.flags {
		if strings.Contains(flag, " ") {
			flag = "'" + flag + "'"
		}
		words = append(words, flag)
	}
	return strings.Join(words, " ")
}
