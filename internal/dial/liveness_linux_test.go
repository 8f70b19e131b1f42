package dial

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestTCPState(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		info unix.TCPInfo
		want tcpState
	}{
		"dead, with backoff": {
			info: unix.TCPInfo{Rtt: 1000, Rto: 3_200_000, Retransmits: 4, Last_ack_recv: 4000, Last_data_recv: 4000},
			want: tcpState{silence: 4000 * ms, rto: 201 * ms, retransmitting: true},
		},
		"dead and idle, with an outdated round-trip time": {
			info: unix.TCPInfo{Rtt: 800_000, Probes: 3, Last_ack_recv: 4000, Last_data_recv: 60_000, Last_data_sent: 60_000},
			want: tcpState{silence: 4000 * ms},
		},
		"slow": {info: unix.TCPInfo{Rtt: 800_000, Rttvar: 100_000}, want: tcpState{rto: 1200 * ms}},
		"paused peer": {
			info: unix.TCPInfo{Probes: 1, Last_ack_recv: 30_000, Last_data_recv: 60_000, Last_data_sent: 60_000},
			want: tcpState{},
		},
	} {
		assert.Equal(t, test.want, tcpStateFromInfo(&test.info), name)
	}
}

// The peer's retransmissions do not keep a connection alive, but any progress does.
func TestOnlyProgressEndsSilence(t *testing.T) {
	stuck := unix.TCPInfo{Retransmits: 1}
	for name, test := range map[string]struct {
		before, after unix.TCPInfo // a second apart, and a packet has just arrived each time
		want          time.Duration
	}{
		"duplicate":                {before: stuck, after: stuck, want: time.Second},
		"idle before":              {after: stuck},
		"recovered":                {before: stuck},
		"acknowledgment":           {before: stuck, after: unix.TCPInfo{Retransmits: 1, Bytes_acked: 1}},
		"selective acknowledgment": {before: stuck, after: unix.TCPInfo{Retransmits: 1, Delivered: 1}},
		"data":                     {before: stuck, after: unix.TCPInfo{Retransmits: 1, Bytes_received: 1}},
		"data out of order":        {before: stuck, after: unix.TCPInfo{Retransmits: 1, Rcv_ooopack: 1}},
	} {
		var socket watchedSocket
		now := time.Now()
		socket.update(tcpStateFromInfo(&test.before), now)
		socket.update(tcpStateFromInfo(&test.after), now.Add(time.Second))
		assert.Equal(t, test.want, socket.state.silence, name)
	}
}

type wrappedConn struct{ net.Conn }

func (c wrappedConn) NetConn() net.Conn { return c.Conn }

// With an emulated link, a socket of raftkv has two wrappers.
func TestWatchFindsTheSocketBelowAllWrappers(t *testing.T) {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	socket, err := OrTCP(nil)(t.Context(), listener.Addr().String())
	require.NoError(t, err)
	defer func() { _ = socket.Close() }()

	liveness := Liveness{MinTimeout: DeadConnTimeout}
	liveness.Watch(wrappedConn{Conn: wrappedConn{Conn: socket}})
	liveness.mu.Lock()
	defer liveness.mu.Unlock()
	assert.Len(t, liveness.sockets, 1)
}
