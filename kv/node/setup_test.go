package node

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/dial"
	"raftlab/internal/host"
	"raftlab/internal/instrument"
	"raftlab/kv/setting"
)

// componentConfigs creates a node with the given settings, and returns the formatted configuration
// of each component by name.
func componentConfigs(t *testing.T, settings string) map[string]string {
	o := Options{Config: validConfig(), Hardware: host.DefaultHardware()}
	for assignment := range strings.FieldsSeq("addr=127.0.0.1:0 " + settings) {
		name, value, _ := strings.Cut(assignment, "=")
		require.NoError(t, setOption(&o, name, value))
	}
	if o.Config.Storage == StorageWAL && o.Config.DataDir == "" {
		o.Config.DataDir = t.TempDir()
	}
	o.Links = o.Hardware.NewLinks()
	n, err := New(o)
	require.NoError(t, err, settings)
	defer stopNode(t, n)
	configs := map[string]string{"node": fmt.Sprintf("id %d, at %s and %s, debug %q, http %q",
		n.ID(), n.self.GetAddress(), n.self.GetPeerAddress(), n.DebugAddr(), n.HTTPAddr())}
	show := func(name string, component any, path ...string) {
		v := reflect.ValueOf(component).Elem()
		for _, field := range path {
			v = reflect.Indirect(v.FieldByName(field))
		}
		configs[name] = fmt.Sprintf("%+v", v)
	}
	show("raft", n.replica, "cfg")
	show("transport", n.transport, "localNode", "cfg")
	roundTrip, bandwidth := instrument.Of(n.transport).Path(2)
	configs["links"] = fmt.Sprintf("%+v, path of %v and %d B/s", n.links.Faults(2), roundTrip, bandwidth)
	show("scans", n.kv, "cfg", "Pager", "cfg")
	show("clients", n.clientServer, "opts")
	show("peers", n.peerServer, "opts")
	if n.disk != nil {
		show("disk", n.disk, "opts")
		show("fsyncs", n.disk, "opts", "Latency")
	}
	return configs
}

// Each setting is passed to the component that it configures.
func TestSettingsReachTheirComponents(t *testing.T) {
	seen := map[string]bool{}
	// These settings are covered by TestJoin, TestNewErrors, the TLS tests and TestConfigureRuntime.
	const covered = "join insecure tls-cert tls-key tls-ca client-auth memory-limit gomaxprocs gogc"
	for name := range strings.FieldsSeq(covered) {
		seen[name] = true
	}
	defaults := componentConfigs(t, "storage=wal")
	assert.Contains(t, defaults["transport"], fmt.Sprintf("DeadConnTimeout:%d", dial.DeadConnTimeout))
	dir := t.TempDir()
	merges := DefaultConfig().MergeAppends
	for _, test := range []struct{ set, component, want string }{
		{"id=7", "node", "id 7,"},
		{"addr=localhost:0", "node", "at localhost:"},
		{"peer-addr=localhost:0", "node", "and localhost:"},
		{"advertise=a:1", "node", "at a:1 "},
		{"advertise-peer=a:1", "node", "and a:1,"},
		{"debug-addr=127.0.0.1:0", "node", `debug "127`},
		{"http-addr=127.0.0.1:0", "node", `http "127`},
		{"scan-pin-time=7s", "scans", "PinTime:7000000000}"},
		{"max-message-size=3MiB", "transport", "MaxMessageSize:3145728"},
		{"max-message-size=3MiB", "peers", "maxReceiveMessageSize:3145728"},
		{"max-request-size=3MiB", "clients", "maxReceiveMessageSize:3145728"},
		{"chunking=none", "transport", "Chunking:none"},
		{"chunk-size=7KiB", "transport", "ChunkSize:7168"},
		{"append-size=7KiB", "raft", "AppendSize:7168"},
		{"append-size=2MiB", "transport", "MaxAppendSize:2097152 "},
		{"append-count=7 raft-loop=serial storage=wal", "raft", "AppendCount:7 "},
		{"append-count=7 raft-loop=serial storage=wal", "transport", "MaxAppendCount:7 "},
		{"raft-loop=serial storage=wal", "raft", "isSerial:true"},
		{"raft-loop=early-apply storage=wal", "raft", "appliesEarly:true"},
		{"peer-transport=unary", "transport", "PeerTransport:unary"},
		{"codec=proto", "transport", "Codec:proto"},
		{"compression=zstd", "transport", "Compression:zstd"},
		{"lanes=shared", "transport", "Lanes:shared"},
		{"nic-bandwidth=8Mbit/s", "links", "and 1000000 B/s"},
		{"link-delay=7ms", "links", "Delay:7ms"},
		{"link-delay=7ms", "links", "path of 14ms"},
		{"link-jitter=7ms link-delay=7ms", "links", "Jitter:7ms"},
		{"link-bandwidth=7KiB/s", "links", "Bandwidth:7168"},
		{"link-loss=0.07 link-delay=7ms", "links", "Loss:0.07"},
		{"tcp-buffer=70KiB link-delay=7ms", "links", "TCPBuffer:71680"},
		{"snapshot-rate=7KiB/s", "transport", "SnapshotRate:7168"},
		{"batching=linger", "raft", "Strategy:linger"},
		{"linger=7ms", "raft", "Linger:7000000"},
		{"batch-count=7", "raft", "MaxCount:7 "},
		{"batch-size=7KiB", "raft", "MaxBytes:7168"},
		{"packing=entry", "raft", "PackSize:0"},
		{fmt.Sprint("merge-appends=", !merges), "transport", fmt.Sprint("DisableMerging:", merges)},
		{"tick=7ms", "raft", "Tick:7000000"},
		{"election-ticks=7", "raft", "ElectionTicks:7 "},
		{"failure-detector=timeout", "transport", "DetectCrashes:false"},
		{"inflight-bytes=17MiB", "raft", "InflightBytes:17825792 "},
		{"inflight-bytes=1GiB", "transport", "MaxQueueBytes:2147483648 "},
		{"inflight-messages=7", "raft", "InflightMsgs:7 "},
		{"inflight-messages=70000", "transport", "MaxQueueLength:140000 "},
		{"inflight-read-rounds=7", "raft", "InflightReadRounds:7 "},
		{"peer-transport=unary", "raft", "InflightReadRounds:1 "},
		{"storage=memory", "raft", "WAL:<nil>"},
		{"sync=never storage=wal", "disk", "Sync:never"},
		{"disk-delay=7us storage=wal", "fsyncs", "mean:7000 sigma:0}"},
		{"disk-delay-p99=21us disk-delay=7us storage=wal", "fsyncs", "mean:7000 sigma:0.53"},
		{"disk-bandwidth=7GB/s storage=wal", "disk", "Bandwidth:7000000000 "},
		{"data-dir=" + dir + " storage=wal", "disk", "Dir:" + dir},
		{"snapshot-threshold-size=7KiB", "raft", "SnapshotThreshold:7168"},
		{"log-retention=7KiB", "raft", "LogSize:7168"},
		{"log-retention=1GiB", "raft", "LogEntries:160000 "},
		{"log-compaction=unconditional", "raft", "CompactsUnconditionally:true"},
		{"admission-bytes=7KiB", "raft", "AdmissionBytes:7168"},
		{"grpc-window=0", "transport", "GRPCWindow:-1 "},
		{"grpc-window=70KiB", "transport", "GRPCWindow:71680"},
		{"grpc-window=70KiB", "clients", "initialWindowSize:71680"},
		{"grpc-window=70KiB", "peers", "initialWindowSize:71680"},
		{"grpc-write-buffer=7KiB", "transport", "GRPCWriteBuffer:7168"},
		{"grpc-write-buffer=7KiB", "clients", "writeBufferSize:7168"},
		{"grpc-write-buffer=7KiB", "peers", "writeBufferSize:7168"},
		{"stream-workers=7", "clients", "numServerWorkers:7 "},
	} {
		name, _, _ := strings.Cut(test.set, "=")
		seen[name] = true
		assert.Contains(t, componentConfigs(t, test.set)[test.component], test.want, test.set)
		assert.NotContains(t, defaults[test.component], test.want, "the default of %s", test.set)
	}
	for _, s := range setting.List(new(Config)) {
		assert.True(t, seen[s.Name], "%s has no row", s.Name)
	}
}
