package h2

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"raftlab/internal/testutil"
)

// A client that keeps sending and never reads costs little memory and does not starve other
// clients. TestMain checks that the goroutines exit with the connection.
func TestFloods(t *testing.T) {
	address, _ := serve(t, &echo{})
	client := dial(t, address)
	for name, flood := range map[string]func(p *peer, id uint32) error{
		"calls":         func(p *peer, id uint32) error { return p.call(id, 10_000) },
		"failing calls": func(p *peer, id uint32) error { return p.call(id, 10, "fail", string(make([]byte, 1000))) },
		"resets": func(p *peer, id uint32) error {
			if err := p.call(id, 1000); err != nil {
				return err
			}
			return p.WriteRSTStream(id, http2.ErrCodeCancel)
		},
		"pings": func(p *peer, _ uint32) error { return p.WritePing(false, [8]byte{}) },
		"settings": func(p *peer, _ uint32) error {
			return p.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize})
		},
		"headers": func(p *peer, id uint32) error {
			if id == 1 {
				return p.WriteHeaders(http2.HeadersFrameParam{StreamID: 1})
			}
			return p.WriteContinuation(1, false, []byte{0x82})
		},
		"calls without a message": func(p *peer, id uint32) error {
			return p.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndHeaders: true, BlockFragment: p.header()})
		},
	} {
		t.Run(name, func(t *testing.T) {
			before := testutil.LiveHeap()
			p := connect(t, address, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
			require.NoError(t, p.WriteWindowUpdate(0, 1<<30))
			require.NoError(t, p.SetWriteDeadline(time.Now().Add(300*time.Millisecond)))
			for id := uint32(1); flood(p, id) == nil; id += 2 { // until the server stops reading or disconnects
			}
			assert.Less(t, testutil.LiveHeap()-before, int64(24<<20), "bytes")
			assert.NoError(t, callEcho(t.Context(), client, 100), "another client")
		})
	}
}

// Whatever a client sends, the server neither panics nor hangs.
func FuzzFrames(f *testing.F) {
	address, _ := serve(f, &echo{})
	seed := func(frames ...[]byte) {
		var all []byte
		for _, b := range frames {
			all = append(all, b...)
		}
		f.Add(all)
	}
	p := &peer{}
	p.fields = hpack.NewEncoder(&p.block)
	settings := appendFrameHeader(nil, http2.FrameSettings, 0, 0, 0)
	headers := appendHeaders(nil, 1, false, p.header())
	message := []byte{0, 0, 0, 0, 2, 10, 0}
	data := append(appendFrameHeader(nil, http2.FrameData, http2.FlagDataEndStream, 1, len(message)), message...)
	seed(
		settings,
		headers,
		data,
		headers,
		appendHeaders(nil, 3, false, p.header()),
		appendUint32Frame(nil, http2.FrameRSTStream, 3, 8),
	)
	seed(
		settings,
		headers,
		appendUint32Frame(nil, http2.FrameWindowUpdate, 1, 8),
		data,
		appendUint32Frame(nil, http2.FrameWindowUpdate, 0, 8),
	)
	seed(settings, headers[:5], headers[5:])
	seed(
		settings,
		appendFrameHeader(nil, http2.FrameHeaders, http2.FlagHeadersPadded|http2.FlagHeadersPriority, 1, 9),
		headers[:9],
		appendFrameHeader(nil, http2.FrameContinuation, http2.FlagContinuationEndHeaders, 1, 0),
	)
	f.Fuzz(func(t *testing.T, frames []byte) {
		conn := testutil.Connect(t, address)
		require.NoError(t, conn.(*net.TCPConn).SetLinger(0)) // avoid running out of ports
		_, _ = conn.Write(append([]byte(http2.ClientPreface), frames...))
		_ = conn.(*net.TCPConn).CloseWrite()
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
		_, err := io.Copy(io.Discard, conn)
		if timeout, ok := err.(net.Error); ok { //nolint:errorlint // net doesn't wrap it
			assert.False(t, timeout.Timeout(), "the server did not close the connection")
		}
	})
}
