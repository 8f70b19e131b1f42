package simulation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"raftlab/internal/host"
	"raftlab/internal/simnet"
	"raftlab/internal/timer"
	"raftlab/kv/client"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// settingChoices lists the non-default values that a simulation may choose for each setting.
var settingChoices = map[string][]string{
	"peer-transport":          {"unary"},
	"lanes":                   {"shared"},
	"chunking":                {"raft", "reactive", "paced"},
	"codec":                   {"proto"},
	"compression":             {"gzip"},
	"batching":                otherBatchingStrategies(),
	"packing":                 {"entry"},
	"max-message-size":        {"16KiB", "64KiB"},
	"snapshot-rate":           {"20KiB/s", "1MiB/s"},
	"snapshot-threshold-size": {"4KiB", "64KiB"},
	"log-retention":           {"4KiB", "64KiB"},
	"failure-detector":        {"timeout"},
	"inflight-read-rounds":    {"1", "2"},
	"election-ticks":          {"5"},
	"sync":                    {"never"},
}

// otherBatchingStrategies returns all batching strategies but the default.
func otherBatchingStrategies() (names []string) {
	for _, choice := range (node.Config{}).Choices()["batching"] {
		if choice.Name != node.DefaultConfig().Batching {
			names = append(names, choice.Name)
		}
	}
	return names
}

// applySettings applies the settings that all nodes share.
func (s *simulation) applySettings(o *node.Options) {
	for name, value := range s.settings {
		field, ok := setting.Lookup(&o.Config, name)
		if !ok {
			field, _ = setting.Lookup(&o.Hardware, name)
		}
		if err := field.Set(value); err != nil {
			panic(err)
		}
	}
}

// configure applies the simulation's settings to the configuration of a node.
func (s *simulation) configure(m *machine, o *node.Options) {
	s.applySettings(o)
	c := &o.Config
	if s.settings["log-retention"] != "" {
		c.LogRetentionEntries = 20
	}
	var addresses []string
	for _, i := range m.rng.Perm(s.joinCount) {
		addresses = append(addresses, fmt.Sprintf("127.0.1.%d:1", i+1))
	}
	c.Join = strings.Join(addresses, ",")
}

// chooseParameters chooses the workload and the settings, and returns the number of nodes.
func (s *simulation) chooseParameters() (nodes int) {
	s.keys = 1 + s.rng.IntN(8)
	s.maxValueSize = 100
	s.maxThinkTime = time.Duration(50+s.rng.IntN(300)) * time.Millisecond
	s.settings = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(settingChoices)) {
		if values := settingChoices[name]; s.rng.IntN(3) == 0 {
			s.settings[name] = values[s.rng.IntN(len(values))]
		}
	}
	if s.seed%5 == 4 { // its lanes merge and reorder messages, so one of the fixed seeds must have it
		s.settings["peer-transport"] = "unary"
	}
	s.settings["merge-appends"] = fmt.Sprint(s.seed%13%2 == 0) // a draw would change the scenarios of the fixed seeds
	s.chooseLoop()
	if s.seed%11%2 == 0 { // the period shares no factor with those of the other choices
		// A much longer tail has fsyncs of over a second, which would be a second fault in a rolling restart.
		s.settings["disk-delay"] = "5ms"
		s.settings["disk-delay-p99"] = "25ms"
	}
	s.leaseReadsPaused.Store(s.rng.IntN(2) == 0)
	if s.rng.IntN(4) == 0 {
		s.maxValueSize = 200 << 10
	}
	s.largeValueOdds = 20
	if s.seed%3 == 2 {
		s.chooseLargeWrites()
	}
	if s.hasBusyUsers() {
		s.chooseBusyUsers()
	}
	nodes = 2 + s.rng.IntN(4)
	if s.rng.IntN(3) == 0 {
		s.joinCount = nodes
	}
	s.logf("nodes=%d join=%d keys=%d max-value-size=%d settings=%v",
		nodes, s.joinCount, s.keys, s.maxValueSize, s.settings)
	return nodes
}

// chooseLoop chooses the Raft loop by the seed, so that the fixed seeds cover all loops. The default gets
// more than its share, and the period shares no factor with those of the other choices.
func (s *simulation) chooseLoop() {
	switch s.seed % 7 {
	case 2, 4:
		s.settings["raft-loop"] = "early-apply"
		delete(s.settings, "sync") // without fsyncs, the leader would hardly get ahead of its WAL
		return
	case 5:
		s.settings["raft-loop"] = "blocking"
	case 6:
		s.settings["raft-loop"] = "serial"
	default:
		return
	}
	s.settings["append-count"] = fmt.Sprint(8 * s.rng.IntN(2))
}

// chooseLargeWrites makes most writes take several chunks, and snapshots so frequent that many of
// them fall between two chunks.
func (s *simulation) chooseLargeWrites() {
	maps.Copy(s.settings, map[string]string{
		"chunking":                "paced",
		"chunk-size":              "1KiB",
		"snapshot-threshold-size": "4KiB",
		"log-retention":           "4KiB",
	})
	// Neither a limited snapshot rate nor one chunk per round trip can keep up with these writes.
	delete(s.settings, "snapshot-rate")
	delete(s.settings, "peer-transport")
	s.net.Delay = 10 * time.Millisecond
	s.maxValueSize = 8 << 10
	s.largeValueOdds = 1
}

// hasBusyUsers reports whether the seed is one of those for chooseBusyUsers.
func (s *simulation) hasBusyUsers() bool { return s.seed%6 == 3 }

// chooseBusyUsers makes the users wait for slow disks and hardly think, which is when
// batching=adaptive holds writes back. The disks are slow enough to keep the history short.
func (s *simulation) chooseBusyUsers() {
	s.settings["batching"] = "adaptive"
	delete(s.settings, "sync")
	s.minSyncDelay = 80 * time.Millisecond
	s.maxThinkTime = 5 * time.Millisecond
	s.maxValueSize = 100
}

// waitHolding waits until a leader has held writes back, so that the busy users serve their purpose.
func (s *simulation) waitHolding() {
	machines := s.allMachines()
	c := s.newClient("127.0.2.200", s.rng, machines...)
	defer c.Close() //nolint:errcheck // always nil
	for range 60 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		status, _ := c.Status(ctx, s.leaderOr(machines[0]).address(), false) // nil counts as 0
		cancel()
		if delayed := status.GetCounters()["proposals_delayed"]; delayed > 0 {
			s.logf("the leader has delayed %d proposals", delayed)
			return
		}
		time.Sleep(time.Second)
	}
	s.failf("batching=adaptive held no write back for a minute without faults")
}

// run runs the whole scenario.
func (s *simulation) run() {
	s.net = simnet.New(s.seed)

	// Start the nodes at random times, along with the users and the administrator.
	var machines, users sync.WaitGroup
	for i := range s.chooseParameters() {
		id := uint64(i + 1)
		if s.joinCount > 0 && s.rng.IntN(2) == 0 {
			id = 0
		}
		m := s.newMachine(id)
		delay := time.Duration(s.rng.Int64N(int64(2 * time.Second)))
		machines.Go(func() {
			time.Sleep(delay)
			m.start()
		})
	}
	usersCtx, stopUsers := context.WithCancel(context.Background())
	userCount := 2 + s.rng.IntN(4)
	if s.hasBusyUsers() {
		userCount = 5
	}
	for i := range userCount {
		u := s.newUser(i + 1)
		users.Go(func() { u.run(usersCtx) })
	}
	a := s.newAdministrator()
	faultsCtx, stopFaults := context.WithTimeout(context.Background(), time.Duration(10+s.rng.IntN(20))*time.Second)
	defer stopFaults()
	done := make(chan struct{})
	go func() {
		a.run(faultsCtx)
		close(done)
	}()
	machines.Wait()

	// Inject faults for a while, and then expect the cluster to recover.
	s.injectFaults(faultsCtx)
	s.heal()
	select {
	case <-done:
	case <-time.After(2 * time.Minute):
		s.failf("a membership change was still in progress 2 minutes after the last fault")
		a.cancel()
		<-done
	}
	s.waitAvailable("after the last fault")
	// With a serial loop, too many writes wait outside of a WAL for the leader to hold any back reliably.
	if s.hasBusyUsers() && s.settings["raft-loop"] != "serial" {
		s.waitHolding()
	}

	s.tolerateOneFault()
	s.suspectLiveLeader()
	s.deposeSlowLeader()
	s.cutPowerDuringSlowFsync()
	s.rollingRestart()
	if s.joinCount == 0 && s.rng.IntN(4) == 0 {
		a.migrate()
		s.waitAvailable("after migrating to new machines")
	}

	// Stop the load, and read the final state so that a lost write shows up in the history.
	a.cancel()
	stopUsers()
	users.Wait()
	s.waitConverged(0)
	s.readFinalState()

	for _, m := range s.allMachines() {
		machines.Go(func() { m.stop(stopped) })
	}
	machines.Wait()
	time.Sleep(10 * time.Second) // until nothing is in flight
}

// readFinalState scans all keys on the leader, and then several times with follower reads.
func (s *simulation) readFinalState() {
	u := s.newUser(100)
	modes := []client.ReadMode{client.ReadLinearizable, client.ReadFollower, client.ReadFollower, client.ReadFollower}
	for _, mode := range modes {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		if err := u.scan(ctx, mode); err != nil {
			s.failf("the final scan failed: %v", err)
		}
		cancel()
	}
	_ = u.client.Close()
}

// waitAvailable waits until every user has completed an operation that started after this call.
func (s *simulation) waitAvailable(when string) {
	from := s.now()
	isWaiting := func(u *user) bool { return u.lastSuccess < from }
	for range 60 {
		time.Sleep(time.Second)
		s.mu.Lock()
		waiting := slices.ContainsFunc(s.users, isWaiting)
		s.mu.Unlock()
		if !waiting {
			return
		}
	}
	s.failf("a user could not complete an operation for a minute %s", when)
}

// members returns the machines that are not being removed, and the smallest number of voters in any
// of their memberships. That number is 0 if a node is down, has no leader or is in a joint
// configuration.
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

// tolerateOneFault leaves one machine broken for a while, and checks that the cluster stays
// available without it.
func (s *simulation) tolerateOneFault() {
	machines, voters := s.members()
	if voters < 3 {
		return
	}
	fault := s.injectFault(machines[s.rng.IntN(len(machines))])
	time.Sleep(5 * time.Second)
	s.waitAvailable("during this fault: " + fault)
	s.heal()
	s.waitAvailable("after this fault: " + fault)
}

// suspectLiveLeader makes the leader look crashed while one user reads from it under its lease and
// another writes through a follower. Random users rarely hit the time in which a lease could be
// stale.
func (s *simulation) suspectLiveLeader() {
	machines, voters := s.members()
	if voters < 3 {
		return
	}
	leader := s.leaderOr(machines[0])
	follower := machines[(slices.Index(machines, leader)+1)%len(machines)]
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	var users sync.WaitGroup
	users.Go(func() { s.repeatAt(ctx, leader, get) })
	users.Go(func() { s.repeatAt(ctx, follower, put) })
	time.Sleep(time.Second)
	s.resetAndRefuse(leader)
	users.Wait()
	s.heal()
	s.waitAvailable("after the leader's connections were refused")
}

// rollingRestart gracefully restarts one node after another. With a timeout of ten seconds, no user
// may see an error.
func (s *simulation) rollingRestart() {
	// After a fault, a lane takes up to a second to reconnect, and another to reset its backoff. Until
	// then, it would stay away from a restarted peer for longer than an election timeout.
	time.Sleep(3 * time.Second)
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

// injectFaults injects and heals random faults until ctx is done.
func (s *simulation) injectFaults(ctx context.Context) {
	maxPauseMillis := int64(100 + s.rng.IntN(3000))
	for timer.Sleep(ctx, time.Duration(s.rng.Int64N(maxPauseMillis))*time.Millisecond) == nil {
		machines := s.allMachines()
		switch s.rng.IntN(15) {
		case 0, 1, 2, 3:
			s.heal()
		case 5:
			paused := !s.leaseReadsPaused.Load()
			s.leaseReadsPaused.Store(paused)
			s.logf("lease reads are paused: %t", paused)
		case 6, 7:
			s.resetAndRefuse(s.leaderOr(machines[s.rng.IntN(len(machines))]))
		case 4:
			s.logf("all machines will lose power, each during one of its next disk operations")
			for _, m := range machines {
				m.opsUntilPowerLoss.Store(1 + s.rng.Int64N(30))
			}
		default:
			s.injectFault(machines[s.rng.IntN(len(machines))])
		}
	}
}

// leaderOr returns a machine whose node believes that it leads, or fallback if there is none.
func (s *simulation) leaderOr(fallback *machine) *machine {
	for _, m := range s.allMachines() {
		if m.leads() {
			return m
		}
	}
	return fallback
}

// resetAndRefuse makes a machine look crashed to most of the others until heal is called, as a
// failed proxy would. Its node keeps running, and users can still reach it.
func (s *simulation) resetAndRefuse(m *machine) {
	for _, other := range s.allMachines() {
		if other == m || s.rng.IntN(5) == 0 {
			continue
		}
		s.logf("connections between %s and %s are reset and refused", m.host, other.host)
		routes := []simnet.Route{{From: m.host, To: other.host}, {From: other.host, To: m.host}}
		s.net.SetLinks(simnet.Link{Refusing: true}, routes...)
		for _, route := range routes {
			s.net.Reset(route)
		}
	}
}

// routesOf returns the routes from the other machines to m, and those back.
func (s *simulation) routesOf(m *machine) (in, out []simnet.Route) {
	for _, other := range s.allMachines() {
		if other != m {
			in = append(in, simnet.Route{From: other.host, To: m.host})
			out = append(out, simnet.Route{From: m.host, To: other.host})
		}
	}
	return in, out
}

// injectFault injects a random fault into a machine and returns its description. The fault lasts
// until heal is called.
func (s *simulation) injectFault(m *machine) (fault string) {
	in, out := s.routesOf(m)
	oneInbound := in[s.rng.IntN(len(in))]
	switch s.rng.IntN(15) {
	case 0:
		fault = "is partitioned"
		s.net.SetLinks(simnet.Link{Partitioned: true}, append(in, out...)...)
	case 1:
		fault = "cannot receive from any peer"
		s.net.SetLinks(simnet.Link{Partitioned: true}, in...)
	case 2:
		fault = "cannot send to any peer"
		s.net.SetLinks(simnet.Link{Partitioned: true}, out...)
	case 3, 4:
		fault = "cannot receive from " + oneInbound.From
		s.net.SetLinks(simnet.Link{Partitioned: true}, oneInbound)
	case 5:
		fault = "loses its connections to " + oneInbound.From
		s.net.Reset(oneInbound)
	case 6:
		slow := simnet.Link{Delay: time.Duration(s.rng.Int64N(int64(200 * time.Millisecond)))}
		bandwidth := int64(10_000 + s.rng.IntN(1_000_000))
		if s.settings["peer-transport"] != "" { // with unary RPCs, each chunk waits for the previous response
			slow.Delay /= 20
		}
		fault = fmt.Sprintf("has slow links: %v, %d B/s", slow.Delay, bandwidth)
		s.limitBandwidth(m, bandwidth)
		s.net.SetLinks(slow, append(in, out...)...)
	case 7:
		m.syncDelay.Store(s.rng.Int64N(int64(2 * time.Second)))
		fault = fmt.Sprintf("has a slow disk: %v", time.Duration(m.syncDelay.Load()))
	case 8:
		size := s.rng.Int64N(40 << 20)
		fault = fmt.Sprintf("has a disk capacity of %d bytes", size)
		m.withLock(func() { m.disk.SetCapacity(size) })
	case 9:
		fault = "fails every fsync"
		m.failSync.Store(true)
	case 10:
		fault = "loses its large packets"
		s.net.SetLinks(simnet.Link{MTU: 200 + s.rng.IntN(1200)}, out...)
	case 11, 12:
		fault = "is partitioned from " + oneInbound.From
		s.net.SetLinks(simnet.Link{Partitioned: true}, oneInbound, simnet.Route{From: m.host, To: oneInbound.From})
	default:
		fault = []string{stopped, killed, powerOff}[s.rng.IntN(3)]
		m.stop(fault)
	}
	fault = m.host + " " + fault
	s.logf("%s", fault)
	return fault
}

// limitBandwidth limits the links between a running node and the others, until they restart or heal.
func (s *simulation) limitBandwidth(m *machine, bandwidth int64) {
	faults := host.Faults{Bandwidth: bandwidth}
	for _, other := range s.allMachines() {
		if a, b := m.node(), other.node(); a != nil && b != nil && a.ID() != b.ID() {
			m.setFaults([]uint64{b.ID()}, faults)
			other.setFaults([]uint64{a.ID()}, faults)
		}
	}
}

// heal removes all faults and restarts the nodes that are down.
func (s *simulation) heal() {
	s.logf("healing all faults")
	s.net.Heal()
	for _, m := range s.allMachines() {
		m.setFaults(nil, host.Faults{})
		m.syncDelay.Store(0)
		m.opsUntilPowerLoss.Store(0)
		m.failSync.Store(false)
		m.withLock(func() { m.disk.SetCapacity(0) })
		if m.node() == nil || m.hasFailed() {
			m.stop(powerOff)
			m.start()
		}
	}
}

// waitConverged waits until all nodes are members of the same cluster, and their applied
// indexes differ by at most maxLag.
func (s *simulation) waitConverged(maxLag uint64) {
	problem := ""
	for range 600 {
		if problem = s.describeDivergence(maxLag); problem == "" {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.failf("the cluster did not converge within a minute without faults: %s", problem)
}

// describeDivergence describes why the cluster has not converged, or returns "" if it has.
func (s *simulation) describeDivergence(maxLag uint64) string {
	var first *node.Node
	for _, m := range s.allMachines() {
		n := m.node()
		switch {
		case m.removed.Load() && (n == nil || n.Err() != nil):
			continue
		case m.removed.Load():
			return fmt.Sprintf("node %d was removed but is still running", n.ID())
		case n == nil:
			return m.host + " is down"
		}
		if first == nil {
			first = n
		}
		membership := n.Membership()
		firstMembership := first.Membership()
		view := n.Store().View()
		firstView := first.Store().View()
		index := view.State().Index
		firstIndex := firstView.State().Index
		switch {
		case membership.GetClusterId() != firstMembership.GetClusterId():
			return fmt.Sprintf("nodes %d and %d are in different clusters", n.ID(), first.ID())
		case membership.Member(n.ID()) == nil || len(membership.GetVotersOutgoing()) > 0:
			return fmt.Sprintf("node %d has the membership %v", n.ID(), membership)
		case n.Leader() == 0:
			return fmt.Sprintf("node %d has no leader", n.ID())
		case index == firstIndex && view.Hash() != firstView.Hash():
			s.failf("nodes %d and %d have different data at index %d", n.ID(), first.ID(), index)
		case max(index, firstIndex)-min(index, firstIndex) > maxLag:
			return fmt.Sprintf("node %d is at index %d, but node %d at index %d", n.ID(), index, first.ID(), firstIndex)
		}
	}
	return ""
}
