package simulation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"raftlab/kv/internal/storage/storagetest"
	"raftlab/kv/node"
)

var errPower = errors.New("the power is off")

// machine runs one node at a time.
type machine struct {
	s    *simulation
	host string
	rng  *rand.Rand
	slow atomic.Int64 // extra duration of an fsync
	fuse atomic.Int64 // disk operations until the power fails; 0 is never
	bad  atomic.Bool  // each fsync fails, which ends the node

	turn chan struct{} // full while the node starts or stops; guards the fields below
	id   uint64        // of the node; 0 lets it choose
	disk *storagetest.Disk
	run  *run // nil while the node is down

	leaving   atomic.Bool // its node is removed from the cluster
	forgetful atomic.Bool // its node has lost its data, and must end
}

// run is the life of a process.
type run struct {
	node  *node.Node
	dead  atomic.Bool
	image *storagetest.Disk // after a power cut
}

// newMachine returns a machine with an empty disk.
func (s *simulation) newMachine(id uint64) *machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	number := len(s.machines) + 1
	m := &machine{
		s: s, host: fmt.Sprintf("127.0.1.%d", number), id: id, disk: storagetest.New(),
		rng: rand.New(rand.NewPCG(s.seed, uint64(number))), turn: make(chan struct{}, 1),
	}
	s.machines = append(s.machines, m)
	return m
}

func (m *machine) address() string { return m.host + ":1" }

// locked runs f while the node neither starts nor stops.
func (m *machine) locked(f func()) {
	m.turn <- struct{}{}
	defer func() { <-m.turn }()
	f()
}

// node returns the running node, or nil.
func (m *machine) node() (n *node.Node) {
	m.locked(func() {
		if m.run != nil && !m.run.dead.Load() {
			n = m.run.node
		}
	})
	return n
}

// number returns the id of the machine's node.
func (m *machine) number() (id uint64) {
	m.locked(func() { id = m.id })
	return id
}

// start starts a node, unless one runs.
func (m *machine) start() {
	m.turn <- struct{}{}
	defer func() { <-m.turn }()
	if m.run != nil {
		return
	}
	m.s.net.Disconnect(m.host, false)
	r, disk := new(run), m.disk
	disk.Before = func(o storagetest.Op) error {
		if o.Kind == "sync" || o.Kind == "syncdir" {
			time.Sleep(rand.N(3*time.Millisecond) + time.Duration(m.slow.Load()))
		}
		if m.fuse.Load() > 0 && m.fuse.Add(-1) == 0 {
			m.cutPower(r, disk)
		}
		switch {
		case r.dead.Load():
			return errPower
		case o.Kind == "sync" && m.bad.Load():
			return syscall.EIO
		}
		return nil
	}
	dial := m.s.net.Dialer(m.host)
	o := node.Options{
		Config: node.DefaultConfig(), FS: disk, ClientDial: dial, PeerDial: dial,
		ClientListener: m.s.net.Listen(m.address()), PeerListener: m.s.net.Listen(m.host + ":2"),
		Logger: slog.New(slog.NewTextHandler(m, nil)),
	}
	c := &o.Config
	c.ID, c.Addr, c.PeerAddr, c.Advertise, c.AdvertisePeer = m.id, m.address(), m.host+":2", m.address(), m.host+":2"
	c.Storage, c.DataDir, c.StreamWorkers = node.StorageWAL, "/data", 2
	m.s.configure(m, c)
	n, err := node.New(o)
	if err == nil {
		r.node, m.run, m.id = n, r, n.ID()
		err = n.Start()
	}
	if err == nil {
		m.s.say("%s runs node %d", m.host, m.id)
		go m.watch(r)
		return
	}
	if !r.dead.Load() && !m.bad.Load() {
		m.s.fail("%s does not start: %v", m.host, err)
	}
	m.s.net.Disconnect(m.host, r.dead.Load())
	m.leave(r)
}

// watch finds nodes that end by themselves.
func (m *machine) watch(r *run) {
	<-r.node.Done()
	err := r.node.Err()
	if r.dead.Load() || err == nil {
		return
	}
	m.s.say("node %d ended: %v", r.node.ID(), err)
	if errors.Is(err, node.ErrRemoved) && m.leaving.Load() || errors.Is(err, syscall.EIO) && m.bad.Load() ||
		strings.Contains(err.Error(), "restarted without its data") && m.forgetful.Load() {
		return
	}
	m.s.fail("node %d ended: %v", r.node.ID(), err)
}

// cutPower takes the power from a machine. Its disk keeps what was synced, and perhaps more.
func (m *machine) cutPower(r *run, disk *storagetest.Disk) {
	if r.dead.Swap(true) {
		return
	}
	m.fuse.Store(0)
	m.s.mu.Lock()
	percent := []int{0, 0, 50, 100}[m.rng.IntN(4)]
	if m.s.settings["sync"] == "never" { // which does not survive power cuts
		percent = 100
	}
	r.image = disk.Crash(percent, m.rng)
	m.s.mu.Unlock()
	m.s.net.Disconnect(m.host, true)
	m.s.say("%s loses its power", m.host)
}

// Ways to end a node.
const (
	stopped  = "is stopped"      // by SIGTERM
	killed   = "is killed"       // by SIGKILL
	powerOff = "is switched off" // with its machine
)

// down ends the node.
func (m *machine) down(how string) {
	m.turn <- struct{}{}
	defer func() { <-m.turn }()
	r := m.run
	if r == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	switch how {
	case killed:
		cancel()
		if !r.dead.Swap(true) {
			m.disk.Kill()
		}
	case powerOff:
		cancel()
		m.cutPower(r, m.disk)
	}
	if how != stopped {
		m.s.net.Disconnect(m.host, how == powerOff)
	}
	_ = r.node.Stop(ctx) // watch reports its error
	m.s.net.Disconnect(m.host, how == powerOff)
	m.leave(r)
}

// leave ends a run. After a power cut the machine has another disk content.
func (m *machine) leave(r *run) {
	m.run = nil
	if r.image != nil {
		m.disk = r.image
	}
}

// renew takes all data from the machine, which gets another node.
func (m *machine) renew(id uint64) {
	m.s.say("%s gets an empty disk", m.host)
	for empty := false; !empty; {
		m.down(powerOff)
		m.locked(func() {
			if empty = m.run == nil; empty { // else it was started meanwhile
				m.disk, m.id = storagetest.New(), id
			}
		})
	}
}

// Write adds a line that the node logs to the events.
func (m *machine) Write(line []byte) (int, error) {
	m.s.say("  %s: %s", m.host, strings.TrimSpace(string(line)))
	return len(line), nil
}
