// Package toystore is a replicated store for tests of hosted nodes, whose speed is easy to calculate.
//
// Its leader is fixed. It syncs up to batch puts, sends them to each follower, and responds once a majority has synced
// them. Only then does it begin the next batch, which therefore takes two fsyncs and a round trip.
package toystore

import (
	"context"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"raftlab/bench/target"
)

// Settings holds the settings of the store.
type Settings struct {
	Batch  int `setting:"batch" role:"tuning" min:"1" usage:"maximum number of puts per batch"`
	Leader int `setting:"leader" role:"scenario" usage:"ID of the node that leads, or 0 for none"`
}

// System returns the store as the target toy.
func System() target.System {
	return target.System{
		Name:      "toy",
		Usage:     "a replicated store with a fixed leader",
		Settings:  &Settings{Batch: 4, Leader: 1},
		StartNode: func(h *target.Host) (target.Node, error) { return Start(h, h.Settings.(*Settings)), nil },
	}
}

// entry is a put.
type entry struct{ Key, Value []byte }

// disk is what survives a restart.
type disk struct {
	log      []entry
	learners []string // their addresses, on the leader
}

// Node implements target.Node, target.Hasher and target.Joiner.
type Node struct {
	host     *target.Host
	settings *Settings
	ctx      context.Context // canceled by Stop
	cancel   context.CancelFunc
	workers  sync.WaitGroup
	puts     chan put
	acks     chan int // the length of a voter's log, once it has all of the leader's

	mu    sync.Mutex
	disk  *disk
	data  map[string][]byte
	grown map[string]chan struct{} // signals to the sender of each follower that the log has grown
}

type put struct {
	entry

	done chan struct{}
}

// Start starts a node.
func Start(h *target.Host, s *Settings) *Node {
	if h.Saved == nil {
		h.Saved = new(disk)
	}
	n := &Node{host: h, settings: s, disk: h.Saved.(*disk), data: map[string][]byte{}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	for _, e := range n.disk.log {
		n.data[string(e.Key)] = e.Value
	}
	if h.ID != s.Leader {
		n.workers.Go(n.follow)
		return n
	}

	n.puts, n.acks, n.grown = make(chan put, 1<<12), make(chan int), map[string]chan struct{}{}
	for _, peer := range slices.Concat(slices.Delete(slices.Clone(h.Peers), h.ID-1, h.ID), n.disk.learners) {
		n.startSender(peer)
	}
	n.workers.Go(n.lead)
	return n
}

// startSender replicates the log to a follower until the node stops.
func (n *Node) startSender(peer string) {
	grown := make(chan struct{}, 1)
	n.grown[peer] = grown
	n.workers.Go(func() {
		for n.ctx.Err() == nil {
			_ = n.replicate(peer, grown) // the follower is down
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// AddLearner implements target.Joiner.
func (n *Node) AddLearner(_ context.Context, _ int, addr string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.grown[addr] == nil && n.ctx.Err() == nil {
		n.disk.learners = append(n.disk.learners, addr)
		n.startSender(addr)
	}
	return n.ctx.Err()
}

// lead commits one batch after another.
func (n *Node) lead() {
	for {
		var batch []put
		var entries []entry
		for len(batch) == 0 || len(batch) < n.settings.Batch && len(n.puts) > 0 {
			select {
			case p := <-n.puts:
				batch, entries = append(batch, p), append(entries, p.entry)
			case <-n.acks:
			case <-n.ctx.Done():
				return
			}
		}
		length := n.store(entries)
		n.mu.Lock()
		for _, grown := range n.grown {
			select {
			case grown <- struct{}{}:
			default:
			}
		}
		n.mu.Unlock()
		for missing := len(n.host.Peers) / 2; missing > 0; {
			select {
			case ack := <-n.acks:
				if ack == length {
					missing--
				}
			case <-n.ctx.Done():
				return
			}
		}
		for _, p := range batch {
			close(p.done)
		}
	}
}

// replicate sends a follower what it lacks whenever it reports the length of its log, until the connection fails.
func (n *Node) replicate(peer string, grown <-chan struct{}) error {
	conn, err := n.host.Dial(n.ctx, peer)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // it has failed
	encoder, decoder := gob.NewEncoder(conn), gob.NewDecoder(conn)
	for {
		var length int
		if err := decoder.Decode(&length); err != nil {
			return err
		}
		acks := n.acks
		if !slices.Contains(n.host.Peers, peer) { // a learner has no vote
			acks = nil
		}
		for len(n.entriesFrom(length)) == 0 || acks != nil {
			select {
			case acks <- length:
				acks = nil
			case <-grown:
			case <-n.ctx.Done():
				return n.ctx.Err()
			}
		}
		if err := encoder.Encode(n.entriesFrom(length)); err != nil {
			return err
		}
	}
}

// follow serves the leader's connections, one after another.
func (n *Node) follow() {
	for {
		conn, err := n.host.Listener.Accept()
		if err != nil {
			return
		}
		_ = errors.Join(n.receive(conn), conn.Close()) // the leader dials again
	}
}

func (n *Node) receive(conn net.Conn) error {
	encoder, decoder := gob.NewEncoder(conn), gob.NewDecoder(conn)
	for length := len(n.entriesFrom(0)); ; {
		if err := encoder.Encode(length); err != nil {
			return err
		}
		var entries []entry
		if err := decoder.Decode(&entries); err != nil {
			return err
		}
		length = n.store(entries)
	}
}

// store syncs and applies entries, and returns the length of the log.
func (n *Node) store(entries []entry) int {
	size := 0
	for _, e := range entries {
		size += len(e.Key) + len(e.Value)
	}
	n.host.Sync(size)

	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range entries {
		n.data[string(e.Key)] = e.Value
	}
	n.disk.log = append(n.disk.log, entries...)
	return len(n.disk.log)
}

func (n *Node) entriesFrom(index int) []entry {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.disk.log[index:]
}

// Put implements target.Node.
func (n *Node) Put(_ context.Context, key, value []byte) error {
	p := put{entry: entry{Key: key, Value: value}, done: make(chan struct{})}
	n.puts <- p
	select {
	case <-p.done:
		return nil
	case <-n.ctx.Done():
		return errors.New("the node has stopped")
	}
}

// Get implements target.Node. It is linearizable because the leader is fixed, and never drops an entry.
func (n *Node) Get(_ context.Context, key []byte) (value []byte, found bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	value, found = n.data[string(key)]
	return value, found, nil
}

// Status implements target.Node.
func (n *Node) Status() target.Status {
	return target.Status{IsLeader: n.host.ID == n.settings.Leader, Applied: uint64(len(n.entriesFrom(0)))}
}

// Hash implements target.Hasher.
func (n *Node) Hash() (applied uint64, hash []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	sum := sha256.Sum256(fmt.Append(nil, n.data)) // fmt sorts the keys
	return uint64(len(n.disk.log)), sum[:]
}

// Stop implements target.Node.
func (n *Node) Stop() {
	n.mu.Lock() // AddLearner must not start a worker from now on
	n.cancel()
	n.mu.Unlock()
	n.workers.Wait()
}
