package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"raftlab/internal/timer"
	"raftlab/kv/client"
)

// administrator changes the membership of the cluster. It retries each change until it succeeds.
type administrator struct {
	s      *simulation
	rng    *rand.Rand
	ctx    context.Context
	cancel context.CancelFunc
}

func (s *simulation) newAdministrator() *administrator {
	a := &administrator{s: s, rng: rand.New(rand.NewPCG(s.seed, 3))}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	return a
}

// run makes random membership changes and leadership transfers until ctx is done.
func (a *administrator) run(ctx context.Context) {
	s := a.s
	rng := a.rng
	if s.joinCount == 0 {
		a.bootstrap()
	}
	for timer.Sleep(ctx, time.Duration(rng.Int64N(int64(5*time.Second)))) == nil {
		machines, voters := s.members()
		m := machines[rng.IntN(len(machines))]
		switch p := rng.IntN(10); {
		case p < 2:
			id := m.nodeID()
			err := a.call(s.allMachines(), func(ctx context.Context, c *client.Client) error {
				return errOnly(c.TransferLeadership(ctx, m.nodeID()))
			})
			s.logf("transfer-leadership to %d: %v", id, err)
		case p < 4 && voters >= 3:
			a.replace(m)
		case s.joinCount > 0:
			// With --join, the nodes manage the remaining kinds of change themselves.
		case p < 6 && len(machines) < 6:
			a.addVoter(a.startNewMachine())
		case p < 8 && len(machines) > 3:
			a.remove(m)
		default:
			ids := nodeIDs(machines)
			rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
			a.setVoters(ids[:1+rng.IntN(len(ids))])
		}
	}
}

func nodeIDs(machines []*machine) (ids []uint64) {
	for _, m := range machines {
		ids = append(ids, m.nodeID())
	}
	return ids
}

// errOnly discards the result of a call and returns its error.
func errOnly(_ any, err error) error { return err }

// call runs f with a new client whose endpoints are the given machines.
func (a *administrator) call(machines []*machine, f func(context.Context, *client.Client) error) error {
	c := a.s.newClient("127.0.3.1", a.rng, machines...)
	defer c.Close() //nolint:errcheck // always nil
	ctx, cancel := context.WithTimeout(a.ctx, 15*time.Second)
	defer cancel()
	return f(ctx, c)
}

// retry retries a change until it succeeds or the administrator is canceled.
func (a *administrator) retry(what string, change func(context.Context, *client.Client) error) {
	for a.ctx.Err() == nil {
		err := a.call(a.s.allMachines(), change)
		a.s.logf("%s: %v", what, err)
		if err == nil {
			return
		}
		_ = timer.Sleep(a.ctx, time.Second)
	}
}

// bootstrap creates the cluster with two racing init calls, and makes all machines voters.
func (a *administrator) bootstrap() {
	var calls sync.WaitGroup
	for i := range uint64(2) {
		caller := *a
		caller.rng = rand.New(rand.NewPCG(a.s.seed, 4+i))
		calls.Go(func() {
			caller.retry("init", func(ctx context.Context, c *client.Client) error {
				if _, err := c.Init(ctx, false); err != nil && !strings.Contains(err.Error(), "belongs to cluster") {
					return err
				}
				return nil
			})
		})
		_ = timer.Sleep(a.ctx, time.Duration(a.rng.IntN(2))*time.Second)
	}
	calls.Wait()
	for _, m := range a.s.allMachines() {
		a.addLearner(m)
	}
	a.setVoters(nodeIDs(a.s.allMachines()))
}

func (a *administrator) addLearner(m *machine) {
	a.retry(fmt.Sprint("add-learner ", m.nodeID()), func(ctx context.Context, c *client.Client) error {
		return errOnly(c.AddLearner(ctx, m.nodeID(), m.address()))
	})
}

func (a *administrator) setVoters(ids []uint64) {
	a.retry(fmt.Sprint("change-membership ", ids), func(ctx context.Context, c *client.Client) error {
		return errOnly(c.ChangeMembership(ctx, ids, true))
	})
}

// addVoter adds a machine's node as a learner and then promotes it.
func (a *administrator) addVoter(m *machine) {
	a.addLearner(m)
	a.retry(fmt.Sprint("promote ", m.nodeID()), func(ctx context.Context, c *client.Client) error {
		st, err := c.FirstStatus(ctx)
		voters := st.GetMembership().GetVoters()
		if err == nil && !slices.Contains(voters, m.nodeID()) {
			_, err = c.ChangeMembership(ctx, append(slices.Clone(voters), m.nodeID()), true)
		}
		return err
	})
}

// remove permanently removes a machine's node from the cluster.
func (a *administrator) remove(m *machine) {
	m.removed.Store(true)
	others, voters := a.s.members()
	if voters < 3 {
		a.setVoters(nodeIDs(others)) // the node may be the only voter
	}
	a.removeNode(m.nodeID())
}

func (a *administrator) removeNode(id uint64) {
	a.retry(fmt.Sprint("remove ", id), func(ctx context.Context, c *client.Client) error {
		return errOnly(c.RemoveNode(ctx, id))
	})
}

func (a *administrator) nextID() uint64 {
	a.s.allocatedIDs++
	return 100 + a.s.allocatedIDs
}

// startNewMachine starts a machine with a new node. Sometimes it first bootstraps that node as a
// separate cluster by mistake, and checks that it cannot be added in that state.
func (a *administrator) startNewMachine() *machine {
	others := a.s.allMachines()
	m := a.s.newMachine(a.nextID())
	m.start()
	if a.rng.IntN(3) > 0 {
		return m
	}
	initCluster := func(ctx context.Context, c *client.Client) error { return errOnly(c.Init(ctx, false)) }
	add := func(ctx context.Context, c *client.Client) error {
		return errOnly(c.AddLearner(ctx, m.nodeID(), m.address()))
	}
	if a.call([]*machine{m}, initCluster) == nil && a.call(others, add) == nil {
		a.s.failf("node %d was added although it belongs to another cluster", m.nodeID())
	}
	m.wipe(a.nextID())
	m.start()
	return m
}

// replace wipes a machine's disk and replaces its node with a new one.
func (a *administrator) replace(m *machine) {
	old := m.nodeID()
	if a.rng.IntN(2) == 0 { // first restart the node under its old ID, which the cluster must reject
		m.lostData.Store(true)
		defer m.lostData.Store(false)
		m.wipe(old)
		m.start()
		_ = timer.Sleep(a.ctx, 3*time.Second)
	}
	if a.s.joinCount == 0 {
		m.wipe(a.nextID())
		m.start()
		a.removeNode(old)
		a.addVoter(m)
		return
	}
	m.wipe(0)
	m.start()
	a.retry(fmt.Sprint("replace ", old), func(ctx context.Context, c *client.Client) error {
		st, err := c.FirstStatus(ctx)
		if id := m.nodeID(); err == nil && !slices.Contains(st.GetMembership().GetVoters(), id) {
			err = fmt.Errorf("node %d is not a voter in %v", id, st.GetMembership())
		}
		return err
	})
}

// migrate replaces all machines with new ones, slowly enough for clients to learn the new
// addresses.
func (a *administrator) migrate() {
	old, _ := a.s.members()
	for _, m := range old {
		a.addVoter(a.startNewMachine())
		time.Sleep(6 * time.Second)
		a.remove(m)
	}
}
