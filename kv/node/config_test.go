package node

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

func validConfig() Config {
	c := DefaultConfig()
	c.ID = 1
	return c
}

// batchingNames returns the batching strategies that use a setting, or all of them if it is empty.
func batchingNames(uses string) (names []string) {
	for _, choice := range (Config{}).Choices()["batching"] {
		if uses == "" || slices.Contains(choice.Uses, uses) {
			names = append(names, choice.Name)
		}
	}
	return names
}

// parseConfig returns a valid Config with settings such as "tick=1s batching=linger" applied. It
// stops at the first error.
func parseConfig(settings string) (c Config, err error) {
	c = validConfig()
	for field := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(field, "=")
		if err = c.Set(name, value); err != nil {
			break
		}
	}
	return c, err
}

func TestDefaultsAreValid(t *testing.T) {
	require.NoError(t, validConfig().Effective().Validate())
}

// The fields that a literal omits get their defaults, but the zeros in a complete Config are kept.
func TestWithDefaults(t *testing.T) {
	want := DefaultConfig()
	want.Storage = StorageWAL
	assert.Equal(t, want, Config{Storage: StorageWAL}.WithDefaults())
	want.StreamWorkers = 0
	want.GRPCWindow = 0
	assert.Equal(t, want, want.WithDefaults())
}

// Every setting can be formatted and parsed again, so that a node can be reproduced from the record
// of a run.
func TestSettingsRoundTrip(t *testing.T) {
	c := validConfig().Effective()
	values := c.Values()
	var back Config
	for name, value := range values {
		if err := back.Set(name, value); err != nil && value != "" {
			t.Errorf("Set(%s, %q): %v", name, value, err)
		}
	}
	if back = back.Effective(); back != c {
		t.Errorf("read back\n%+v\nwant\n%+v", back, c)
	}
	for _, k := range setting.List(&c) {
		assert.NotEqual(t, "", k.Usage, "setting %s has no usage", k.Name)
		if len(k.Values) > 0 && !slices.Contains(k.Values, k.String()) {
			t.Errorf("setting %s: default %s is not one of %v", k.Name, k, k.Values)
		}
	}
}

func TestEffective(t *testing.T) {
	for _, test := range []struct{ set, setting, value string }{
		{"addr=127.0.0.1:21001", "peer-addr", "127.0.0.1:22001"},
		{"addr=127.0.0.1:0", "peer-addr", "127.0.0.1:0"},
		{"addr=[::1]:5", "peer-addr", "[::1]:1005"},
		{"peer-addr=127.0.0.1:7", "peer-addr", "127.0.0.1:7"},
		{"", "chunk-size", "1MiB"},
		{"max-message-size=1KiB", "chunk-size", "1KiB"},
		{"", "append-size", "16MiB"},
		{"", "inflight-bytes", "64MiB"},
		{"append-size=48MiB", "inflight-bytes", "96MiB"},
		{"chunking=raft chunk-size=64KiB", "append-size", "32KiB"},
		{"inflight-bytes=2MiB", "append-size", "1MiB"},
		{"inflight-bytes=1", "append-size", "1"},
		{"inflight-bytes=1GiB", "append-size", "16MiB"},
		{"inflight-bytes=16KiB chunking=raft", "append-size", "8KiB"},
	} {
		c, err := parseConfig(test.set)
		require.NoError(t, err)
		c = c.Effective()
		assert.Equal(t, test.value, c.Values()[test.setting], "%s of %q", test.setting, test.set)
		assert.NoError(t, c.Validate())
	}
}

// Invalid settings are rejected, and the error names the field, the value and the limit.
func TestBadSettings(t *testing.T) {
	for _, test := range []struct{ set, want string }{
		{"id=0", "id=0 must be at least 1 unless join is set"},
		{"id=18446744073709551615", "id=18446744073709551615 is reserved by Raft; the maximum is 18446744073709551613"},
		{"id=18446744073709551614", "id=18446744073709551614 is reserved by Raft; the maximum is 18446744073709551613"},
		{"id=-1", `id="-1" is not an integer from 0 to 18446744073709551615`},
		{"addr=localhost", `addr="localhost" is not host:port`},
		{"addr=localhost:70000", `addr="localhost:70000" has a port outside 0 to 65535`},
		{"peer-addr=:x", `peer-addr=":x" is not host:port, because "x" is not a port number ` +
			"(it defaults to the client port + 1000)"},
		{"debug-addr=localhost", `debug-addr="localhost" is not host:port`},
		{"tls-key=node.key", "tls-cert must be set: TLS requires tls-cert, tls-key and tls-ca"},
		{"client-auth=on", `client-auth="on" is not one of required, off`},
		{"insecure=maybe", `insecure="maybe" is not true or false`},
		{"http-addr=localhost", `http-addr="localhost" is not host:port`},
		{"join=node-{3..1}:1", `join="node-{3..1}:1" has an invalid range: use the form {1..3}, with at most 101 nodes`},
		{"election-ticks=1", "election-ticks=1 must be at least 2"},
		{"batch-count=0", "batch-count=0 must be at least 1"},
		{"batch-size=0", "batch-size=0 must be at least 1"},
		{"batching=often", `batching="often" is not one of ` + strings.Join(batchingNames(""), ", ")},
		{"linger=-1ms", `linger=-1ms must not be negative`},
		{"linger=soon", `linger="soon" is not a duration such as 5ms or 1s`},
		{"snapshot-rate=1000", "snapshot-rate=1KB/s must be at least 1KiB/s"},
		{"chunking=zip", `chunking="zip" is not one of none, raft, reactive, fragment, paced`},
		{"codec=json", `codec="json" is not one of proto, zero-copy`},
		{"compression=lzma", `compression="lzma" is not one of none, zstd, gzip`},
		{"chunk-size=8MiB", "chunk-size=8MiB exceeds max-message-size=4MiB"},
		{
			"inflight-bytes=1MiB append-size=2MiB",
			"inflight-bytes=1MiB is less than append-size=2MiB; raise it, or lower append-size",
		},
		{"inflight-bytes=1MiB append-size=1MiB", ""},
		{"chunk-size=511", "chunk-size=511 must be at least 512"},
		{"chunk-size=10XB", `chunk-size="10XB" is not a size such as 512, 64KiB or 4MiB`},
		{"chunk-size=-1", `chunk-size="-1" is not a size such as 512, 64KiB or 4MiB`},
		{"max-message-size=511", "max-message-size=511 must be at least 512"},
		{"max-message-size=2GiB", "max-message-size=2GiB exceeds the maximum 2147483647"},
		{"max-request-size=0", "max-request-size=0 must be at least 512"},
		{"max-request-size=300MiB", "max-request-size=300MiB exceeds the maximum 64MiB"},
		{"tick=1us", "tick=1µs must be at least 1ms"},
		{"grpc-window=1KiB", "grpc-window=1KiB must be at least 64KiB"},
		{"stream-workers=1000000", "stream-workers=1000000 exceeds the maximum 65536"},
		{"grpc-write-buffer=1KiB", "grpc-write-buffer=1KiB must be at least 4KiB"},
		{"grpc-write-buffer=1GiB", "grpc-write-buffer=1GiB exceeds the maximum 64MiB"},
		{"memory-limit=1MiB", "memory-limit=1MiB must be at least 32MiB"},
		{"gogc=-1", "gogc=-1 must not be negative"},
		{"gomaxprocs=-1", "gomaxprocs=-1 must not be negative"},
		{"gomaxprocs=2000", "gomaxprocs=2000 exceeds the maximum 1024"},
		{"gomaxprocs=x", `gomaxprocs="x" is not an integer`},
		{"color=red", "color=red is not a node setting"},
		{"chunk-size=8MiB chunking=raft", "chunk-size=8MiB exceeds max-message-size=4MiB"},
		{"chunk-size=8MiB chunking=none", ""}, // chunking=none ignores chunk-size
		{"chunk-size=8MiB chunking=reactive", ""},
		{
			"linger=1s batching=linger", "linger=1s must be less than the election timeout (tick=100ms times election-ticks=10)",
		},
		{"linger=1s", ""},
	} {
		t.Run(test.set, func(t *testing.T) {
			c, err := parseConfig(test.set)
			if err == nil {
				err = c.Effective().Validate()
			}
			if test.want == "" {
				require.NoError(t, err)
				return
			}
			_, ok := errors.AsType[*setting.Error](err)
			require.True(t, ok, "got %v, want a setting.Error", err)
			assert.Equal(t, test.want, err.Error())
		})
	}
}

// Commands share an entry as long as it fits into one append. chunk-size must have no influence, or an
// experiment that varies it would also vary packing.
func TestPackSize(t *testing.T) {
	for _, test := range []struct {
		set  string // setting=value, separated by spaces
		want setting.Size
	}{
		{"", MaxPackSize},
		{"batch-size=512KiB", 512 << 10},
		{"append-size=4KiB", 4 << 10},
		{"chunk-size=64KiB", MaxPackSize},
		{"max-message-size=1KiB", MaxPackSize},
		{"chunking=reactive max-message-size=64MiB", MaxPackSize},
		{"chunking=raft chunk-size=64KiB", 32 << 10}, // same as append-size
		{"append-size=1", packOverhead},
	} {
		c, err := parseConfig(test.set)
		require.NoError(t, err)
		got := packSize(c.Effective())
		assert.Equal(t, int(test.want), got, "%q: %d, want %d", test.set, got, test.want)
	}
}

// An entry with a paced chunk fits into one frame, also if compression needs some of the limit.
func TestPacedChunksLeaveRoomForCompression(t *testing.T) {
	c, err := parseConfig("chunking=paced compression=gzip max-message-size=1MiB")
	require.NoError(t, err)
	assert.Equal(t, transport.MaxFrameSize(c.Compression, 1<<20), c.Effective().commandChunkSize()+packOverhead)
}

// A setting whose help names a field of raft.Config changes that field and no other, and a setting
// that changes such a field names it.
func TestHelpNamesRaftConfigFields(t *testing.T) {
	base := DefaultConfig().Effective()
	before := reflect.ValueOf(base.Raft())
	for tagged, field := range reflect.ValueOf(&base).Elem().Fields() {
		k, ok := setting.Lookup(&base, tagged.Tag.Get("setting"))
		if !ok || k.IsIdentity || !field.CanInt() {
			continue
		}
		old := field.Int()
		field.SetInt(old + 3)
		after := reflect.ValueOf(base.Raft())
		field.SetInt(old)
		var moved []string
		for i := range after.NumField() {
			if !reflect.DeepEqual(before.Field(i).Interface(), after.Field(i).Interface()) {
				moved = append(moved, "raft.Config."+reflect.TypeFor[raft.Config]().Field(i).Name)
			}
		}
		var named []string
		if strings.HasPrefix(k.Source, "raft.Config.") {
			named = []string{k.Source}
		}
		assert.Equal(t, named, moved, "the help of %s must name the fields that it changes", k.Name)
	}
}

// Errors name kvv1.MaxRequestSize as the maximum of the setting, whose tag cannot refer to it.
func TestMaximumOfMaxRequestSize(t *testing.T) {
	c := validConfig().Effective()
	c.MaxRequestSize = kvv1.MaxRequestSize
	require.NoError(t, c.Validate())
	c.MaxRequestSize++
	require.ErrorContains(t, c.Validate(), "exceeds the maximum")
}

// The struct tags cannot refer to the transport's defaults. Only the window differs, which raftkv has tuned.
func TestDefaultsAreThoseOfTheTransport(t *testing.T) {
	own, theirs := DefaultConfig(), transport.Config{}.WithDefaults()
	assert.Equal(t,
		[]string{theirs.PeerTransport, theirs.Lanes, theirs.Chunking, theirs.Codec, theirs.Compression},
		[]string{own.PeerTransport, own.Lanes, own.Chunking, own.Codec, own.Compression})
	assert.EqualValues(t, theirs.MaxMessageSize, own.MaxMessageSize)
}

// The transport carries forwarded proposals, but they would bypass raftkv's admission control.
func TestProposalsFromPeersAreRejected(t *testing.T) {
	err := peerHandler{}.Step(t.Context(), 1, &raftpb.Message{Type: raftpb.MsgProp.Enum(), Entries: []*raftpb.Entry{{}}})
	assert.ErrorContains(t, err, "proposal forwarding is disabled")
}
