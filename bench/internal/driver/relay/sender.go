package relay

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/procfs"

	"raftlab/bench/internal/subprocess"
)

// sender is whoever has opened a connection to a relay, or sends datagrams to it.
type sender struct {
	socket     string // as it appears among the file descriptors of a process
	id         atomic.Int64
	hasData    atomic.Bool   // whether any of its bytes, or of the responses, have been delivered
	identified chan struct{} // closed once id is set
}

func knownSender(node int) *sender {
	s := new(sender)
	s.id.Store(int64(node))
	return s
}

// node returns the number of the sender's node, or unknownNode.
func (s *sender) node() int { return int(s.id.Load()) }

// whenIdentified returns a channel that is closed when the result of node changes, or nil if it
// won't.
func (s *sender) whenIdentified() <-chan struct{} {
	if s.node() != unknownNode {
		return nil
	}
	return s.identified
}

// senders finds out which node a socket belongs to. The zero value is ready to use.
type senders struct {
	mu        sync.Mutex
	processes []process
	pending   []*sender // those that are open and unidentified
	// identified and abandoned count the senders that have been identified, and those that were closed
	// before that.
	identified, abandoned int
}

// process is the process that runs a node.
type process struct {
	node, pid int
	members   []int // the PIDs in its tree, when it was last scanned
}

func (s *senders) setProcess(node, pid int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.processes = slices.DeleteFunc(s.processes, func(p process) bool { return p.node == node })
	s.processes = append(s.processes, process{node: node, pid: pid})
	s.identify(s.pending, true)
}

// open returns the sender whose socket has the address from and is connected to the address to. The
// caller must close it.
func (s *senders) open(from, to net.Addr) *sender {
	opened := &sender{socket: fmt.Sprintf("socket:[%d]", socketInode(from, to)), identified: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = append(s.pending, opened)
	// Finding the members of a process tree takes milliseconds, and they rarely change.
	if s.identify([]*sender{opened}, false); opened.node() == unknownNode {
		s.identify([]*sender{opened}, true)
	}
	return opened
}

func (s *senders) close(closed *sender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.pending, closed); i >= 0 {
		s.pending = slices.Delete(s.pending, i, i+1)
		if closed.hasData.Load() { // a mere check of the port is often gone before it can be looked up
			s.abandoned++
		}
	}
}

// identify looks for some pending senders among the file descriptors of the nodes. It requires
// s.mu.
func (s *senders) identify(wanted []*sender, rescan bool) {
	for i := range s.processes {
		if !slices.ContainsFunc(wanted, func(w *sender) bool { return w.node() == unknownNode }) {
			break
		}
		p := &s.processes[i]
		if rescan {
			p.members = nil
			for _, member := range subprocess.Tree(p.pid) {
				p.members = append(p.members, member.PID)
			}
		}
		files := openFiles(p.members)
		for _, w := range wanted {
			if w.node() == unknownNode && slices.Contains(files, w.socket) {
				w.id.Store(int64(p.node))
				close(w.identified)
				s.identified++
			}
		}
	}
	s.pending = slices.DeleteFunc(s.pending, func(w *sender) bool { return w.node() != unknownNode })
}

// openFiles returns what the file descriptors of some processes refer to. It skips those that have
// exited.
func openFiles(pids []int) (files []string) {
	for _, pid := range pids {
		if p, err := procfs.NewProc(pid); err == nil {
			targets, _ := p.FileDescriptorTargets()
			files = append(files, targets...)
		}
	}
	return files
}

func (s *senders) knowsAny() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.identified > 0 || len(s.pending) == 0
}

func (s *senders) numUnattributed() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.pending) + s.abandoned
}
