package node

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Two clusters run on five hosts, whose nodes are then stopped, and started from any directory and with
// any list. The splitWatcher states what must not happen.
func TestRandomMistakes(t *testing.T) {
	testutil.SkipIfRace(t, repeatsTheGuard)
	count := 20
	if testing.Short() {
		count = 1
	}
	var total splitCounts
	ranAll := testutil.ForSeeds(t, testutil.SeedsFrom(1, count), 1000, func(t *testing.T, seed uint64) {
		atSite(t, func(_ *testing.T, s *site) {
			makeMistakes(&splitWatcher{site: s, counts: &total, watched: map[*run]*watchedRun{}}, seed)
		})
	})
	t.Logf("%+v", total)
	if ranAll && !testing.Short() {
		assert.NotContains(t, []int{total.served, total.formed, total.exited, total.waited}, 0, "%+v", total)
	}
}

func makeMistakes(w *splitWatcher, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	w.fixedIDs = rng.IntN(3) == 0
	clusters := [][]uint64{{1, 2, 3}, {4, 5}}
	rightJoin := map[uint64][]uint64{}
	for _, hosts := range clusters {
		join := hosts[:1+rng.IntN(len(hosts))]
		w.clusters = append(w.clusters, w.form(home, join, hosts...))
		for _, host := range hosts {
			rightJoin[host] = join
		}
	}

	anyHost := func() uint64 { return 1 + rng.Uint64N(5) }
	for range 12 {
		host := anyHost()
		switch rng.IntN(8) {
		case 0:
			w.t.Logf("stop host %d", host)
			w.kill(host)
		case 1:
			hosts := clusters[rng.IntN(len(clusters))]
			w.t.Logf("stop hosts %d", hosts)
			w.kill(hosts...)
		default:
			dir := []string{home, elsewhere}[rng.IntN(2)]
			joins := [][]uint64{rightJoin[host], rightJoin[host], rightJoin[anyHost()], {host}, {anyHost(), anyHost()}}
			join := joins[rng.IntN(len(joins))]
			w.t.Logf("start host %d in %s with join %d", host, dir, join)
			w.add(w.start(host, dir, join...))
		}
		w.watch([]time.Duration{0, 500 * time.Millisecond, 4 * time.Second}[rng.IntN(3)])
	}
	w.watch(callMemory)
	w.requireNoLastingSplit()
}

// splitCounts says how many of the nodes that were started have met each fate.
type splitCounts struct{ served, formed, exited, waited int }

// splitWatcher polls the nodes of a site, and fails the test if one of them
//
//   - begins to serve a cluster although its join leads only to another,
//   - forms a cluster, or resumes one by itself, while a member of another expects a node at its address,
//   - still serves one by itself in the end, although such a member has started later, or
//   - exits after it has accepted a write, unless it was removed.
type splitWatcher struct {
	*site

	counts   *splitCounts
	clusters []uint64 // all that have existed
	watched  map[*run]*watchedRun
}

type watchedRun struct {
	// older holds the nodes that were running in a cluster at its start, which it can therefore know of.
	older []*run
	// listed holds the clusters that the other nodes in its join have been in since then.
	listed map[uint64]bool

	hasServed, hasWritten, hasWaited, hasExited bool
}

func (w *splitWatcher) add(r *run) {
	state := &watchedRun{listed: map[uint64]bool{}}
	for _, other := range w.runs {
		if other != r && other.isRunning() && other.member.ClusterID() != 0 {
			state.older = append(state.older, other)
		}
	}
	w.watched[r] = state
}

func (w *splitWatcher) watch(d time.Duration) {
	for end := time.Now().Add(d); ; time.Sleep(20 * time.Millisecond) {
		for _, host := range slices.Sorted(maps.Keys(w.runs)) {
			w.check(w.runs[host])
		}
		if !time.Now().Before(end) {
			return
		}
	}
}

func (w *splitWatcher) check(r *run) {
	if w.watched[r] == nil { // it is an initial member
		w.watched[r] = &watchedRun{listed: map[uint64]bool{}, hasServed: true, hasWritten: true}
	}
	state := w.watched[r]
	if !r.isRunning() {
		if err := r.Err(); err != nil && !errors.Is(err, ErrRemoved) && !state.hasExited {
			require.False(w.t, state.hasWritten, "host %d was healthy, and exited: %v", r.host, err)
			state.hasExited = true
			w.counts.exited++
		}
		return
	}

	for _, host := range r.join {
		if host != r.host {
			state.listed[w.runs[host].member.ClusterID()] = true // it may have stopped since the last poll
		}
	}
	if id := r.member.ClusterID(); id != 0 && !slices.Contains(w.clusters, id) {
		w.clusters = append(w.clusters, id)
		w.counts.formed++
		for _, host := range w.founderOf(r).join {
			w.requireNotExpected(w.runs[host], id)
		}
	}
	if !state.hasWaited && r.member.ClusterID() == 0 && r.guard.problem() != "" {
		state.hasWaited = true
		w.counts.waited++
	}
	if !state.hasWritten && r.Leader() != 0 {
		state.hasWritten = r.put() == nil
	}
	if !state.hasServed && (state.hasWritten || r.serves()) {
		state.hasServed = true
		w.counts.served++
		w.checkFirstService(r, state)
	}
}

// founderOf returns a node whose join has formed the new cluster of r. r itself may have joined that cluster since
// the last poll, but only through its first leader.
func (w *splitWatcher) founderOf(r *run) *run {
	for _, other := range w.runs {
		if other.isRunning() && other.member.ClusterID() == r.member.ClusterID() && other.member.IsLeader() {
			return other
		}
	}
	return r
}

func (w *splitWatcher) checkFirstService(r *run, state *watchedRun) {
	id := r.member.ClusterID()
	if state.listed[id] {
		return
	}
	for _, other := range state.older {
		hasGivenWay := other.guard.whyStray() != "" // its cluster of one no longer serves anybody
		require.False(w.t, other.isRunning() && !hasGivenWay && slices.Contains(r.join, other.host),
			"host %d serves a cluster other than that of host %d, which is in its join", r.host, other.host)
	}
	if len(r.Membership().GetNodes()) == 1 {
		w.requireNotExpected(r, id)
	}
}

// requireNoLastingSplit fails if a node serves by itself, although a running node of another cluster has a member
// at its address.
func (w *splitWatcher) requireNoLastingSplit() {
	for _, r := range w.runs {
		if len(r.Membership().GetNodes()) == 1 && r.serves() {
			w.watched[r].older = slices.Collect(maps.Values(w.runs))
			w.requireNotExpected(r, r.member.ClusterID())
		}
	}
}

// requireNotExpected fails if a running node outside of the given cluster has a member at the address of r.
func (w *splitWatcher) requireNotExpected(r *run, clusterID uint64) {
	hasAddress := func(m *kvv1.Member) bool { return m.GetAddress() == r.Addr() }
	for _, other := range w.watched[r].older {
		isOutside := other.isRunning() && other.member.ClusterID() != clusterID
		require.False(w.t, isOutside && slices.ContainsFunc(other.Membership().GetNodes(), hasAddress),
			"host %d has a second cluster beside host %d", r.host, other.host)
	}
}
