package simulation

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"raftlab/internal/testutil"
	"raftlab/kv/client"
	"raftlab/kv/node"
)

// settingChoices are values of settings that a simulation may have instead of the defaults.
var settingChoices = map[string][]string{
	"peer-transport": {"unary"}, "lanes": {"shared"}, "chunking": {"raft", "reactive"}, "codec": {"proto"},
	"compression": {"gzip"}, "batching": {"none", "linger"}, "packing": {"entry"}, "grpc-server": {"inline"},
	"peer-fast-path":   {"off"},
	"max-message-size": {"16KiB", "64KiB"}, "snapshot-rate": {"20KiB/s", "1MiB/s"},
	"snapshot-threshold-size": {"4KiB", "64KiB"}, "log-retention": {"4KiB", "64KiB"}, "election-ticks": {"5"}, "sync": {"never"},
}

// configure sets what is the same on all nodes.
func (s *simulation) configure(m *machine, c *node.Config) {
	for name, value := range s.settings {
		if err := c.Set(name, value); err != nil {
			panic(err)
		}
	}
	if s.settings["log-retention"] != "" {
		c.LogRetentionEntries = 20
	}
	var first []string
	for _, i := range m.rng.Perm(s.joinCount) {
		first = append(first, fmt.Sprintf("127.0.1.%d:1", i+1))
	}
	c.Join = strings.Join(first, ",")
}

// run is the whole simulation.
func (s *simulation) run() {
	s.net = testutil.NewNetwork()
	s.keys, s.maxValueSize, s.maxThinkTime = 1+s.rng.IntN(8), 100, time.Duration(50+s.rng.IntN(300))*time.Millisecond
	s.settings = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(settingChoices)) {
		if values := settingChoices[name]; s.rng.IntN(3) == 0 {
			s.settings[name] = values[s.rng.IntN(len(values))]
		}
	}
	if s.rng.IntN(4) == 0 {
		s.maxValueSize = 200 << 10
	}
	count := 2 + s.rng.IntN(4)
	if s.rng.IntN(3) == 0 {
		s.joinCount = count
	}
	s.logf("%d nodes, join %d, keys %d, values of %d bytes, settings %v", count, s.joinCount, s.keys, s.maxValueSize, s.settings)
	var starts, work sync.WaitGroup
	for i := range count {
		id := uint64(i + 1)
		if s.joinCount > 0 && s.rng.IntN(2) == 0 {
			id = 0
		}
		m, delay := s.newMachine(id), time.Duration(s.rng.Int64N(int64(2*time.Second)))
		starts.Go(func() { time.Sleep(delay); m.start() })
	}
	working, rest := context.WithCancel(context.Background())
	for i := range 2 + s.rng.IntN(4) {
		u := s.newUser(i + 1)
		work.Go(func() { u.run(working) })
	}
	a := s.newAdministrator()
	faults, calm := context.WithTimeout(context.Background(), time.Duration(10+s.rng.IntN(20))*time.Second)
	defer calm()
	done := make(chan struct{})
	go func() { a.run(faults); close(done) }()
	starts.Wait()
	s.injectFaults(faults)
	s.heal()
	select {
	case <-done:
	case <-time.After(2 * time.Minute):
		s.failf("2 minutes after the last fault, a change of members has not ended")
		a.cancel()
		<-done
	}
	s.waitAvailable("after the last fault")
	s.tolerateOneFault()
	s.rollingRestart()
	if s.joinCount == 0 && s.rng.IntN(4) == 0 {
		a.migrate()
		s.waitAvailable("on new machines")
	}
	a.cancel()
	rest()
	work.Wait()
	s.waitConverged(0)
	last := s.newUser(100)
	for _, how := range []client.ReadMode{client.ReadLinearizable, client.ReadFollower, client.ReadFollower, client.ReadFollower} {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		if err := last.scan(ctx, how); err != nil {
			s.failf("the last scan: %v", err)
		}
		cancel()
	}
	_ = last.client.Close()
	for _, m := range s.allMachines() {
		starts.Go(func() { m.stop(stopped) })
	}
	starts.Wait()
	time.Sleep(10 * time.Second) // until nothing is on its way
}

// waitAvailable waits until each user had an answer to an operation that began after this moment.
func (s *simulation) waitAvailable(when string) {
	from := s.now()
	waits := func(u *user) bool { return u.lastSuccess < from }
	for range 60 {
		time.Sleep(time.Second)
		s.mu.Lock()
		waiting := slices.ContainsFunc(s.users, waits)
		s.mu.Unlock()
		if !waiting {
			return
		}
	}
	s.failf("some user had no answer for a minute %s", when)
}

// members returns the machines that are not being removed, and the smallest number of voters that any of their nodes
// knows; 0 if one is down or has no leader.
func (s *simulation) members() (machines []*machine, voters int) {
	voters = 100
	for _, m := range s.allMachines() {
		if m.removed.Load() {
			continue
		}
		machines = append(machines, m)
		if n := m.node(); n == nil || n.Leader() == 0 || len(n.Membership().GetVotersOutgoing()) > 0 {
			voters = 0
		} else {
			voters = min(voters, len(n.Membership().GetVoters()))
		}
	}
	return machines, voters
}

// tolerateOneFault lets one machine stay broken for a while: the others must go on without it.
func (s *simulation) tolerateOneFault() {
	machines, voters := s.members()
	if voters < 3 {
		return
	}
	how := s.injectFault(machines[s.rng.IntN(len(machines))])
	time.Sleep(5 * time.Second)
	s.waitAvailable("while " + how)
	s.heal()
	s.waitAvailable("after " + how)
}

// rollingRestart stops and starts each node in turn. No user notices who waits ten seconds for an answer.
func (s *simulation) rollingRestart() {
	s.waitConverged(100)
	machines, voters := s.members()
	if voters < 3 {
		return
	}
	s.rollingRestartSince.Store(int64(s.now()))
	defer s.rollingRestartSince.Store(0)
	for _, m := range machines {
		m.stop(stopped)
		m.start()
		s.waitConverged(100)
	}
}

// injectFaults makes faults until ctx ends.
func (s *simulation) injectFaults(ctx context.Context) {
	for pause := int64(100 + s.rng.IntN(3000)); testutil.Sleep(ctx, time.Duration(s.rng.Int64N(pause))*time.Millisecond) == nil; {
		machines := s.allMachines()
		switch s.rng.IntN(12) {
		case 0, 1, 2, 3:
			s.heal()
		case 4:
			s.logf("all will lose their power, each at a disk operation")
			for _, m := range machines {
				m.opsUntilPowerLoss.Store(1 + s.rng.Int64N(30))
			}
		default:
			s.injectFault(machines[s.rng.IntN(len(machines))])
		}
	}
}

// injectFault breaks something of a machine until heal, and says what.
func (s *simulation) injectFault(m *machine) (how string) {
	var in, out []testutil.Route
	for _, other := range s.allMachines() {
		if other != m {
			in = append(in, testutil.Route{From: other.host, To: m.host})
			out = append(out, testutil.Route{From: m.host, To: other.host})
		}
	}
	one := s.rng.IntN(len(in))
	switch s.rng.IntN(12) {
	case 0:
		how = "is alone"
		s.net.SetLinks(testutil.Link{Partitioned: true}, append(in, out...)...)
	case 1:
		how = "hears no other"
		s.net.SetLinks(testutil.Link{Partitioned: true}, in...)
	case 2:
		how = "reaches no other"
		s.net.SetLinks(testutil.Link{Partitioned: true}, out...)
	case 3, 4:
		how = "does not hear " + in[one].From
		s.net.SetLinks(testutil.Link{Partitioned: true}, in[one])
	case 5:
		how = "loses its connections with " + in[one].From
		s.net.Reset(in[one])
	case 6:
		slow := testutil.Link{Delay: time.Duration(s.rng.Int64N(int64(200 * time.Millisecond))), Bandwidth: int64(10_000 + s.rng.IntN(1_000_000))}
		if s.settings["peer-transport"] != "" { // unary: each message waits for the answer to the one before
			slow.Delay /= 20
		}
		how = fmt.Sprintf("has slow links: %+v", slow)
		s.net.SetLinks(slow, append(in, out...)...)
	case 7:
		m.syncDelay.Store(s.rng.Int64N(int64(2 * time.Second)))
		how = fmt.Sprintf("has a slow disk: %v", time.Duration(m.syncDelay.Load()))
	case 8:
		size := s.rng.Int64N(40 << 20)
		how = fmt.Sprintf("has a disk of %d bytes", size)
		m.withLock(func() { m.disk.SetCapacity(size) })
	case 9:
		how = "can't make anything durable"
		m.failSync.Store(true)
	default:
		how = []string{stopped, killed, powerOff}[s.rng.IntN(3)]
		m.stop(how)
	}
	how = m.host + " " + how
	s.logf("%s", how)
	return how
}

// heal repairs everything.
func (s *simulation) heal() {
	s.logf("all is repaired")
	s.net.Heal()
	for _, m := range s.allMachines() {
		m.syncDelay.Store(0)
		m.opsUntilPowerLoss.Store(0)
		m.failSync.Store(false)
		m.withLock(func() { m.disk.SetCapacity(0) })
		if n := m.node(); n == nil || n.Err() != nil && !m.removed.Load() {
			m.stop(powerOff)
			m.start()
		}
	}
}

// waitConverged waits until all nodes are members of one cluster, and differ by no more than some entries.
func (s *simulation) waitConverged(entries uint64) {
	problem := ""
	for range 600 {
		if problem = s.describeDivergence(entries); problem == "" {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.failf("for a minute without faults: %s", problem)
}

// describeDivergence returns what is not so yet.
func (s *simulation) describeDivergence(entries uint64) string {
	var first *node.Node
	for _, m := range s.allMachines() {
		n := m.node()
		switch {
		case m.removed.Load() && (n == nil || n.Err() != nil):
			continue
		case m.removed.Load():
			return fmt.Sprintf("node %d was removed, and goes on", n.ID())
		case n == nil:
			return m.host + " is down"
		}
		if first == nil {
			first = n
		}
		is, want := n.Membership(), first.Membership()
		a, b := n.Store().View(), first.Store().View()
		hash, wanted := a.Hash(), b.Hash()
		index, other := a.State().Index, b.State().Index
		switch {
		case is.GetClusterId() != want.GetClusterId():
			return fmt.Sprintf("nodes %d and %d are in two clusters", n.ID(), first.ID())
		case is.Member(n.ID()) == nil || len(is.GetVotersOutgoing()) > 0:
			return fmt.Sprintf("node %d has the members %v", n.ID(), is)
		case n.Leader() == 0:
			return fmt.Sprintf("node %d has no leader", n.ID())
		case index == other && !bytes.Equal(hash[:], wanted[:]):
			s.failf("nodes %d and %d have different data at index %d", n.ID(), first.ID(), index)
		case max(index, other)-min(index, other) > entries:
			return fmt.Sprintf("node %d has index %d, node %d %d", n.ID(), index, first.ID(), other)
		}
	}
	return ""
}
