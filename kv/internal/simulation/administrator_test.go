package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

// administrator changes the members of the cluster. It finishes what it has begun.
type administrator struct {
	s    *simulation
	rng  *rand.Rand
	life context.Context
	end  context.CancelFunc
}

func (s *simulation) newAdministrator() *administrator {
	a := &administrator{s: s, rng: rand.New(rand.NewPCG(s.seed, 3))}
	a.life, a.end = context.WithCancel(context.Background())
	return a
}

// work changes members at random until ctx ends.
func (a *administrator) work(ctx context.Context) {
	s, rng := a.s, a.rng
	if s.join == 0 {
		a.found()
	}
	for testutil.Sleep(ctx, time.Duration(rng.Int64N(int64(5*time.Second)))) == nil {
		machines, voters := s.members()
		m := machines[rng.IntN(len(machines))]
		switch p := rng.IntN(10); {
		case p < 2:
			s.say("transfer-leadership to %d: %v", m.number(), a.try(s.all(), func(ctx context.Context, c *client.Client) error {
				return only(c.TransferLeadership(ctx, m.number()))
			}))
		case p < 4 && voters >= 3:
			a.replace(m)
		case s.join > 0:
		case p < 6 && len(machines) < 6:
			a.add(a.newcomer())
		case p < 8 && len(machines) > 3:
			a.remove(m)
		default:
			ids := numbers(machines)
			rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
			a.vote(ids[:1+rng.IntN(len(ids))])
		}
	}
}

func numbers(machines []*machine) (ids []uint64) {
	for _, m := range machines {
		ids = append(ids, m.number())
	}
	return ids
}

// only returns the error of a call.
func only(_ any, err error) error { return err }

// try makes a call by a new client of some machines.
func (a *administrator) try(of []*machine, call func(context.Context, *client.Client) error) error {
	c := a.s.newClient("127.0.3.1", a.rng, of...)
	defer c.Close() //nolint:errcheck // always nil
	ctx, cancel := context.WithTimeout(a.life, 15*time.Second)
	defer cancel()
	return call(ctx, c)
}

// insist repeats a change until it succeeds.
func (a *administrator) insist(what string, change func(context.Context, *client.Client) error) {
	for a.life.Err() == nil {
		err := a.try(a.s.all(), change)
		a.s.say("%s: %v", what, err)
		if err == nil {
			return
		}
		_ = testutil.Sleep(a.life, time.Second)
	}
}

// found makes the cluster by two simultaneous calls, and adds all machines.
func (a *administrator) found() {
	var calls sync.WaitGroup
	for i := range uint64(2) {
		caller := *a
		caller.rng = rand.New(rand.NewPCG(a.s.seed, 4+i))
		calls.Go(func() {
			caller.insist("init", func(ctx context.Context, c *client.Client) error {
				if _, err := c.Init(ctx, false); err != nil && !strings.Contains(err.Error(), "belongs to cluster") {
					return err
				}
				return nil
			})
		})
		_ = testutil.Sleep(a.life, time.Duration(a.rng.IntN(2))*time.Second)
	}
	calls.Wait()
	for _, m := range a.s.all() {
		a.learn(m)
	}
	a.vote(numbers(a.s.all()))
}

func (a *administrator) learn(m *machine) {
	a.insist(fmt.Sprint("add-learner ", m.number()), func(ctx context.Context, c *client.Client) error {
		return only(c.AddLearner(ctx, m.number(), m.address()))
	})
}

func (a *administrator) vote(ids []uint64) {
	a.insist(fmt.Sprint("change-membership ", ids), func(ctx context.Context, c *client.Client) error {
		return only(c.ChangeMembership(ctx, ids, true))
	})
}

// add makes a machine a member with a vote.
func (a *administrator) add(m *machine) {
	a.learn(m)
	a.insist(fmt.Sprint("a vote for ", m.number()), func(ctx context.Context, c *client.Client) error {
		st, err := c.FirstStatus(ctx)
		voters := st.GetMembership().GetVoters()
		if err == nil && !slices.Contains(voters, m.number()) {
			_, err = c.ChangeMembership(ctx, append(slices.Clone(voters), m.number()), true)
		}
		return err
	})
}

// remove removes the node of a machine for good.
func (a *administrator) remove(m *machine) {
	m.leaving.Store(true)
	others, voters := a.s.members()
	if voters < 3 {
		a.vote(numbers(others)) // it may be the only voter
	}
	a.removeNode(m.number())
}

func (a *administrator) removeNode(id uint64) {
	a.insist(fmt.Sprint("remove ", id), func(ctx context.Context, c *client.Client) error {
		return only(c.RemoveNode(ctx, id))
	})
}

func (a *administrator) nextID() uint64 {
	a.s.ids++
	return 100 + a.s.ids
}

// newcomer returns a machine with a new node. Some belong to a cluster of their own by mistake, and are refused.
func (a *administrator) newcomer() *machine {
	others, m := a.s.all(), a.s.newMachine(a.nextID())
	m.start()
	if a.rng.IntN(3) > 0 {
		return m
	}
	found := func(ctx context.Context, c *client.Client) error { return only(c.Init(ctx, false)) }
	add := func(ctx context.Context, c *client.Client) error {
		return only(c.AddLearner(ctx, m.number(), m.address()))
	}
	if a.try([]*machine{m}, found) == nil && a.try(others, add) == nil {
		a.s.fail("node %d has left its own cluster for another", m.number())
	}
	m.renew(a.nextID())
	m.start()
	return m
}

// replace takes all data from a machine, and replaces its node.
func (a *administrator) replace(m *machine) {
	old := m.number()
	if a.rng.IntN(2) == 0 { // first it returns as if nothing had happened
		m.forgetful.Store(true)
		defer m.forgetful.Store(false)
		m.renew(old)
		m.start()
		_ = testutil.Sleep(a.life, 3*time.Second)
	}
	if a.s.join == 0 {
		m.renew(a.nextID())
		m.start()
		a.removeNode(old)
		a.add(m)
		return
	}
	m.renew(0)
	m.start()
	a.insist(fmt.Sprint("replace ", old), func(ctx context.Context, c *client.Client) error {
		st, err := c.FirstStatus(ctx)
		if id := m.number(); err == nil && !slices.Contains(st.GetMembership().GetVoters(), id) {
			err = fmt.Errorf("node %d has no vote in %v", id, st.GetMembership())
		}
		return err
	})
}

// move replaces all machines by new ones, slowly enough for clients to learn their addresses.
func (a *administrator) move() {
	old, _ := a.s.members()
	for _, m := range old {
		a.add(a.newcomer())
		time.Sleep(6 * time.Second)
		a.remove(m)
	}
}
