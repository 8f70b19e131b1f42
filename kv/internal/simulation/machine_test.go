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
	"raftlab/kv/internal/testhook"
	"raftlab/kv/node"
)

var errPowerOff = errors.New("the power is off")

// machine runs one node at a time.
type machine struct {
	s                 *simulation
	host              string
	rng               *rand.Rand
	syncDelay         atomic.Int64 // extra duration of an fsync
	opsUntilPowerLoss atomic.Int64 // disk operations until the power fails; 0 is never
	failSync          atomic.Bool  // each fsync fails, which ends the node

	lifecycleLock chan struct{} // full while the node starts or stops; guards the fields below
	id            uint64        // of the node; 0 lets it choose
	disk          *storagetest.FS
	process       *process // nil while the node is down

	removed  atomic.Bool // its node is removed from the cluster
	lostData atomic.Bool // its node has lost its data, and must end
}

// process is the life of a process.
type process struct {
	node       *node.Node
	dead       atomic.Bool
	crashImage *storagetest.FS // after a power cut
}

// newMachine returns a machine with an empty disk.
func (s *simulation) newMachine(id uint64) *machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	number := len(s.machines) + 1
	m := &machine{
		s: s, host: fmt.Sprintf("127.0.1.%d", number), id: id, disk: storagetest.New(),
		rng: rand.New(rand.NewPCG(s.seed, uint64(number))), lifecycleLock: make(chan struct{}, 1),
	}
	s.machines = append(s.machines, m)
	return m
}

func (m *machine) address() string { return m.host + ":1" }

// withLock runs f while the node neither starts nor stops.
func (m *machine) withLock(f func()) {
	m.lifecycleLock <- struct{}{}
	defer func() { <-m.lifecycleLock }()
	f()
}

// node returns the running node, or nil.
func (m *machine) node() (n *node.Node) {
	m.withLock(func() {
		if m.process != nil && !m.process.dead.Load() {
			n = m.process.node
		}
	})
	return n
}

// nodeID returns the id of the machine's node.
func (m *machine) nodeID() (id uint64) {
	m.withLock(func() { id = m.id })
	return id
}

// start starts a node, unless one runs.
func (m *machine) start() {
	m.lifecycleLock <- struct{}{}
	defer func() { <-m.lifecycleLock }()
	if m.process != nil {
		return
	}
	m.s.net.Disconnect(m.host, false)
	r, disk := new(process), m.disk
	disk.BeforeOp = func(o storagetest.Op) error {
		if o.Kind == "sync" || o.Kind == "syncdir" {
			time.Sleep(rand.N(3*time.Millisecond) + time.Duration(m.syncDelay.Load()))
		}
		if m.opsUntilPowerLoss.Load() > 0 && m.opsUntilPowerLoss.Add(-1) == 0 {
			m.cutPower(r, disk)
		}
		switch {
		case r.dead.Load():
			return errPowerOff
		case o.Kind == "sync" && m.failSync.Load():
			return syscall.EIO
		}
		return nil
	}
	dial := m.s.net.Dialer(m.host)
	o := node.Options{
		Config: node.DefaultConfig(), ClientDial: dial, PeerDial: dial,
		ClientListener: m.s.net.Listen(m.address()), PeerListener: m.s.net.Listen(m.host + ":2"),
		Logger: slog.New(slog.NewTextHandler(m, nil)),
	}
	testhook.SetNodeFS(&o, disk)
	c := &o.Config
	c.ID, c.Addr, c.PeerAddr, c.Advertise, c.AdvertisePeer = m.id, m.address(), m.host+":2", m.address(), m.host+":2"
	c.Storage, c.DataDir, c.StreamWorkers = node.StorageWAL, "/data", 2
	m.s.configure(m, c)
	n, err := node.New(o)
	if err == nil {
		r.node, m.process, m.id = n, r, n.ID()
		err = n.Start()
	}
	if err == nil {
		m.s.logf("%s runs node %d", m.host, m.id)
		go m.watch(r)
		return
	}
	if !r.dead.Load() && !m.failSync.Load() {
		m.s.failf("%s does not start: %v", m.host, err)
	}
	m.s.net.Disconnect(m.host, r.dead.Load())
	m.clearProcess(r)
}

// watch finds nodes that end by themselves.
func (m *machine) watch(r *process) {
	<-r.node.Done()
	err := r.node.Err()
	if r.dead.Load() || err == nil {
		return
	}
	m.s.logf("node %d ended: %v", r.node.ID(), err)
	if errors.Is(err, node.ErrRemoved) && m.removed.Load() || errors.Is(err, syscall.EIO) && m.failSync.Load() ||
		strings.Contains(err.Error(), "restarted without its data") && m.lostData.Load() {
		return
	}
	m.s.failf("node %d ended: %v", r.node.ID(), err)
}

// cutPower takes the power from a machine. Its disk keeps what was synced, and perhaps more.
func (m *machine) cutPower(r *process, disk *storagetest.FS) {
	if r.dead.Swap(true) {
		return
	}
	m.opsUntilPowerLoss.Store(0)
	m.s.mu.Lock()
	percent := []int{0, 0, 50, 100}[m.rng.IntN(4)]
	if m.s.settings["sync"] == "never" { // which does not survive power cuts
		percent = 100
	}
	r.crashImage = disk.Crash(percent, m.rng)
	m.s.mu.Unlock()
	m.s.net.Disconnect(m.host, true)
	m.s.logf("%s loses its power", m.host)
}

// Ways to end a node.
const (
	stopped  = "is stopped"      // by SIGTERM
	killed   = "is killed"       // by SIGKILL
	powerOff = "is switched off" // with its machine
)

// stop ends the node.
func (m *machine) stop(how string) {
	m.lifecycleLock <- struct{}{}
	defer func() { <-m.lifecycleLock }()
	r := m.process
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
	m.clearProcess(r)
}

// clearProcess ends a run. After a power cut the machine has another disk content.
func (m *machine) clearProcess(r *process) {
	m.process = nil
	if r.crashImage != nil {
		m.disk = r.crashImage
	}
}

// wipe takes all data from the machine, which gets another node.
func (m *machine) wipe(id uint64) {
	m.s.logf("%s gets an empty disk", m.host)
	for empty := false; !empty; {
		m.stop(powerOff)
		m.withLock(func() {
			if empty = m.process == nil; empty { // else it was started meanwhile
				m.disk, m.id = storagetest.New(), id
			}
		})
	}
}

// Write adds a line that the node logs to the events.
func (m *machine) Write(line []byte) (int, error) {
	m.s.logf("  %s: %s", m.host, strings.TrimSpace(string(line)))
	return len(line), nil
}
