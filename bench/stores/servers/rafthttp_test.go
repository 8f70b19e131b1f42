package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v2stats"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"raftlab/transport"
)

const (
	leaderID   uint64 = 1
	followerID uint64 = 2

	// roundDuration is short, so that both transports of a repetition meet the same noise.
	roundDuration = 150 * time.Millisecond
	// maxRoundDuration ends a round in which a message was lost, because nothing here resends it.
	maxRoundDuration = time.Minute
	maxInFlight      = 64
)

// BenchmarkRafthttp sends appends of one entry each over loopback, through package transport with
// its zero Config and through etcd's rafthttp. An iteration measures both, and they take turns to
// go first. It reports the median and the quartiles of the ratio, and the median of each rate.
func BenchmarkRafthttp(b *testing.B) {
	for _, load := range []struct {
		name           string
		size, inFlight int
	}{
		{name: "256B", size: 256, inFlight: 1},
		{name: "256B", size: 256, inFlight: maxInFlight},
		{name: "16KiB", size: 16 << 10, inFlight: 16},
		{name: "1MiB", size: 1 << 20, inFlight: 8},
		{name: "16MiB", size: 16 << 20, inFlight: 2},
	} {
		b.Run(fmt.Sprintf("size=%s/in-flight=%d", load.name, load.inFlight), func(b *testing.B) {
			data := make([]byte, load.size)
			ours, etcds := newNodePair(data), newNodePair(data)
			connectTransport(b, ours)
			usage := connectRafthttp(b, etcds)
			for _, pair := range []*nodePair{ours, etcds} {
				pair.round(b, load.inFlight) // fills the buffer pools and opens TCP's window
			}

			var ourRates, etcdRates, ratios []float64
			usageBefore, sentBefore := usage(), etcds.sent
			for b.Loop() {
				var our, etcd float64
				if len(ratios)%2 == 0 {
					our = ours.round(b, load.inFlight)
					etcd = etcds.round(b, load.inFlight)
				} else {
					etcd = etcds.round(b, load.inFlight)
					our = ours.round(b, load.inFlight)
				}
				ourRates = append(ourRates, our)
				etcdRates = append(etcdRates, etcd)
				ratios = append(ratios, our/etcd)
			}
			require.True(b, usage().isStreamedSince(usageBefore, etcds.sent-sentBefore),
				"rafthttp has left its streams, which would flatter our transport")

			b.ReportMetric(0, "ns/op") // omits it, since a round has a fixed duration
			b.ReportMetric(quantile(ourRates, 0.5), "entries/s")
			b.ReportMetric(quantile(etcdRates, 0.5), "rafthttp-entries/s")
			b.ReportMetric(quantile(ratios, 0.5), "ratio")
			b.ReportMetric(quantile(ratios, 0.25), "ratio-p25")
			b.ReportMetric(quantile(ratios, 0.75), "ratio-p75")
		})
	}
}

// quantile returns the value of the nearest rank.
func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(q*float64(len(values)-1)+0.5)]
}

// nodePair stands for a leader in Raft's replicate state and its follower. It is the node of both
// ends of a transport, since only the follower receives appends, and only the leader responses.
type nodePair struct {
	data []byte                             // of each entry
	send map[uint64]func([]*raftpb.Message) // by the ID of the sender
	sent uint64                             // the index of the last entry that the leader has sent

	received  atomic.Uint64 // the index of the last entry that has arrived, whole and in order
	responses chan uint64   // has room for the response to each append in flight
	failure   chan error    // holds the first one
}

func newNodePair(data []byte) *nodePair {
	p := &nodePair{
		data:      data,
		sent:      1, // the empty entry with which a leader starts its term
		send:      map[uint64]func([]*raftpb.Message){},
		responses: make(chan uint64, maxInFlight),
		failure:   make(chan error, 1),
	}
	p.received.Store(p.sent)
	return p
}

// round sends appends for roundDuration, waits until the follower has them all, and returns the
// number of entries that have arrived per second.
func (p *nodePair) round(b *testing.B, inFlight int) float64 {
	b.Helper()
	timeout := time.AfterFunc(maxRoundDuration, func() {
		p.fail(fmt.Errorf("no response after entry %d", p.received.Load()))
	})
	defer timeout.Stop()

	first, acknowledged := p.sent, p.sent
	await := func(maxPending int) {
		for p.sent-acknowledged > uint64(maxPending) {
			select {
			case acknowledged = <-p.responses:
			case err := <-p.failure:
				b.Fatal(err)
			}
		}
	}
	start := time.Now()
	for time.Since(start) < roundDuration {
		p.send[leaderID]([]*raftpb.Message{p.nextAppend(acknowledged)})
		await(inFlight - 1)
	}
	await(0)
	return float64(p.received.Load()-first) / time.Since(start).Seconds()
}

// nextAppend continues the previous append in the same term, as rafthttp's compact encoding requires.
func (p *nodePair) nextAppend(commit uint64) *raftpb.Message {
	const term uint64 = 1
	p.sent++
	return &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(leaderID), To: new(followerID),
		Term: new(term), LogTerm: new(term), Index: new(p.sent - 1), Commit: new(commit),
		Entries: []*raftpb.Entry{{Term: new(term), Index: new(p.sent), Data: p.data}},
	}
}

// Step responds once to each append, however many entries a transport has merged into it, as Raft does.
func (p *nodePair) Step(_ context.Context, m *raftpb.Message) error {
	if m.GetType() == raftpb.MsgAppResp {
		p.responses <- m.GetIndex()
		return nil
	}
	last := p.received.Load()
	for _, entry := range m.GetEntries() {
		if entry.GetIndex() != last+1 || len(entry.GetData()) != len(p.data) {
			p.fail(fmt.Errorf("entry %d with %d bytes follows entry %d", entry.GetIndex(), len(entry.GetData()), last))
			return nil
		}
		last++
	}
	p.received.Store(last)
	p.send[followerID]([]*raftpb.Message{{
		Type: raftpb.MsgAppResp.Enum(), From: new(followerID), To: new(leaderID), Term: m.Term, Index: new(last),
	}})
	return nil
}

func (p *nodePair) fail(err error) {
	select {
	case p.failure <- err:
	default:
	}
}

// Process is rafthttp's name for Step.
func (p *nodePair) Process(ctx context.Context, m *raftpb.Message) error { return p.Step(ctx, m) }

func (p *nodePair) ReportUnreachable(id uint64) {
	p.fail(fmt.Errorf("a message to node %d was dropped", id))
}

func (*nodePair) ReportSnapshot(uint64, raft.SnapshotStatus) {}

func (*nodePair) IsIDRemoved(uint64) bool { return false }

// connectTransport connects the nodes as the comment of package transport shows.
func connectTransport(b *testing.B, p *nodePair) {
	b.Helper()
	var transports []*transport.Transport
	var peers []transport.Peer
	for _, id := range []uint64{leaderID, followerID} {
		listener, err := new(net.ListenConfig).Listen(b.Context(), "tcp", "127.0.0.1:0")
		require.NoError(b, err)
		quiet := transport.Config{Logger: slog.New(slog.DiscardHandler)}
		t := transport.New(quiet, transport.NodeHandler{ID: id, Node: p})
		p.send[id] = t.Send
		server := grpc.NewServer(t.ServerOptions()...)
		t.Register(server)
		go func() { _ = server.Serve(listener) }()
		b.Cleanup(func() {
			t.Close()
			server.Stop()
		})
		transports = append(transports, t)
		peers = append(peers, transport.Peer{ID: id, Address: listener.Addr().String()})
	}
	transports[0].SetPeers(peers[1:])
	transports[1].SetPeers(peers[:1])
}

// rafthttpUsage tells which way rafthttp has sent its messages. Without its stream for appends
// (msgappv2), it falls back on its general stream, and without that on one POST for each message.
type rafthttpUsage struct {
	appends uint64 // on the stream for appends, or in a POST
	posts   uint64
}

// isStreamedSince reports whether the given number of appends went over the stream for appends, and
// no message in a POST. The sender may not have counted the last append yet.
func (u rafthttpUsage) isStreamedSince(before rafthttpUsage, appends uint64) bool {
	return u.posts == before.posts && u.appends-before.appends+1 >= appends
}

// connectRafthttp connects the nodes as etcd does, and returns once they use their streams.
func connectRafthttp(b *testing.B, p *nodePair) (usage func() rafthttpUsage) {
	b.Helper()
	var transports []*rafthttp.Transport
	var urls []string
	var posts atomic.Uint64
	for _, id := range []uint64{leaderID, followerID} {
		t := &rafthttp.Transport{
			Logger: zap.NewNop(), ID: types.ID(id), ClusterID: 1, Raft: p, ErrorC: make(chan error, 1),
			ServerStats: v2stats.NewServerStats("", ""), LeaderStats: v2stats.NewLeaderStats(zap.NewNop(), ""),
		}
		require.NoError(b, t.Start())
		p.send[id] = t.Send
		handler := t.Handler()
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				posts.Add(1)
			}
			handler.ServeHTTP(w, r)
		}))
		b.Cleanup(server.Close)
		transports = append(transports, t)
		urls = append(urls, server.URL)
	}
	for _, t := range transports {
		b.Cleanup(t.Stop) // before either server closes, which waits for the streams to end
	}
	transports[0].AddPeer(types.ID(followerID), urls[1:])
	transports[1].AddPeer(types.ID(leaderID), urls[:1])

	stats := transports[0].LeaderStats.Follower(types.ID(followerID).String())
	usage = func() rafthttpUsage {
		stats.Lock()
		defer stats.Unlock()
		return rafthttpUsage{appends: stats.Counts.Success, posts: posts.Load()}
	}
	for start := time.Now(); ; {
		before, sentBefore := usage(), p.sent
		p.round(b, 1) // POSTs keep their order only one at a time
		if appends := p.sent - sentBefore; appends > 1 && usage().isStreamedSince(before, appends) {
			return usage
		}
		require.Less(b, time.Since(start), maxRoundDuration, "rafthttp has not opened its streams")
	}
}
