package etcdraft

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// workers handles each Ready if AsyncStorageWrites is set. The loop then only sends messages and hands
// out work, while one goroutine writes the log and another applies entries:
//
//	loop ── MsgStorageAppend ──> writeLog ── responses ──> the library and the peers
//	  │                             │ snapshots
//	  └──── MsgStorageApply ──> applyUpdates ── responses ──> the library
//
// The pitfalls that the comments cite are in raftlab's docs/pitfalls.md.
type workers struct {
	node    *node
	writes  *queue[task[write]]
	updates *queue[task[update]]
	saving  atomic.Pointer[pendingSave] // nil while the log is not being written

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// task is some work, and the messages that must be delivered once it and all earlier tasks are done.
type task[Work any] struct {
	work      Work
	responses []*raftpb.Message
}

type pendingSave struct {
	start time.Time
	done  chan struct{}
}

func startWorkers(ctx context.Context, n *node) *workers {
	w := &workers{node: n, writes: newQueue[task[write]](), updates: newQueue[task[update]]()}
	ctx, w.cancel = context.WithCancel(ctx)
	w.running.Go(func() { n.must(w.writes.serve(ctx, w.writeLog)) })
	w.running.Go(func() { n.must(w.updates.serve(ctx, w.applyUpdates)) })
	return w
}

// stop ends the two goroutines. Like a crash, it loses the tasks that are still waiting.
func (w *workers) stop() {
	w.cancel()
	w.running.Wait()
}

// handleReady distributes the messages of a Ready, which hold all its work except for the reads.
func (w *workers) handleReady(rd *raft.Ready) error {
	if w.node.Status().IsLeader {
		w.waitForStalledDisk()
	}

	var immediate, voteRequests []*raftpb.Message
	for _, m := range rd.Messages {
		switch m.GetType() {
		case raftpb.MsgStorageAppend:
			hardState := &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
			work := write{snapshot: m.GetSnapshot(), entries: m.GetEntries(), hardState: hardState}
			w.writes.push(task[write]{work: work, responses: m.GetResponses()})
		case raftpb.MsgStorageApply:
			w.updates.push(task[update]{work: update{entries: m.GetEntries()}, responses: m.GetResponses()})
		case raftpb.MsgVote:
			voteRequests = append(voteRequests, m)
		default:
			immediate = append(immediate, m)
		}
	}
	// A candidate must not win a term that it could forget (pitfall "A candidate can win before its
	// term is durable").
	if len(voteRequests) > 0 {
		w.writes.push(task[write]{responses: voteRequests})
	}
	if len(rd.ReadStates) > 0 {
		w.updates.push(task[update]{work: update{reads: rd.ReadStates}})
	}
	w.node.transport.Send(immediate)
	return nil
}

// waitForStalledDisk silences a leader whose fsync has taken longer than an election timeout, so that its
// followers replace it. It can apply no write, but its heartbeats would keep it in office (pitfall
// "A stuck leader stays the leader").
func (w *workers) waitForStalledDisk() {
	if save := w.saving.Load(); save != nil && time.Since(save.start) > w.node.settings.electionTimeout() {
		<-save.done
	}
}

// writeLog stores all waiting writes with one fsync, if raft.MustSync asks for any. The library's
// documentation asks for one whenever there are responses, but followers would then sync twice per write,
// because they also acknowledge the append that carries only a commit index (pitfall "Storage
// responses must wait for fsync").
func (w *workers) writeLog(ctx context.Context, tasks []task[write]) error {
	var writes []write
	var responses []*raftpb.Message
	for _, t := range tasks {
		writes = append(writes, t.work)
		responses = append(responses, t.responses...)
	}

	save := &pendingSave{start: time.Now(), done: make(chan struct{})}
	w.saving.Store(save)
	err := w.node.save(writes...)
	w.saving.Store(nil)
	close(save.done)
	if err != nil {
		return err
	}

	// A snapshot queues up behind the older entries (pitfall "A snapshot can overtake unapplied
	// entries"). The library holds the newer ones back until it gets the responses.
	for _, saved := range writes {
		if !raft.IsEmptySnap(saved.snapshot) {
			w.updates.push(task[update]{work: update{snapshot: saved.snapshot}})
		}
	}
	return w.deliver(ctx, responses)
}

// applyUpdates applies the waiting updates one by one. If your state machine pays for each batch, as with
// a transaction, merge them (pitfall "Small appends slow down applying").
func (w *workers) applyUpdates(ctx context.Context, tasks []task[update]) error {
	for _, t := range tasks {
		if err := w.node.apply(t.work); err != nil {
			return err
		}
		if err := w.deliver(ctx, t.responses); err != nil {
			return err
		}
	}
	return nil
}

// deliver passes each response to this node's library, or sends it to its peer.
func (w *workers) deliver(ctx context.Context, responses []*raftpb.Message) error {
	var remote []*raftpb.Message
	for _, m := range responses {
		if m.GetTo() != uint64(w.node.host.ID) {
			remote = append(remote, m)
		} else if err := w.node.raft.Step(ctx, m); err != nil {
			return err
		}
	}
	w.node.transport.Send(remote)
	return nil
}

// queue passes items from any goroutines to one. It has no limit, so push never blocks. The library
// bounds its contents with MaxUncommittedEntriesSize, MaxInflightMsgs and MaxCommittedSizePerReady.
type queue[Item any] struct {
	wake chan struct{} // has an element after a push

	mu    sync.Mutex
	items []Item
}

func newQueue[Item any]() *queue[Item] { return &queue[Item]{wake: make(chan struct{}, 1)} }

func (q *queue[Item]) push(item Item) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(q.items, item)
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// serve keeps calling handle with all the items that are waiting, until that fails or ctx is done.
func (q *queue[Item]) serve(ctx context.Context, handle func(context.Context, []Item) error) error {
	for {
		select {
		case <-q.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
		q.mu.Lock()
		items := q.items
		q.items = nil
		q.mu.Unlock()
		if err := handle(ctx, items); err != nil {
			return err
		}
	}
}
