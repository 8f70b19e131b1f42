package node

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
)

// startBodyLimitProxy starts a proxy that limits the body of a request, as nginx does. If a request
// exceeds the limit, the proxy responds with an error page, or resets the stream if it is too late
// for that.
func startBodyLimitProxy(t *testing.T, network *simnet.Network, address, backend string, limit int64) {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	upstream := &http.Transport{
		Protocols: protocols,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return network.Dialer("proxy")(ctx, address)
		},
	}
	proxy := &httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: backend}) },
		Transport:     upstream,
		FlushInterval: -1,
		ErrorLog:      log.New(io.Discard, "", 0),
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) {
			testutil.WriteErrorPage(w, http.StatusRequestEntityTooLarge)
		},
	}
	server := &http.Server{Protocols: protocols, Handler: http.MaxBytesHandler(proxy, limit)}
	go server.Serve(network.Listen(address)) //nolint:errcheck // ends with Close
	t.Cleanup(func() {
		_ = server.Close()
		upstream.CloseIdleConnections()
	})
}

// Heartbeats get past a proxy's body limit, but a large entry does not. The status quotes the error.
func TestStatusBehindABodyLimit(t *testing.T) {
	testutil.SkipIfShort(t)
	const (
		limit = 64 << 10
		page  = `unexpected HTTP status code received from server: 413 \(Request Entity Too Large\)`
		reset = `stream terminated by RST_STREAM with error code: INTERNAL_ERROR`
	)
	for peerTransport, wantError := range map[string]string{"stream": page + "|" + reset, "unary": page} {
		t.Run(peerTransport, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := &virtualCluster{Network: simnet.New(1)}
				t.Cleanup(func() { time.Sleep(time.Minute) }) // lets the network deliver what was sent last
				c.members = startCluster(t, 3, func(o *Options) {
					host := hostOf(o.Config.ID)
					o.Config.Tick = 100 * time.Millisecond
					o.Config.Advertise = host + ":1"
					o.Config.AdvertisePeer = host + ":2"
					o.ClientListener = c.Listen(o.Config.Advertise)
					o.PeerListener = c.Listen(host + ":3")
					o.ClientDial = c.Dialer(host)
					o.PeerDial = c.Dialer(host)
					require.NoError(t, o.Config.Set("peer-transport", peerTransport))
					startBodyLimitProxy(t, c.Network, o.Config.AdvertisePeer, host+":3", limit)
				})

				require.Error(t, errorOf(c.newClient(t, 1, true).Put(t.Context(), []byte("key"), make([]byte, 2*limit))))
				status, err := c.members[0].status(t.Context())
				require.NoError(t, err)
				want := `^gave up leadership .* Last error, for node [23]: (` + wantError + `)$`
				assert.Regexp(t, want, status.GetProblem())
				assert.NotContains(t, status.GetProblem(), "MTU")
			})
		})
	}
}
