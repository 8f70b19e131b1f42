package presettest

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/metric"
	"raftlab/internal/shaper"
	"raftlab/internal/simnet"
)

// These are raftbench's defaults.
const (
	commandSize = 16 + 256 // a key and a value
	tcpBuffer   = 4 << 20
)

var hosts = []string{"a", "b", "c"}

func addressOf(host string) raft.ServerAddress { return raft.ServerAddress(host + ":1") }

// streamLayer puts the library's TCP transport on the links that simulated raftkv nodes use.
type streamLayer struct {
	net.Listener

	dial  func(context.Context, string) (net.Conn, error)
	delay time.Duration
}

func (s streamLayer) Dial(to raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	conn, err := s.dial(context.Background(), string(to))
	if err != nil {
		return nil, err
	}
	// The bandwidth is unlimited, so the connections to a host need not share their link.
	link := shaper.NewLink(s.delay, 0, 0, new(metric.BusyTime), shaper.TCP{Buffer: tcpBuffer, Waits: new(shaper.TCPWaits)})
	return shaper.NewConn(conn, shaper.Route{Link: func() *shaper.Shaper { return link }, DelaysReads: true}), nil
}

// slowLog is a log that takes one fsync for each write.
type slowLog struct {
	*raft.InmemStore

	fsyncs *shaper.LogNormal
	stall  atomic.Int64 // the time that the next write takes in addition
}

func (l *slowLog) StoreLogs(entries []*raft.Log) error {
	time.Sleep(l.fsyncs.Draw() + time.Duration(l.stall.Swap(0)))
	return l.InmemStore.StoreLogs(entries)
}

// discardingFSM has no state. No scenario lasts long enough for the library to ask for a snapshot.
type discardingFSM struct{ raft.FSM }

func (discardingFSM) Apply(*raft.Log) any { return nil }

func startNode(t *testing.T, s scenario, network *simnet.Network, host string, log *slowLog) *raft.Raft {
	t.Helper()
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: streamLayer{
			Listener: network.Listen(string(addressOf(host))), dial: network.Dialer(host), delay: s.linkDelay,
		},
		MaxPool:         3,
		MaxRPCsInFlight: s.inflight,
		Logger:          hclog.NewNullLogger(),
	})
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(host)
	config.Logger = hclog.NewNullLogger()
	config.MaxAppendEntries = cmp.Or(s.entries, config.MaxAppendEntries)
	config.HeartbeatTimeout = cmp.Or(s.timeout, config.HeartbeatTimeout)
	config.ElectionTimeout = cmp.Or(s.timeout, config.ElectionTimeout)
	config.LeaderLeaseTimeout = cmp.Or(s.lease, config.LeaderLeaseTimeout)
	config.SnapshotInterval = time.Hour
	node, err := raft.NewRaft(config, discardingFSM{}, log, log, raft.NewDiscardSnapshotStore(), transport)
	require.NoError(t, err)
	t.Cleanup(func() {
		stopped := node.Shutdown()
		network.Disconnect(host, false) // ends the RPCs for which the node and its peers wait
		assert.NoError(t, stopped.Error())
		transport.CloseStreams()
	})
	return node
}

// cluster is three nodes of the library, of which the one on the first host leads.
type cluster struct {
	leader  *raft.Raft
	logs    []*slowLog // in the order of hosts
	network *simnet.Network
}

func startCluster(t *testing.T, s scenario) cluster {
	t.Helper()
	// The clock stops when the test ends, and the goroutines of closed connections need it to exit.
	t.Cleanup(func() { time.Sleep(time.Minute) })
	network := simnet.New(1)
	var nodes []*raft.Raft
	var logs []*slowLog
	var members raft.Configuration
	for i, host := range hosts {
		mean := s.fsync
		if i > 0 {
			mean = cmp.Or(s.followerFsync, s.fsync)
		}
		fsyncs := shaper.NewLogNormal(mean, s.fsyncP99, s.seed, uint64(i)+1)
		log := &slowLog{InmemStore: raft.NewInmemStore(), fsyncs: fsyncs}
		logs = append(logs, log)
		nodes = append(nodes, startNode(t, s, network, host, log))
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(host), Address: addressOf(host)})
	}

	// Only the node that knows the members can start an election.
	leader := nodes[0]
	require.NoError(t, leader.BootstrapCluster(members).Error())
	time.Sleep(10 * time.Second)
	require.Equal(t, raft.Leader, leader.State())
	return cluster{leader: leader, logs: logs, network: network}
}

// loadCluster returns the latencies of the writes that completed within the scenario's window.
func loadCluster(t *testing.T, s scenario, leader *raft.Raft) (latencies []time.Duration) {
	t.Helper()
	start := time.Now().Add(s.warmup)
	end := start.Add(s.duration)
	var mu sync.Mutex
	hop := func() { time.Sleep(simnet.MinHopDelay + rand.N(simnet.MaxHopDelay-simnet.MinHopDelay)) }
	write := func() {
		sent := time.Now()
		hop()
		assert.NoError(t, leader.Apply(make([]byte, commandSize), 0).Error())
		hop()
		mu.Lock()
		defer mu.Unlock()
		if now := time.Now(); now.After(start) && now.Before(end) {
			latencies = append(latencies, now.Sub(sent))
		}
	}

	var clients sync.WaitGroup
	for range s.clients {
		clients.Go(func() {
			for time.Now().Before(end) && !t.Failed() {
				write()
			}
		})
	}
	for s.rate > 0 && time.Now().Before(end) {
		time.Sleep(time.Duration(rand.ExpFloat64() * float64(time.Second) / float64(s.rate)))
		clients.Go(write)
	}
	clients.Wait()
	return latencies
}

// measureLibrary runs a scenario on hashicorp/raft.
func measureLibrary(t *testing.T, s scenario) measurement {
	t.Helper()
	var latencies []time.Duration
	synctest.Test(t, func(t *testing.T) {
		latencies = loadCluster(t, s, startCluster(t, s).leader)
		// The cluster comes to rest before it is shut down.
		time.Sleep(5 * time.Second)
	})
	require.NotEmpty(t, latencies)
	slices.Sort(latencies)
	return measurement{
		throughput: float64(len(latencies)) / s.duration.Seconds(),
		p99:        latencies[len(latencies)*99/100],
	}
}
